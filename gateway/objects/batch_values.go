package objects

import (
	"context"

	"minikv/gateway/auth/iam"
	"minikv/internal/digest/crc32c"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// SmallValues returns the verified data (I10) of the small, unencrypted objects that the gets of a
// batch found and that the caller may read. It costs much less than OpenRow for each. res must be
// the result of ops. It stops at the first object with which all objects exceed limit bytes.
//
// The result has an element for each operation. If that is nil, OpenRow returns the data, or the
// reason why it cannot be read. The data is valid until release is called.
func (o *Objects) SmallValues(ctx context.Context, ask Ask, ops []BatchOp, res *BatchResult, limit uint64) (values [][]byte, release func()) {
	values = make([][]byte, len(ops))
	bucket, err := o.loadAccess(ctx, res.Bucket)
	if err != nil || nameOf(res.Bucket) != string(ask.Bucket) {
		return values, func() {}
	}
	runs := make([]*metapb.Run, len(ops))
	ask.Action, ask.object = iam.GetObject, new(objectAccess)
	for i := range ops {
		e := res.Entry(i, string(ops[i].Key))
		size := e.Row.GetSize()
		if size > limit {
			break
		}
		limit -= size
		if !ops[i].Get || size == 0 || e.Row.Seal != nil || object.AtOrigin(e.Row) {
			continue
		}
		ask.Key, ask.Version = ops[i].Key, ops[i].Version
		*ask.object = *objectAccessOf(e.Row)
		if ask.authorize(bucket) != nil {
			continue
		}
		if e.Row.Inline {
			values[i] = intactData(e.Inline, size)
		} else if e.Row.Run.GetLength() == size {
			runs[i] = e.Row.Run
		}
	}
	blobs, release := o.store.ReadMany(ctx, runs)
	for i, data := range blobs {
		if data != nil {
			values[i] = data
		}
	}
	return values, release
}

// intactData returns the unencrypted data of row, or nil if its size or checksum is wrong.
func intactData(row *metapb.InlineRow, size uint64) []byte {
	data := row.GetData()
	if uint64(len(data)) != size || crc32c.Checksum(data) != row.GetCrc() {
		return nil
	}
	return data
}
