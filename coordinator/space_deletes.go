package coordinator

import (
	"context"
	"iter"
	"time"

	"minikv/coordinator/spaceplan"
	"minikv/internal/errs"
	"minikv/internal/meta/metacmd"
	"minikv/internal/storage/space"
	"minikv/internal/throttle"
	"minikv/proto/metapb"
)

// Every delete adds rows before a compaction frees any, so a nearly full disk admits deletes by
// those bytes. Some deletes never free anything: they add a delete marker, or a snapshot keeps
// their object. Without a limit, they would use up the space that all other deletes need (I11).

// deleteWaitMax is how long a delete waits for earlier ones to be digested. Its gateway then
// repeats it for some time, and finally answers SlowDown.
const deleteWaitMax = 3 * time.Second

var (
	errDeletesGrow = errs.E("coordinator.Propose", errs.StorageFull, space.DeletesGrow)
	errDeletesWait = errs.E("coordinator.Propose", errs.NotProposed, "%s: earlier deletes are being compacted", space.CoordinatorIsFreeing)
)

// admitDelete returns nil once the disk has room for cmd, if that is a client's delete.
func (c *Coordinator) admitDelete(ctx context.Context, cmd *metapb.Command) error {
	if !metacmd.Of(cmd).ClientDelete || !spaceplan.CountsDeletes(c.space.disk()) {
		return nil
	}
	if _, err := c.node.Ready(); err != nil {
		return nil //nolint:nilerr // the proposal reports that
	}
	var growth int64
	if spaceplan.MetersDeletes(c.space.disk(), c.space.metadata.Load()) {
		growth = c.growthOfDelete(cmd)
	}
	if growth > 0 && !c.space.chargeDelete(0) {
		return c.noRoomError(errDeletesGrow)
	}
	if err := c.awaitAllowance(ctx, cmd); err != nil {
		return err
	}
	if growth > 0 && !c.space.chargeDelete(growth) {
		return c.noRoomError(errDeletesGrow)
	}
	return nil
}

// awaitAllowance waits until the bytes that a delete adds fit in the allowance, and counts them.
func (c *Coordinator) awaitAllowance(ctx context.Context, cmd *metapb.Command) error {
	var bytes int64
	for key := range deletedKeys(cmd) {
		bytes += spaceplan.DeleteBytes(key)
	}
	if bytes == 0 { // a batch of gets
		return nil
	}
	deadline := time.Now().Add(deleteWaitMax)
	for !c.compaction.addDelete(bytes, c.observe().DeleteAllowance()) {
		if time.Now().After(deadline) || throttle.Sleep(ctx, reclaimAheadEvery) != nil {
			return errDeletesWait
		}
	}
	return nil
}

// growthOfDelete estimates the bytes of the rows that a delete adds, and that no trim can remove.
func (c *Coordinator) growthOfDelete(cmd *metapb.Command) (bytes int64) {
	const rowsPerKey, rowBytes = 2, 32
	name := metacmd.Of(cmd).Bucket.GetName()
	bucket := c.peekAnswer(&metapb.Query{Q: &metapb.Query_GetBucket{GetBucket: &metapb.GetBucketQuery{Name: name}}}).GetBucket()
	for key, version := range deletedKeys(cmd) {
		addsMarker := version == "" && bucket.GetVersioning() != 0
		if addsMarker || bucket.GetSnapshots() > 0 {
			bytes += rowsPerKey * (rowBytes + int64(len(key)))
		}
	}
	return bytes
}

// deletedKeys iterates over the keys that a command deletes, with their version IDs.
func deletedKeys(cmd *metapb.Command) iter.Seq2[string, string] {
	return func(yield func(key, version string) bool) {
		for _, k := range cmd.GetDeleteObjects().GetKeys() {
			if !yield(k.Key, k.Version) {
				return
			}
		}
		for _, op := range cmd.GetBatch().GetOps() {
			if op.GetDelete() && !yield(op.Key, op.Version) {
				return
			}
		}
	}
}
