package node

import (
	"context"

	"minikv/internal/cluster/rpc"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/volume"
)

// stalledCallsMax limits the concurrent reads and writes of a volume whose disk has stalled. Each
// of them holds its buffer until the disk responds or is taken out of use.
const stalledCallsMax = 64

// diskVolume wraps the volume on one of several disks, and passes its reads and writes through
// guardedCall.
type diskVolume struct{ *localVolume }

// blobs returns the implementation that serves the volume's reads and writes.
func (v *localVolume) blobs() rpc.Volume {
	if v.disk == nil {
		return v.Server
	}
	return diskVolume{v}
}

// served is like blobs, for the calls of other nodes, which include the leader's deletions.
func (v *localVolume) served() rpc.Volume {
	if v.disk == nil {
		return soleVolume{v.Server}
	}
	return diskVolume{v}
}

// soleVolume is the volume of a node that has one disk.
type soleVolume struct{ *volume.Server }

func (v soleVolume) Delete(ctx context.Context, ids ...object.BlobID) error {
	return v.DeleteForGood(ctx, ids...)
}

// guardedCall runs f, unless the disk has stalled and already has stalledCallsMax calls. If the
// disk has failed, it replaces f's error with errs.Unavailable, so that the blobs are not reported
// as damaged.
func guardedCall[T any](v diskVolume, f func() (T, error)) (result T, err error) {
	defer v.calls.Add(-1)
	if v.calls.Add(1) > stalledCallsMax && v.disk.FS.Stalled() {
		return result, errs.E("node.Volume", errs.Unavailable, "the disk %s does not answer", v.disk.Path)
	}
	if result, err = f(); err != nil && v.failed() {
		err = errs.E("node.Volume", errs.Unavailable, "%v", v.disk.FS.Err())
	}
	return result, err
}

func (v diskVolume) Prepare(ctx context.Context, id object.BlobID, ep object.Epochs, data [][]byte) (bool, error) {
	return guardedCall(v, func() (bool, error) { return v.Server.Prepare(ctx, id, ep, data) })
}

func (v diskVolume) PrepareMany(ctx context.Context, ids []object.BlobID, epochs []object.Epochs, data [][]byte) (bool, error) {
	return guardedCall(v, func() (bool, error) { return v.Server.PrepareMany(ctx, ids, epochs, data) })
}

func (v diskVolume) ReadAt(ctx context.Context, id object.BlobID, dst []byte, off int64) (int, error) {
	return guardedCall(v, func() (int, error) { return v.Server.ReadAt(ctx, id, dst, off) })
}

func (v diskVolume) Delete(ctx context.Context, ids ...object.BlobID) error {
	return v.Server.DeleteForGood(ctx, ids...)
}
