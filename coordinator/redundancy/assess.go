package redundancy

import (
	"context"
	"slices"
	"time"

	"minikv/coordinator/meta"
	"minikv/internal/meta/metaquery"
	"minikv/internal/storage/layout"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// Facts is all that Assess needs to know about a store.
type Facts struct {
	Layout  *metapb.Layout
	Record  Record
	Nodes   []*coordpb.KnownNode
	Members []Member
	Up      []uint32 // the volumes that respond
	Missing Missing
}

// Missing describes the replicas and pieces that members lack.
type Missing struct {
	Counts []*metapb.MissingCount
	Damage *metapb.Damage // nil if it is unknown
}

// ReadMissing reads what the members of the shards lack.
func ReadMissing(ctx context.Context, read metaquery.ReadFunc, now time.Time) (Missing, error) {
	a, err := read(ctx, &metapb.Query{Q: &metapb.Query_MissingCounts{MissingCounts: &metapb.MissingCountsQuery{}}})
	m := Missing{Counts: a.GetMissingCounts().GetCounts()}
	if err != nil || len(m.Counts) == 0 {
		return m, err
	}
	// Without the damage, Assess assumes the worst.
	stats, _ := metaquery.StatsWith(ctx, read, &metapb.StatsQuery{Damage: true, NowMs: now.UnixMilli()})
	m.Damage = stats.GetDamage()
	return m, nil
}

// isHarmless reports whether all that is missing is either garbage, or on its way to a shard whose
// quorum has it.
func (m *Missing) isHarmless() bool {
	d := m.Damage
	return d != nil && !d.More && len(d.Pools) == 0 && d.Unreadable+d.UnreadableKept+d.OneZone+d.OneNode == 0
}

// Answer says what a store survives. To survive a loss is to lose no acknowledged write, and to go
// on serving all objects without a restore.
type Answer struct {
	Goal
	Survives layout.Survival // at present, with all pools that hold data
	Pools    []Pool          // in the order of the layout

	Voters, VotersWanted int
	// ByVoters is what a majority of the voters survives when all are up.
	ByVoters layout.Survival
	// VitalZone is a zone whose loss leaves no majority of the voters, or "".
	VitalZone string
	// UnknownZones is set if a voter has not reported its zone to this leader.
	UnknownZones bool
}

// Pool says what the objects of one pool survive. Those of an erasure-coded pool also depend on the
// replicated one, which has the small blobs and the ends of large objects.
type Pool struct {
	Present      layout.Survival
	Whole        layout.Survival // when all volumes and voters are up and complete
	Acknowledged layout.Survival // like Whole, while only a write quorum has the data (I38)
	// Recoverable is like Present, but allows a restore from the last copy of the metadata (I33).
	Recoverable layout.Survival

	Own   layout.Survival // like Whole, for the shards of this pool alone
	Blobs layout.Survival // like Whole, without the metadata
	Data  layout.Health   // like Present, without the metadata
}

// Assess returns what a store survives. stats tell which erasure-coded pools hold data.
func Assess(f *Facts, stats *metapb.StatsAnswer) Answer {
	l := f.Layout
	all, up := f.voters()
	majority := meta.Quorum(len(all))
	a := Answer{
		Goal: GoalOf(l, f.Record, f.Nodes), Voters: len(all), VotersWanted: f.votersWanted(),
		ByVoters: whileMajorityRemains(all, majority), VitalZone: vitalZone(all, majority),
		UnknownZones: slices.ContainsFunc(all, func(v voter) bool { return !v.known }),
	}
	quorum := layout.QuorumSurvival(l)
	for i, row := range l.GetPools() {
		p := Pool{Own: layout.HealthOf(l, row.Pool, nil, nil).Survival, Data: f.healthOf(row.Pool, quorum)}
		p.Blobs = p.Own
		if i == 0 {
			p.Data.Survival = p.Data.Min(f.afterLowering(p.Own))
		} else {
			p.Blobs = p.Own.Min(a.Pools[0].Blobs)
			p.Data.Survival = p.Data.Min(a.Pools[0].Data.Survival)
		}
		p.Whole = p.Blobs.Min(a.ByVoters)
		p.Acknowledged = p.Whole.Min(quorum)
		p.Present = p.Data.Min(whileMajorityRemains(up, majority))
		p.Recoverable = p.Data.Min(whileOneRemains(up, len(up)))
		a.Pools = append(a.Pools, p)

		inUse := row.Pool == l.GetCluster().GetDefaultPool() || meta.StatsOfPool(stats, row.Pool).GetStripes() > 0
		if i == 0 {
			a.Survives = p.Present
		} else if inUse {
			a.Survives = a.Survives.Min(p.Present)
		}
	}
	return a
}

// healthOf returns the state of a pool's blobs on the volumes that are up. quorum is what a blob
// survives whose last replicas are on their way.
func (f *Facts) healthOf(pool uint32, quorum layout.Survival) layout.Health {
	isUp := func(v uint32) bool {
		return slices.Contains(f.Up, v) && layout.Volume(f.Layout, v).GetState() != meta.VolumeRemoved
	}
	if f.Missing.isHarmless() {
		h := layout.HealthOf(f.Layout, pool, isUp, nil)
		if f.Missing.Damage.OnTheirWay > 0 {
			h.Survival = h.Min(quorum)
		}
		return h
	}
	type replica struct{ shard, volume uint32 }
	lacking := map[replica]bool{}
	for _, n := range f.Missing.Counts {
		lacking[replica{n.Shard, n.Volume}] = true
	}
	return layout.HealthOf(f.Layout, pool, isUp, func(shard, v uint32) bool { return lacking[replica{shard, v}] })
}

// afterLowering returns what the replicated pool survives without the members that a lower factor
// is about to drop. It returns own if no shard has too many members.
func (f *Facts) afterLowering(own layout.Survival) layout.Survival {
	factor := int(f.Layout.Pools[0].Replication)
	if !slices.ContainsFunc(f.Layout.Shards, func(row *metapb.ShardRow) bool { return len(row.Members) > factor }) {
		return own
	}
	s := layout.Survival{Volumes: factor - 1, Nodes: factor - 1, Zones: factor - 1}
	if len(f.Record.Kept) == 0 {
		return s
	}
	stays := func(v uint32) bool { return slices.Contains(f.Record.Kept, v) && slices.Contains(f.Up, v) }
	kept := layout.HealthOf(f.Layout, 0, stays, nil)
	if kept.Unreadable > 0 { // the other members still serve these shards
		return layout.Survival{}
	}
	return s.Min(kept.Survival)
}
