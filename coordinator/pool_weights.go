package coordinator

import (
	"context"

	"go.uber.org/zap"

	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// SetWeight sets the weight, which is the share of the shards, of the volumes that a node's name or
// a volume's number selects. The weight has the same unit as a capacity, and nil means the volume's
// capacity. A volume with weight 0 gets no new shards, but keeps its present ones until a
// rebalancing. SetWeight returns errs.Conflict if too few other volumes would accept shards.
func (t *Topology) SetWeight(ctx context.Context, name string, weight *uint64) error {
	const op = "coordinator.SetWeight"
	l, err := t.meta.layout(ctx)
	if err != nil {
		return errs.Wrap(op, err)
	}
	rows, err := volumesOf(l, name)
	if err != nil {
		return errs.Wrap(op, err)
	}
	if weight != nil && *weight == 0 {
		if err := checkEnoughVolumesRemain(op, l, rows); err != nil {
			return err
		}
	}
	for _, row := range rows {
		_, err := t.meta.propose(ctx, op, &metapb.Command{Op: &metapb.Command_SetVolumeWeight{SetVolumeWeight: &metapb.SetVolumeWeight{
			Number: row.Number, Weight: weight,
		}}})
		if err != nil {
			return err
		}
		t.cfg.Log.Info("a volume's weight was changed",
			zap.Uint32("volume", row.Number), zap.String("node", row.Node), zap.Uint64p("weight", weight))
	}
	t.refreshLayout(ctx)
	return nil
}

// refreshLayout reads the layout into the leader's cache, so that health reports reflect a change
// that was just made.
func (t *Topology) refreshLayout(ctx context.Context) {
	if now, err := t.meta.layout(ctx); err == nil {
		t.heartbeats.Keep(now)
	}
}
