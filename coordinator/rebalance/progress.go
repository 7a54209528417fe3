package rebalance

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"minikv/coordinator/meta"
	"minikv/internal/layout"
	"minikv/proto/metapb"
)

// Progress is how far moves are, as the leader of the present term knows (B5).
type Progress struct {
	Paused         bool
	Planning       bool          // what is due has not been taken up yet
	Moving         int           // shards on their way
	Planned        int           // further moves that are due and can begin
	Blocked        int           // further moves that are due and cannot begin or finish
	Blocks         []Block       // the same by cause
	Rebuilds       int           // those of the running and planned moves that restore redundancy
	Moved          int           // moves that ended in this term
	CopiedBytes    int64         // in this term
	RemainingBytes int64         // of the moves on their way, and as an estimate of the planned ones
	BytesPerSecond float64       // of late
	ETA            time.Duration // until nothing is left; 0: nothing is, or unknown
	Percent        float64       // of the work since there last was nothing to do in this term; 100 only when nothing is left
	Shards         []ShardProgress
	// UnderReplicated are the shards with a member that lacks a blob, is down, out or removed, or with
	// fewer members than the pool asks for.
	UnderReplicated int
	Reasons         []ReasonCount // of the running and planned moves
	Notes           []string      // for operators
	Volumes         []VolumeProgress
	Auto, Load      bool // Config.Spread and Policy.Load

	plan                    *plan
	movedBytes              int64 // of the moves that ended
	idleMoved               int   // Moved and movedBytes when there last was nothing to do
	idleMovedBytes, started int64 // when the rebalance began that a plan was made for, ms
}

// ShardProgress is how far one move is.
type ShardProgress struct {
	Shard             uint32
	Joining, Leaving  []uint32
	Phase             string
	Bytes, TotalBytes int64 // looked at, and copied where needed; an estimate until all are
	Reason            Reason
}

// ReasonCount is the number of moves that have a reason.
type ReasonCount struct {
	Reason
	Moves int
}

// VolumeProgress is a volume's data before and after the moves, and its load.
type VolumeProgress struct {
	Row                   *metapb.VolumeRow
	Shards, PlannedShards int
	Bytes, PlannedBytes   int64
	Fill, Busy            float64 // from 0 to 1
	Slow, Overloaded      bool
}

// Progress is taken without waiting, by the plan that was made last.
func (m *Mover) Progress() Progress {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.fillProgress(m.progress)
}

// ProgressOf is taken by what is due in this layout, whether it has been taken up or not.
func (m *Mover) ProgressOf(l *metapb.Layout) Progress {
	f := m.facts(l)
	due := f.plan(l.GetRebalance().GetRunning()).blockFailing(f.failing)
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.progress
	idle := p.Planned+p.Moving+p.Blocked == 0
	p.setPlan(due)
	p.Planning = l.GetRebalance().GetRunning() && p.started != l.GetRebalance().GetStartedMs() || idle && p.Planned+p.Moving+p.Blocked > 0
	m.limit = limitOf(l.GetRebalance())
	return m.fillProgress(p)
}

func (p *Progress) setPlan(due *plan) {
	p.plan, p.Planned, p.Moving, p.Blocked, p.Blocks = due, len(due.moves), len(due.running), due.blocked, due.blocks
}

