package rebalance

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"minikv/coordinator/meta"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

// Progress describes the state of the shard moves. It is kept in the leader's memory, and starts
// over with each term (B5).
type Progress struct {
	Paused         bool
	Planning       bool          // there is new work that the Mover has not picked up yet
	Moving         int           // moves that are running
	Planned        int           // further moves that are needed and not blocked
	Blocked        int           // moves that are needed but cannot start or finish
	Blocks         []Block       // the blocked moves, by cause
	Rebuilds       int           // how many running and planned moves restore redundancy
	Moved          int           // moves completed in this term
	CopiedBytes    int64         // bytes copied in this term
	RemainingBytes int64         // an estimate for the running, planned and blocked moves
	BytesPerSecond float64       // the copy rate over the last 16 seconds
	ETA            time.Duration // the estimated time left; 0 if nothing is left or it is unknown
	// Percent is the completed part of the work since the Mover was last idle. It is 100 only when
	// nothing is left.
	Percent float64
	Shards  []ShardProgress
	// UnderReplicated is the number of shards that have fewer members than their pool's replication
	// factor, or a member that lacks a blob or is down, out or removed.
	UnderReplicated int
	Reasons         []ReasonCount // the running and planned moves, by reason
	Notes           []string      // messages for operators
	Volumes         []VolumeProgress
	Auto, Load      bool // copies of Config.Spread and Policy.Load
	NoRoomForTarget bool // the replicas of the target factor would not fit

	plan       *plan
	movedBytes int64 // the total size of the completed moves
	idleMoved  int   // the value of Moved when the Mover was last idle
	// idleMovedBytes is the value of movedBytes when the Mover was last idle. started is the start
	// time, in Unix milliseconds, of the rebalancing that the last plan was made for.
	idleMovedBytes, started int64
}

// ShardProgress describes the progress of one running move.
type ShardProgress struct {
	Shard            uint32
	Joining, Leaving []uint32
	Phase            string
	// Bytes is the size of the blobs that have been checked, and copied where needed. TotalBytes is
	// the size of the shard, which is an estimate until all blobs are done.
	Bytes, TotalBytes int64
	Reason            Reason
}

// ReasonCount is the number of moves that share one Reason.
type ReasonCount struct {
	Reason
	Moves int
}

// VolumeProgress describes a volume's data before and after the moves, and its load.
type VolumeProgress struct {
	Row                   *metapb.VolumeRow
	Shards, PlannedShards int
	Bytes, PlannedBytes   int64
	Fill, Busy            float64 // fractions from 0 to 1
	Slow, Overloaded      bool
}

// Progress returns the progress according to the plan of the last step. It does no I/O.
func (m *Mover) Progress() Progress {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.fillProgress(m.progress)
}

// ProgressOf returns the progress according to a new plan for the layout l, so it includes work
// that the Mover has not picked up yet.
func (m *Mover) ProgressOf(l *metapb.Layout) Progress {
	f := m.facts(l)
	due := f.plan(l.GetRebalance().GetRunning()).blockFailing(f.failing)
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.progress
	idle := p.Planned+p.Moving+p.Blocked == 0
	p.setPlan(due)
	starting := l.GetRebalance().GetRunning() && p.started != l.GetRebalance().GetStartedMs()
	newWork := idle && p.Planned+p.Moving+p.Blocked > 0
	p.Planning = starting || newWork
	m.limit = m.currentLimit(l.GetRebalance())
	return m.fillProgress(p)
}

func (p *Progress) setPlan(due *plan) {
	p.plan = due
	p.Planned, p.Moving = len(due.moves), len(due.running)
	p.Blocked, p.Blocks = due.blocked, due.blocks
}

// fillProgress returns p completed with the state of the running jobs, the rates and the estimates.
// The caller must hold m.mu.
func (m *Mover) fillProgress(p Progress) Progress {
	now := m.cfg.Clock.Now()
	p.Paused, p.BytesPerSecond = m.paused, m.rate.at(now)
	p.Auto, p.Load = m.cfg.Spread, m.cfg.Policy.Load
	due := cmp.Or(p.plan, &plan{})
	p.Volumes = m.volumesOf(due)
	p.Notes = m.notesOf(due)
	p.RemainingBytes = due.blockedBytes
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

// moveCost is the fixed cost of a move, expressed in bytes, for Progress.Percent and Progress.ETA.
// A move's log entries and listings take about as long as a copy of this size. Bytes alone would
// give poor estimates while the shards are small or have not been measured yet.
const moveCost = 4 << 20

// Claimed returns the volumes whose free space is needed to restore redundancy. New objects must
// stay off them until those moves are done.
func (m *Mover) Claimed() []uint32 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.claimed
}

