package coordinator

import (
	"minikv/coordinator/internal/spaceplan"
	"minikv/internal/errs"
	"minikv/internal/metacmd"
	"minikv/internal/space"
	"minikv/proto/metapb"
)

// Some deletes free nothing and enlarge the metadata: they add a delete marker, or a snapshot keeps
// their object. Without a limit, they would use up the space that all other deletes need (I11).

var errDeletesGrow = errs.E("coordinator.Propose", errs.StorageFull, space.DeletesGrow)

// admitDelete returns an error for such a delete if the disk has little more free space than a
// compaction needs, and earlier ones have used up their allowance since.
func (c *Coordinator) admitDelete(cmd *metapb.Command) error {
	if !metacmd.Of(cmd).ClientDelete {
		return nil
	}
	if !spaceplan.MetersDeletes(c.space.disk(), c.space.metadata.Load()) {
		return nil
	}
	if _, err := c.node.Ready(); err != nil {
		return nil // the proposal reports that
	}
	growth := c.growthOfDelete(cmd)
	if growth == 0 || c.space.chargeDelete(growth) {
		return nil
	}
	return c.noRoomError(errDeletesGrow)
}

// growthOfDelete estimates the bytes of the rows that a delete adds, and that no trim can remove.
func (c *Coordinator) growthOfDelete(cmd *metapb.Command) (bytes int64) {
	ref := cmd.GetDeleteObjects().GetBucket()
	if ref == nil {
		ref = cmd.GetBatch().GetBucket()
	}
	bucket := c.peekAnswer(&metapb.Query{Q: &metapb.Query_GetBucket{GetBucket: &metapb.GetBucketQuery{Name: ref.GetName()}}}).GetBucket()
	add := func(key, version string) {
		const rowsPerKey, rowBytes = 2, 32
		addsMarker := version == "" && bucket.GetVersioning() != 0
		if addsMarker || bucket.GetSnapshots() > 0 {
			bytes += rowsPerKey * (rowBytes + int64(len(key)))
		}
	}
	for _, k := range cmd.GetDeleteObjects().GetKeys() {
		add(k.Key, k.Version)
	}
	for _, op := range cmd.GetBatch().GetOps() {
		if op.GetDelete() {
			add(op.Key, op.Version)
		}
	}
	return bytes
}