// fillProgress adds what running jobs tell. m.mu is held.
func (m *Mover) fillProgress(p Progress) Progress {
	now := m.cfg.Clock.Now()
	p.Paused, p.BytesPerSecond = m.paused, m.rate.at(now)
	p.Auto, p.Load = m.cfg.Spread, m.cfg.Policy.Load
	due := cmp.Or(p.plan, &plan{})
	p.Volumes, p.Notes, p.RemainingBytes = m.volumesOf(due), m.notesOf(due), due.blockedBytes
	done := p.movedBytes - p.idleMovedBytes
	for _, move := range slices.Concat(due.running, due.moves) {
		i := slices.IndexFunc(p.Reasons, func(r ReasonCount) bool { return r.Reason == move.Reason })
		if i < 0 {
			i, p.Reasons = len(p.Reasons), append(p.Reasons, ReasonCount{Reason: move.Reason})
		}
		p.Reasons[i].Moves++
		if move.restores {
			p.Rebuilds++
		}
		j := m.jobs[move.Shard]
		if j == nil || move.deferred {
			p.RemainingBytes += move.Bytes
			continue
		}
		targets := int64(max(1, len(move.Joining)))
		total := max(j.at.bytes, move.Bytes/targets)
		if j.at.finished || move.Bytes == 0 {
			total = j.at.total()
		}
		p.RemainingBytes += (total - j.at.bytes) * targets
		done += j.at.bytes
		p.Shards = append(p.Shards, ShardProgress{
			Shard: move.Shard, Joining: move.Joining, Leaving: move.Leaving, Phase: j.phase, Bytes: j.at.bytes, TotalBytes: total,
			Reason: move.Reason,
		})
	}
	slices.SortFunc(p.Shards, func(a, b ShardProgress) int { return cmp.Compare(a.Shard, b.Shard) })
	done += int64(p.Moved-p.idleMoved) * moveCost
	switch left := int64(p.Planned + p.Moving + p.Blocked); {
	case left == 0 && p.Planning:
		p.Percent = 0
	case left == 0:
		p.Percent = 100
	default:
		p.Percent = min(99.9, 100*float64(done)/float64(done+p.RemainingBytes+left*moveCost))
	}
	if moves, bytes := int64(p.Planned+p.Moving), p.RemainingBytes-due.blockedBytes; !p.Paused && moves > 0 {
		p.ETA = max(time.Second, timeFor(bytes, m.rateMax()))
		if speed := m.work.at(now); speed > 0 {
			p.ETA = max(p.ETA, timeFor(bytes+moves*moveCost, speed))
		}
	}
	return p
}

// moveCost is the work of a move besides its bytes, for the percentage and the time left: its log
// entries and listings take about as long as a copy of this size. Bytes alone say little while the
// shards are small, or have not been measured yet.
const moveCost = 4 << 20

// Claimed returns the volumes whose free space is needed to restore redundancy. New objects must
// stay off them until those moves are done.
func (m *Mover) Claimed() []uint32 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.claimed
}

// claims returns the volumes that the moves which restore redundancy leave with little space to
// spare. The unused ends of segments grow with the data, so the margin does too. A volume that was
// claimed before stays so while it would end up over 90 % full: a burst of writes could otherwise
// take the rest before the next plan.
func (p *plan) claims(before []uint32) (volumes []uint32) {
	for _, v := range p.volumes {
		tight := v.headroom(nil) < 2*v.disk.Margin()+v.incoming/16 || slices.Contains(before, v.row.Number) && v.disk.Headroom() < v.incoming
		if v.restoring && tight && len(p.running)+len(p.moves) > 0 {
			volumes = append(volumes, v.row.Number)
		}
	}
	return volumes
}

// spareNote warns if a store has a disk to spare, but too little free space to rebuild its fullest
// volume. It returns "" otherwise, and while a rebuild is due.
func (p *plan) spareNote() string {
	var fullest *volume
	takers, free := 0, 0.0
	for _, v := range p.volumes {
		if v.held > 0 && (!v.in() || v.down || v.unreported) {
			return ""
		}
		if v.room > 0 && !v.down {
			takers, free = takers+1, free+float64(max(0, v.disk.Writable()))
			if fullest == nil || v.heldBytes > fullest.heldBytes {
				fullest = v
			}
		}
	}
	if takers <= p.widest || float64(fullest.heldBytes) <= free-float64(max(0, fullest.disk.Writable())) {
		return ""
	}
	return fmt.Sprintf("the other disks have too little free space to rebuild %s: if it fails, the rebuild waits for a replacement; "+
		"add a disk or a node, or free disk space", nameOf(fullest.row))
}

// timeFor is the time that a copy takes, in whole seconds.
func timeFor(bytes int64, perSecond float64) time.Duration {
	return time.Duration(min(math.Ceil(float64(bytes)/perSecond), math.MaxInt32)) * time.Second
}

