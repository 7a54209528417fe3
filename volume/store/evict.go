package store

import (
	"context"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/volume/index"
)

// Evict forgets blobs that a move has transferred to other volumes, and returns how many of them
// were live here. Their space is freed when their segments are compacted or removed. Unlike Delete,
// Evict writes no record, so the blobs may reappear after a crash and must then be evicted again.
// Unlike deleted blobs, they may be prepared again if the shard moves back.
func (st *Store) Evict(ctx context.Context, ids ...object.BlobID) (int, error) {
	const op = "store.Evict"
	n := 0
	for _, id := range ids {
		if err := ctx.Err(); err != nil {
			return n, errs.Wrap(op, err)
		}
		var was index.Entry
		alive := false
		var err error
		st.WhileLanded(id, func() { // an in-flight copy would otherwise undo the eviction
			_, err = st.index.Update(id, func(e *index.Entry) {
				if was, alive = *e, e.State() < index.Dropped; alive {
					e.SetState(index.Evicted)
				}
			})
		})
		if err != nil {
			st.indexError(err)
			return n, errs.Wrap(op, err)
		}
		if alive {
			n++
			st.countBlob((*st.segments.Load())[was.Segment], was.Length(), -1)
		}
	}
	return n, nil
}
