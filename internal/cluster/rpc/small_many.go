package rpc

import (
	"context"

	"golang.org/x/sync/errgroup"

	"minikv/internal/errs"
	"minikv/internal/object"
)

// Limits of PrepareMany.
const (
	// manyBlobsMax is the maximum number of blobs in one call. The release at commit 2790657 accepts
	// only smallBlobsMax.
	manyBlobsMax = 8192
	// If a call has fewer than manyBlobsMin blobs, the server prepares them one by one, so that they
	// can join the group commits of other writers.
	manyBlobsMin = 32
	manyCallsMax = 4 // concurrent calls, each with a buffer of up to smallBytesMax
)

// manyVolume is a Volume that stores many small blobs with one call.
type manyVolume interface {
	PrepareMany(ctx context.Context, ids []object.BlobID, epochs []object.Epochs, data [][]byte) (durable bool, err error)
}

// PrepareMany stores blobs of at most 64 KiB each, with one call for each MiB, and reports whether
// all are durable. After an error, any of the blobs may or may not be stored.
func (c *VolumeClient) PrepareMany(ctx context.Context, ids []object.BlobID, epochs []object.Epochs, data [][]byte) (bool, error) {
	durable, err := c.prepareInCalls(ctx, manyBlobsMax, ids, epochs, data)
	switch errs.KindOf(err) {
	case errs.StorageFull, errs.SlowDown, errs.StaleEpoch, errs.StaleShardEpoch:
		return false, err
	}
	if err == nil || ctx.Err() != nil {
		return durable, err
	}
	// Retry with smaller calls. The connection may have been dead, or the node may run an older
	// release, which cannot decode a call with that many blobs.
	return c.prepareInCalls(ctx, smallBlobsMax, ids, epochs, data)
}

func (c *VolumeClient) prepareInCalls(ctx context.Context, blobsPerCall int, ids []object.BlobID, epochs []object.Epochs, data [][]byte) (bool, error) {
	calls, ctx := errgroup.WithContext(ctx)
	calls.SetLimit(manyCallsMax)
	durable := make([]bool, len(ids)) // indexed by the first blob of each call
	var firsts []int
	for next := 0; next < len(ids); {
		first, bytes := next, 0
		for ; next < len(ids) && next-first < blobsPerCall && (next == first || bytes+frameHeaderLen+len(data[next]) <= smallBytesMax); next++ {
			bytes += frameHeaderLen + len(data[next])
		}
		end := next
		firsts = append(firsts, first)
		calls.Go(func() (err error) {
			f := outFrame{buffers.Get(bytes)}
			at := *f.buf
			for i := first; i < end; i++ {
				b := smallBlob{h: frameHeader{id: ids[i], epochs: epochs[i], total: uint32(len(data[i]))}, data: data[i : i+1]}
				at = at[b.putTo(at):]
			}
			durable[first], err = c.prepareSmall(ctx, f)
			return err
		})
	}
	err := calls.Wait()
	all := err == nil
	for _, first := range firsts {
		all = all && durable[first]
	}
	return all, err
}

// prepareFrames passes all blobs of one call to the volume's PrepareMany.
func prepareFrames(ctx context.Context, v manyVolume, frames []wholeFrame) (bool, error) {
	ids := make([]object.BlobID, len(frames))
	epochs := make([]object.Epochs, len(frames))
	data := make([][]byte, len(frames))
	for i := range frames {
		ids[i] = frames[i].id
		epochs[i] = frames[i].epochs
		data[i] = frames[i].data
	}
	return v.PrepareMany(ctx, ids, epochs, data)
}