// volumesOf describes the volumes of a plan. m.mu is held.
func (m *Mover) volumesOf(p *plan) (out []VolumeProgress) {
	for _, v := range p.volumes {
		if v.row.State == meta.VolumeRemoved && v.held == 0 {
			continue
		}
		load := cmp.Or(m.loads[v.row.Number], &volumeLoad{})
		out = append(out, VolumeProgress{
			Row: v.row, Shards: v.held, PlannedShards: len(v.shards), Bytes: v.heldBytes, PlannedBytes: v.bytes,
			Fill: v.disk.Fill(), Busy: load.busy, Slow: load.slow, Overloaded: load.overloaded,
		})
	}
	return out
}

// notesOf returns what operators should know besides the numbers. m.mu is held.
func (m *Mover) notesOf(p *plan) (notes []string) {
	for _, v := range m.volumesOf(p) {
		if v.Slow {
			notes = append(notes, nameOf(v.Row)+" is slow: reads use other replicas, and writes do not wait for it")
		}
		if steps := v.Row.LoadSteps; steps > 0 && v.Row.State == meta.VolumeIn {
			notes = append(notes, fmt.Sprintf("%s gets %d %% of its share of the data, because it was overloaded", nameOf(v.Row), 100-10*steps))
		}
	}
	for _, v := range p.volumes {
		if slices.Contains(m.claimed, v.row.Number) {
			notes = append(notes, nameOf(v.row)+" takes no new objects until the rebuild is done, because that needs its free space")
		}
	}
	if note := p.spareNote(); note != "" {
		notes = append(notes, note)
	}
	for _, b := range p.blocks {
		notes = append(notes, b.String())
	}
	return append(notes, m.notes...)
}

// recordPlan notes the moves that are due, and for which rebalance they were found.
func (m *Mover) recordPlan(due *plan, r *metapb.RebalanceRow) {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := &m.progress
	p.setPlan(due)
	p.started = r.GetStartedMs()
	m.claimed = due.claims(m.claimed)
	if r.GetPaused() {
		m.claimed = nil
	}
	if p.Planned+p.Blocked+p.Moving+len(m.jobs) == 0 {
		p.idleMoved, p.idleMovedBytes = p.Moved, p.movedBytes
	}
}

// countUnderReplicated notes how many shards have all their replicas.
func (m *Mover) countUnderReplicated(l *metapb.Layout, missing missingByShard) {
	good := map[uint32]bool{}
	for _, v := range l.Volumes {
		good[v.Number] = v.State < meta.VolumeOut && m.cfg.Up(v.Number)
	}
	n := 0
	for _, row := range layout.All(l) {
		if len(row.Members) < int(replicationOf(l, row)) || slices.ContainsFunc(row.Members, func(v uint32) bool { return !good[v] || missing[row.Shard][v] > 0 }) {
			n++
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.progress.UnderReplicated = n
}

// recordCopied counts bytes that a move has copied. A move that copies is not blocked.
func (m *Mover) recordCopied(shard uint32, n int64) {
	now := m.cfg.Clock.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.progress.CopiedBytes += n
	m.rate.add(now, n)
	if failed, has := m.failed[shard]; has && n > 0 {
		failed.failures = 0
		m.failed[shard] = failed
	}
}

// rate is bytes per second over the last seconds.
type rate struct {
	slots [rateSlots]int64
	last  int64 // the second of the newest slot
	first int64 // the second of the first byte after a pause
}

const rateSlots = 16

func (r *rate) add(now time.Time, n int64) {
	r.advance(now)
	if r.slots == [rateSlots]int64{} {
		r.first = now.Unix()
	}
	r.slots[now.Unix()%rateSlots] += n
}

func (r *rate) advance(now time.Time) {
	s := now.Unix()
	for at := max(r.last+1, s-rateSlots+1); at <= s; at++ {
		r.slots[at%rateSlots] = 0
	}
	r.last = max(r.last, s)
}

func (r *rate) at(now time.Time) float64 {
	r.advance(now)
	total := int64(0)
	for _, n := range r.slots {
		total += n
	}
	if total == 0 {
		return 0
	}
	return float64(total) / float64(min(rateSlots, max(1, now.Unix()-r.first+1)))
}
