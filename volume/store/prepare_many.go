package store

import (
	"context"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/telemetry/tracing"
	"minikv/volume/record"
)

// PrepareMany is like Prepare for many blobs, which share their writes and syncs. durable reports
// whether all of them have been synced. After an error, each blob may or may not be stored.
func (st *Store) PrepareMany(ctx context.Context, ids []object.BlobID, epochs []object.Epochs, data [][]byte) (durable bool, err error) {
	const op = "store.PrepareMany"
	size := int64(totalLen(data))
	if err := st.awaitRoom(ctx, size); err != nil {
		return false, errs.Wrap(op, err)
	}
	defer st.admission.running.Add(-size)
	var groups []*group
	var sums []uint32
	durable, appended := true, int64(0)
	for i, id := range ids {
		it, stored, err := st.admit(ctx, id, epochs[i], data[i:i+1], &sums)
		if err != nil {
			return false, err
		}
		if it.h.Type != record.Blob {
			durable = durable && stored
			continue
		}
		if appended == 0 {
			it.span = tracing.Current(ctx)
		}
		g, err := st.logForNew(len(data[i])).append(ctx, it)
		if err != nil {
			st.inFlight.finish(id)
			return false, errs.Wrap(op, err)
		}
		appended++
		if len(groups) == 0 || groups[len(groups)-1] != g {
			groups = append(groups, g)
		}
	}
	for _, g := range groups {
		if err := g.wait(ctx); err != nil {
			return false, errs.Wrap(op, err)
		}
		durable = durable && g.durable
	}
	st.counters.prepares.Add(appended)
	return durable, nil
}
