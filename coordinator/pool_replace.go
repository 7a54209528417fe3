package coordinator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator/meta"
	"minikv/coordinator/repair"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// replacementFresh is the maximum age of a heartbeat whose list of working disks is still trusted.
const replacementFresh = 3 * time.Second

// replacedVolumes returns the volumes for which a running node reports a replacement disk whose own
// volume is in the state "in".
func (c *Coordinator) replacedVolumes() (numbers []uint32) {
	l := c.registry.Volumes.Layout()
	for _, node := range c.registry.Nodes.All(c.cfg.Clock.Now()) {
		if node.SilentMs > replacementFresh.Milliseconds() {
			continue
		}
		for _, disk := range node.Info.GetDisks() {
			successor := rowOf(l, disk.Volume)
			replaced := func(v *metapb.VolumeRow) bool { return v.Number == disk.Replaces && v.Node == node.Node }
			if successor != nil && successor.State == meta.VolumeIn && slices.ContainsFunc(l.Volumes, replaced) {
				numbers = append(numbers, disk.Replaces)
			}
		}
	}
	return numbers
}

// retireVolumes removes the volumes that an operator has replaced or declared lost from the store,
// step by step. A replaced volume is drained if it works, and is declared lost if it is down
// although its node is running. In both cases it is removed once no data depends on it.
func (c *Coordinator) retireVolumes(ctx context.Context, _ time.Time) error {
	const op = "coordinator.Replace"
	l, replacedOnes := c.registry.Volumes.Layout(), c.replacedVolumes()
	retiring := func(v *metapb.VolumeRow) bool {
		return v.State != meta.VolumeRemoved && (meta.DeclaredLost(v) || slices.Contains(replacedOnes, v.Number))
	}
	lastCopies := map[uint32]int64{}
	defer c.lastCopies.Store(&lastCopies)
	if !slices.ContainsFunc(l.GetVolumes(), retiring) {
		return nil
	}
	var all []error
	for _, v := range c.volumeStatuses(l, nil) {
		var err error
		switch {
		case !retiring(v.Row):
		case !meta.DeclaredLost(v.Row) && v.Health == Down:
			err = c.declareLost(ctx, op, v.Row)
		case v.Row.State == meta.VolumeIn:
			err = c.setState(ctx, op, v.Row, meta.VolumeDraining, false)
		case v.Shards == 0 && v.Joining == 0:
			var last repair.Last
			last, err = c.RemoveNode(ctx, fmt.Sprintf("#%d", v.Row.Number), false)
			lastCopies[v.Row.Number] = last.Count
		}
		if !errs.Is(err, errs.Conflict) { // a conflict means that it is too early, or that the row has changed
			all = append(all, err)
		}
	}
	return errors.Join(all...)
}

// LastCopies returns the number of blobs that keep a replaced or lost volume from being removed,
// because no other volume is known to have them.
func (t *Topology) LastCopies(volume uint32) int64 {
	if counts := t.lastCopies.Load(); counts != nil {
		return (*counts)[volume]
	}
	return 0
}

// declareLost records an operator's decision that a volume will not return, so that rebuilds no
// longer wait for it. The volume remains a source for repairs until it is removed.
func (t *Topology) declareLost(ctx context.Context, op string, row *metapb.VolumeRow) error {
	if meta.DeclaredLost(row) {
		return nil
	}
	if err := t.setState(ctx, op, row, meta.VolumeOut, false); err != nil {
		return err
	}
	t.cfg.Log.Warn("a volume was declared lost: rebuilding its shards from the remaining replicas and pieces",
		zap.Uint32("volume", row.Number), zap.String("node", row.Node))
	return nil
}