// claimLinger is how long claims outlast the moves that can run. The last moves onto a tight disk
// may be blocked only until it next reports its space.
const claimLinger = 5 * time.Second

// claims returns the volumes that will have little free space left after the moves that restore
// redundancy. The margin grows with the incoming data, because the unused ends of segments do too.
// A volume in before, the previous result, stays claimed while it would end up over 90 % full.
// Otherwise a burst of writes could use up the remaining space before the next plan.
func (p *plan) claims(before []uint32) (volumes []uint32) {
	for _, v := range p.volumes {
		staysClaimed := slices.Contains(before, v.row.Number) && v.disk.Headroom() < v.incoming
		tight := v.headroom(nil) < 2*v.disk.Margin()+v.incoming/16 || staysClaimed
		if v.restoring && tight && len(p.running)+len(p.moves) > 0 {
			volumes = append(volumes, v.row.Number)
		}
	}
	return volumes
}

// spareNote returns a warning if the store has a spare disk but too little free space to rebuild
// its fullest volume. It returns "" otherwise, and while a volume with shards is down, leaving, or
// has not reported its disk.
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

// timeFor returns how long it takes to copy bytes at the given rate, rounded up to whole seconds.
func timeFor(bytes int64, perSecond float64) time.Duration {
	return time.Duration(min(math.Ceil(float64(bytes)/perSecond), math.MaxInt32)) * time.Second
}

// volumesOf describes the volumes of a plan. The caller must hold m.mu.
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

// notesOf returns the messages for operators about slow, overloaded and claimed volumes, blocked
// moves and the last step. The caller must hold m.mu.
func (m *Mover) notesOf(p *plan) (notes []string) {
	for _, v := range m.volumesOf(p) {
		if v.Slow {
			notes = append(notes, nameOf(v.Row)+" is slow: reads use other replicas, and writes do not wait for its replica once they have a quorum")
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
	return slices.Concat(notes, heldNotes(&m.goal), m.notes)
}

// recordPlan saves a step's plan for Progress, with the start time of the rebalancing that it
// belongs to, and updates the claimed volumes.
func (m *Mover) recordPlan(due *plan, r *metapb.RebalanceRow) {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := &m.progress
	p.setPlan(due)
	p.started = r.GetStartedMs()
	now, claims := m.cfg.Clock.Elapsed(), due.claims(m.claimed)
	if len(claims) > 0 || due.blocked == 0 || now > m.claimedAt+claimLinger {
		m.claimed, m.claimedAt = claims, now
	}
	if r.GetPaused() {
		m.claimed = nil
	}
	if p.Planned+p.Blocked+p.Moving+len(m.jobs) == 0 {
		p.idleMoved, p.idleMovedBytes = p.Moved, p.movedBytes
	}
}

// countUnderReplicated updates Progress.UnderReplicated.
func (m *Mover) countUnderReplicated(l *metapb.Layout, missing missingByShard) {
	good := map[uint32]bool{}
	for _, v := range l.Volumes {
		good[v.Number] = v.State < meta.VolumeOut && m.cfg.Up(v.Number)
	}
	n := 0
	for _, row := range layout.All(l) {
		degraded := func(v uint32) bool { return !good[v] || missing[row.Shard][v] > 0 }
		if len(row.Members) < int(replicationOf(l, row)) || slices.ContainsFunc(row.Members, degraded) {
			n++
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.progress.UnderReplicated = n
}

// recordCopied counts n bytes that a shard's move has copied. If n is positive, it resets the
// move's count of failures, because a move that copies is not blocked.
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

// rate measures bytes per second over the last rateSlots seconds.
type rate struct {
	slots [rateSlots]int64
	last  int64 // the Unix time of the newest slot
	first int64 // the Unix time of the first byte after an idle period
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
