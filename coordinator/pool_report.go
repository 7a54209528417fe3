package coordinator

import (
	"context"
	"math"

	"minikv/coordinator/meta"
	"minikv/coordinator/register"
	"minikv/internal/errs"
	"minikv/internal/layout"
	"minikv/internal/metaquery"
	"minikv/proto/metapb"
)

// PoolReport is the state of a pool as the leader sees it.
type PoolReport struct {
	Row   *metapb.PoolRow
	Stats *metapb.PoolStats // nil for the replicated pool and for an empty pool
	// Whole and Code are the losses that the data survives if every volume is up and complete. Code
	// considers only this pool. Whole also considers the replicated pool, which has the small blobs
	// and the ends of large objects.
	Whole, Code layout.Survival
	// Present is like Whole, but reflects the volumes that are currently down or lack blobs.
	Present layout.Health
	Usable  uint64 // bytes of data that still fit; all pools share the free space
}

// Pools returns the layout and a report for each of its pools, in the same order. It returns
// errs.NotLeader unless this coordinator is the leader.
func (c *Coordinator) Pools(ctx context.Context) (*metapb.Layout, []PoolReport, error) {
	const op = "coordinator.Pools"
	l, err := c.layout(ctx)
	if err != nil {
		return nil, nil, errs.Wrap(op, err)
	}
	a, err := c.Read(ctx, &metapb.Query{Q: &metapb.Query_MissingCounts{MissingCounts: &metapb.MissingCountsQuery{}}})
	if err != nil {
		return nil, nil, errs.Wrap(op, err)
	}
	if len(a.GetMissingCounts().GetCounts()) > 0 && c.onlyGarbageIsMissing(ctx) {
		a = nil
	}
	return l, c.poolReports(l, a), nil
}

// onlyGarbageIsMissing reports whether all missing rows are known to belong to lost blobs that
// nothing needs. Such rows stay until the deletion queue releases their runs.
func (c *Coordinator) onlyGarbageIsMissing(ctx context.Context) bool {
	stats, err := metaquery.StatsWith(ctx, c.Read, &metapb.StatsQuery{Damage: true})
	d := stats.GetDamage()
	if err != nil || d == nil || d.More {
		return false // the damage is not fully known
	}
	return len(d.Pools) == 0 && d.Unreadable+d.UnreadableKept == 0
}

// CodedPools is like Pools, but reports only on erasure-coded pools and does not wait for other
// nodes. It is for metrics, and returns nil unless this coordinator is the leader.
func (c *Coordinator) CodedPools() []PoolReport {
	l := c.registry.Volumes.Layout()
	if len(l.GetSlots()) == 0 || c.mover.Load() == nil {
		return nil
	}
	a, err := c.node.Glance(&metapb.Query{Q: &metapb.Query_MissingCounts{MissingCounts: &metapb.MissingCountsQuery{}}})
	if err != nil {
		return nil
	}
	return c.poolReports(l, a)[1:]
}

// poolReports returns each pool's usage, its usable space, and the failures that it survives, both
// by design and with the volumes and blobs that are present.
func (c *Coordinator) poolReports(l *metapb.Layout, missing *metapb.Answer) (out []PoolReport) {
	type member struct{ shard, volume uint32 }
	lacking := map[member]bool{}
	for _, n := range missing.GetMissingCounts().GetCounts() {
		lacking[member{n.Shard, n.Volume}] = true
	}
	leaderFull, _ := c.space.state()
	onlyVolumeFull := c.cfg.VolumeFull != nil && c.cfg.VolumeFull()
	up := map[uint32]bool{}
	free := map[uint32]int64{} // has no entry for a volume whose free space is unknown
	for _, v := range c.volumeStatuses(l, nil) {
		number := v.Row.Number
		up[number] = v.Health == Up && v.Row.State != meta.VolumeRemoved
		if d := register.DiskOf(v.Last); d.Full || leaderFull || onlyVolumeFull {
			free[number] = 0
		} else if d.Size > 0 && up[number] {
			free[number] = d.Free - d.Reserve
		} else if v.Row.Address == "" { // the volume of a single process shares the coordinator's disk
			if bytes, total, err := c.cfg.Space(); err == nil {
				free[number] = int64(min(bytes-min(bytes, c.space.minFree(total)), math.MaxInt64))
			}
		}
	}
	isUp := func(v uint32) bool { return up[v] }
	lacksBlobs := func(shard, v uint32) bool { return lacking[member{shard, v}] }
	stats := c.Counts()
	for _, p := range l.GetPools() {
		out = append(out, PoolReport{
			Row: p, Stats: meta.StatsOfPool(stats, p.Pool), Code: layout.HealthOf(l, p.Pool, nil, nil).Survival,
			Present: layout.HealthOf(l, p.Pool, isUp, lacksBlobs),
			Usable: layout.Usable(l, p.Pool, func(v uint32) (int64, bool) {
				bytes, known := free[v]
				return bytes, known
			}),
		})
		r, replicas := &out[len(out)-1], &out[0]
		r.Whole = r.Code.Min(replicas.Code)
		r.Present.Survival = r.Present.Min(replicas.Present.Survival)
	}
	return out
}
