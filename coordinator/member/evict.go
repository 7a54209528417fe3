package member

import (
	"context"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator/meta"
	"minikv/coordinator/register"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Placement is what a volume has of the layout; volume.Placement tells of its fields.
type Placement struct {
	Epochs    []uint64
	Mine      []bool
	Horizon   uint64
	Short     bool
	Slots     map[uint32]object.SlotPlace
	Check     func(ctx context.Context, volume uint32, c object.Check) (object.Checked, error) // set by Volume.Evict
	Members   [][]uint32
	RunStates func(ctx context.Context, bases []object.RunBase) (states []object.RunState, horizon uint64, err error) // as Check
}

// evictEvery is how often a volume looks for what moves have left behind although the layout did
// not change, and evictRetryEvery while it keeps some because replicas lack blobs.
const (
	evictEvery      = time.Hour
	evictRetryEvery = 5 * time.Minute
)

// evictAll runs evict for each volume that the node has or gets.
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

// evict has a volume forget what moves have left behind, when the layout has changed.
func (n *Node) evict(v Volume) {
	var clean, horizon uint64 // the layout by which nothing was left to be forgotten
	var next time.Time
	var wasShort bool
	for n.pause(n.ctx, n.cfg.CollectInterval) && (n.Volumes == nil || slices.Contains(n.Volumes(), v)) {
		number := v.Number()
		cluster := n.Layout.Known().GetCluster()
		if cluster.GetKeep() { // minikv resume does not change the layout's index
			_ = n.Layout.Refresh(n.ctx)
		}
		if number == 0 || cluster.GetKeep() {
			continue
		}
		short := register.DiskOf(v.Told()).Short()
		if cluster.GetLayoutIndex() == clean && cluster.GetHorizon() <= horizon && time.Now().Before(next) && (wasShort || !short) {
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
		deleted, err := v.Evict(n.ctx, p)
		switch {
		case err != nil && n.ctx.Err() == nil:
			n.log.Warn("cannot delete replicas of moved shards", zap.Error(err))
		case err == nil && deleted == 0:
			row := l.GetCluster()
			wasShort = short
			clean, horizon, next = row.GetLayoutIndex(), row.GetHorizon(), time.Now().Add(evictEvery)
			if kept {
				next = time.Now().Add(evictRetryEvery)
			}
		case err == nil:
			n.log.Info("deleted replicas of moved shards", zap.Int("blobs", deleted))
		}
	}
}

// placementOf is what a volume has of the layout. Shards with a member that lacks a blob are kept
// whoever they belong to: what is here may be the last copy of it, of a volume that was removed and
// is back, or after the restore of an old backup. So are shards with a member that is out or
// removed, of which nobody can tell what it lacks, until others have taken its place. kept says
// that there are such.
func placementOf(l *metapb.Layout, missing []*metapb.MissingCount, number uint32) (p Placement, kept bool) {
	p = Placement{
		Epochs: make([]uint64, len(l.GetShards())), Mine: make([]bool, len(l.GetShards())), Horizon: l.GetCluster().GetHorizon(),
	}
	if l.GetCluster().GetKeep() {
		p.Horizon = 0 // a restored shard table lacks later moves: evict nothing until the store is resumed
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
		kept = kept || x.Pool != 0 // pieces stay until the member has them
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
