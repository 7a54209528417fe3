package node

import (
	"context"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/rpc"
)

// stalledCallsMax bounds the reads and writes inside a volume whose disk does not answer. Each
// keeps its buffer until the disk answers or is taken out of use.
const stalledCallsMax = 64

// diskVolume is the volume of one of several disks, as gateways use it.
type diskVolume struct{ *localVolume }

// blobs returns what serves the reads and writes of a volume.
func (v *localVolume) blobs() rpc.Volume {
	if v.disk == nil {
		return v.Server
	}
	return diskVolume{v}
}

// guardedCall bounds the calls, and reports a failed disk as unavailable: its blobs are not
// damaged.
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
	return v.Server.Delete(ctx, ids...)
}
