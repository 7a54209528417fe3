package membership

import (
	"context"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator/liveness"
	"minikv/coordinator/meta"
	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

// Placement is the part of the layout that a volume needs to decide which blobs to evict. It
// mirrors volume.Placement, which documents the fields.
type Placement struct {
	Epochs    []uint64
	Mine      []bool
	Horizon   uint64
	Short     bool
	Slots     map[uint32]object.SlotPlace
	Check     func(ctx context.Context, volume uint32, c object.Check) (object.Checked, error) // set by Volume.Evict
	Members   [][]uint32
	RunStates func(ctx context.Context, bases []object.RunBase) (states []object.RunState, horizon uint64, err error) // set by Volume.Evict
	Spans     func(members, holders []uint32) bool
}

// evictEvery is how often a volume looks for blobs that moves have left behind, even if the layout
// has not changed. evictRetryEvery applies instead while it keeps some shards because other
// replicas may lack blobs.
const (
	evictEvery      = time.Hour
	evictRetryEvery = 5 * time.Minute
)

// evictAll runs evict for each of the node's volumes, including volumes that are added later.
func (n *Node) evictAll() {
	if n.Volumes == nil {
		if n.Volume != nil {
			n.evict(n.Volume)
		}
		return
	}
	running := map[Volume]bool{}
	for more := true; more; more = n.pause(n.ctx, n.HeartbeatEvery) {
		now := n.volumes()
		maps.DeleteFunc(running, func(v Volume, _ bool) bool { return !slices.Contains(now, v) })
		for _, v := range now {
			if !running[v] {
				running[v] = true
				n.wg.Go(func() { n.evict(v) })
			}
		}
	}
}

// evict makes the volume v delete the blobs of shards that have moved away. It runs until the node
// stops or loses the volume, and does a pass after each change of the layout.
func (n *Node) evict(v Volume) {
	// clean and horizon are the layout index and the horizon of the last pass that found nothing to
	// delete.
	var clean, horizon uint64
	var next time.Time
	var wasShort bool
	for n.pause(n.ctx, n.cfg.CollectInterval) && (n.Volumes == nil || slices.Contains(n.Volumes(), v)) {
		number := v.Number()
		cluster := n.Layout.Known().GetCluster()
		// The command minikv resume clears Keep without changing the layout's index, so the layout must
		// be fetched again.
		if cluster.GetKeep() {
			_ = n.Layout.Refresh(n.ctx)
		}
		if number == 0 || cluster.GetKeep() {
			continue
		}
		short := liveness.DiskOf(v.Told()).Short()
		unchanged := cluster.GetLayoutIndex() == clean && cluster.GetHorizon() <= horizon
		becameShort := short && !wasShort
		if unchanged && !becameShort && time.Now().Before(next) {
			continue
		}
		l, err := n.Leader.Layout(n.ctx)
		if err != nil {
			continue
		}
		missing, err := n.Leader.Read(n.ctx, &metapb.Query{Q: &metapb.Query_MissingCounts{MissingCounts: &metapb.MissingCountsQuery{}}})
		if err != nil {
			continue
		}
		p, kept := placementOf(l, missing.GetMissingCounts().GetCounts(), number)
		p.Short = short && !l.GetCluster().GetKeep()
		p.Spans = func(members, holders []uint32) bool {
			return layout.SpreadOf(l, holders, nil) == layout.SpreadOf(l, members, nil)
		}
		deleted, err := v.Evict(n.ctx, p)
		switch {
		case err != nil && n.ctx.Err() == nil:
			n.log.Warn("cannot delete replicas of moved shards", zap.Error(err))
		case err == nil && deleted == 0:
			row := l.GetCluster()
			wasShort = short
			clean, horizon = row.GetLayoutIndex(), row.GetHorizon()
			next = time.Now().Add(evictEvery)
			if kept {
				next = time.Now().Add(evictRetryEvery)
			}
		case err == nil:
			n.log.Info("deleted replicas of moved shards", zap.Int("blobs", deleted))
		}
	}
}

// placementOf returns the Placement for the volume with the given number. It marks some shards as
// Mine although they belong to other volumes, and kept reports whether any shard or slot is kept in
// this way.
//
// A shard is kept if one of its members lacks a blob. This volume may have the last copy, for
// example if it was removed and has returned, or if an old backup was restored. A shard is also
// kept while one of its members is out or removed, because it is unknown which blobs that member
// lacks.
func placementOf(l *metapb.Layout, missing []*metapb.MissingCount, number uint32) (p Placement, kept bool) {
	p = Placement{
		Epochs: make([]uint64, len(l.GetShards())), Mine: make([]bool, len(l.GetShards())), Horizon: l.GetCluster().GetHorizon(),
	}
	if l.GetCluster().GetKeep() {
		// A restored shard table lacks later moves, so evict nothing until the store is resumed.
		p.Horizon = 0
	}
	away := map[uint32]bool{}
	for _, v := range l.GetVolumes() {
		away[v.Number] = v.State >= meta.VolumeOut
	}
	for i, row := range l.GetShards() {
		p.Epochs[i], p.Members = row.Epoch, append(p.Members, row.Members)
		p.Mine[i] = slices.Contains(row.Members, number) || slices.Contains(row.Joining, number) || slices.Contains(row.Leaving, number)
		if !p.Mine[i] && slices.ContainsFunc(row.Members, func(v uint32) bool { return away[v] }) {
			p.Mine[i], kept = true, true
		}
	}
	for _, x := range missing {
		kept = kept || x.Pool != 0 // pieces are kept until the slot's member has them
		if i := int(x.Shard); i < len(p.Mine) && x.Count > 0 && !p.Mine[i] && slices.Contains(l.Shards[i].Members, x.Volume) {
			p.Mine[i], kept = true, true
		}
	}
	for _, row := range l.GetSlots() {
		if slices.Contains(slices.Concat(row.Members, row.Joining, row.Leaving), number) {
			continue
		}
		if p.Slots == nil {
			p.Slots = map[uint32]object.SlotPlace{}
		}
		if away[row.Members[0]] {
			kept = true
		} else {
			p.Slots[row.Shard] = object.SlotPlace{Epoch: row.Epoch, Member: row.Members[0]}
		}
	}
	return p, kept
}
