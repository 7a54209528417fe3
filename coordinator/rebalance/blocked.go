package rebalance

import (
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/internal/storage/layout"
)

// Cause is the reason why a shard move cannot start or cannot finish.
type Cause struct {
	Kind   string // one of the Cause constants
	Detail string // an explanation for operators, with the remedy
}

// The values of Cause.Kind. They appear in the admin API, so their meaning must not change.
const (
	CauseDown        = "volume-down"
	CauseUnconfirmed = "loss-unconfirmed"
	CauseNoSource    = "no-source"
	CauseNoTarget    = "no-target"
	CauseFull        = "full"
	CauseZone        = "failure-domain"
	CauseOld         = "old-version"
	CauseRepair      = "repair"
	CauseMeasuring   = "measuring"
	CauseError       = "error"
)

// Messages for moves that wait for repair. A lost blob blocks the moves of its shard until nothing
// refers to the blob. The advice mentions the purge, because the store reports itself as healthy if
// only soft-deleted objects refer to such a blob.
const (
	repairFirst = "replicas must be repaired first"
	lossAdvice  = ". If this lasts, minikv verify names the objects that cannot be repaired: delete them, " +
		"abort the open uploads, and purge the soft-deleted ones with minikv undo purge BUCKET/KEY --exact --yes. " +
		"The parts of an aborted upload count until queue.delay has passed twice"
)

// The causes that the planner finds.
var (
	causeDown        = Cause{CauseDown, "a volume is down"}
	causeUnconfirmed = Cause{CauseUnconfirmed, "volumes that are down may have writes that the other replicas lack: bring them back, " +
		"or declare them lost with minikv disk add --replace or minikv node remove --force"}
	causeNoSource = Cause{CauseNoSource, "no replica is reachable, or too few pieces are: bring back the volumes that are down"}
	causeFew      = Cause{CauseNoTarget, "too few volumes accept shards: add a disk or a node"}
	causeSpare    = Cause{CauseNoTarget, "an erasure-coded pool has no spare disk: add a disk or a node"}
	causeFull     = Cause{CauseFull, "they would fill a disk above 90 %: add a disk or a node, or free disk space"}
	causeNoSpace  = Cause{CauseFull, "the data does not fit on the disks that can take it: add a disk or a node, or free disk space"}
	causeOld      = Cause{CauseOld, "the other volumes run an older version, which cannot hold pieces: upgrade them"}
	causeZone     = Cause{CauseZone, "a zone or node would hold more pieces of a blob than may be lost: add a disk to the zone or node that lost one, " +
		"or rebuild anyway with minikv node remove --force"}
	causeMissing    = Cause{CauseRepair, repairFirst + lossAdvice}
	causeIncomplete = Cause{CauseRepair, "every reachable replica lacks blobs: if repair cannot find them, bring back the volumes that are down, " +
		"or declare them lost with minikv disk add --replace or minikv node remove --force"}
	causeMeasuring = Cause{CauseMeasuring, "the leader is still measuring the disks and shards"}
)

// Block counts the moves that are blocked by one kind of cause. Its Detail describes the first of
// these moves.
type Block struct {
	Cause
	Moves    int
	Rebuilds int // how many of the blocked moves would restore redundancy
}

func (b Block) String() string {
	return fmt.Sprintf("%d shard moves are blocked: %s", b.Moves, b.Detail)
}

func (p *plan) block(bytes int64, rebuild bool, cause Cause) {
	p.blocked++
	p.blockedBytes += bytes
	i := slices.IndexFunc(p.blocks, func(b Block) bool { return b.Kind == cause.Kind })
	if i < 0 {
		i, p.blocks = len(p.blocks), append(p.blocks, Block{Cause: cause})
	}
	p.blocks[i].Moves++
	if rebuild {
		p.blocks[i].Rebuilds++
	}
}

// listingBlocked reports whether the reachable members of a shard or group cannot list all the
// blobs that a move must copy (B2, B8), and returns the cause. For an erasure-coded group, from is
// the member that leaves.
func (p *planner) listingBlocked(shard uint32, from *volume) (Cause, bool) {
	members := p.members[shard]
	if layout.IsSlot(shard) {
		// The list comes from the slot's own member if that lacks nothing, or else from k siblings.
		// Waiting helps only if a volume that is down may return.
		siblings, awaited := 0, false
		for _, v := range members {
			if v.down {
				awaited = awaited || v.row.State != meta.VolumeRemoved
			} else if v != from {
				siblings++
			}
		}
		complete := !from.down && p.missing[shard+uint32(slices.Index(members, from))][from.row.Number] == 0
		return causeNoSource, awaited && !complete && siblings < codeOf(shard).Data()
	}
	sources := 0
	complete := false // a source lacks no blobs
	awaited := false  // a member is down, but may return
	for _, v := range members {
		if v.down {
			awaited = awaited || !meta.DeclaredLost(v.row)
		} else {
			sources++
			complete = complete || p.missing[shard][v.row.Number] == 0
		}
	}
	switch {
	case sources == 0:
		return causeNoSource, true
	case sources < listsNeeded(len(members)):
		return causeUnconfirmed, awaited
	}
	return causeIncomplete, awaited && !complete
}

// listsNeeded returns how many members of a shard must list their blobs, so that every write quorum
// includes at least one of them.
func listsNeeded(members int) int { return members - meta.Quorum(members) + 1 }

// moveBlocked reports whether a move of the shard is known to be unable to finish, and returns the
// cause.
func (p *planner) moveBlocked(shard uint32, leaving []*volume) (Cause, bool) {
	var from *volume
	if len(leaving) > 0 {
		from = leaving[0]
	}
	replacesLost := from != nil && from.lost()
	if cause, yes := p.listingBlocked(shard, from); yes || layout.IsSlot(shard) || replacesLost {
		return cause, yes
	}
	// The flip would wait for the repair of a member that stays, lacks blobs and is down.
	return causeDown, slices.ContainsFunc(p.members[shard], func(v *volume) bool {
		return v.down && !slices.Contains(leaving, v) && p.missing[shard][v.row.Number] > 0
	})
}

// A move is blocked after it has failed stallFailures times in a row without progress. It then no
// longer counts toward Config.MovesMax, except while it is retried. That happens every
// retryBlocked, and retries use at most half of MovesMax. After cancelAfter the move is canceled,
// so that writes no longer depend on its target and the planner can choose another move. The new
// move starts after retryCanceled, or when the state of the volumes changes.
const (
	stallFailures = 3
	retryBlocked  = 5 * time.Second
	cancelAfter   = time.Minute
	retryCanceled = 2 * time.Minute
	logBlockAfter = 5 * time.Second // shorter blocks are normal during a rebalancing, and are not logged
)

// failedMove records a move that failed or was interrupted, so that it can be retried and resumed.
type failedMove struct {
	epoch   uint64 // the shard's epoch during the move
	retryAt time.Time
	at      position

	leaving  []uint32  // the members that the move replaces
	failures int       // consecutive failures without progress
	since    time.Time // when the consecutive failures began in this shard epoch
	cause    Cause     // the cause of the last failure
}

func (f failedMove) blocked() bool { return f.failures >= stallFailures }

// matches reports whether f records the failures of m, rather than those of another move of the
// same shard.
func (f failedMove) matches(m Move) bool { return !m.deferred && slices.Equal(f.leaving, m.Leaving) }

// withFailure returns f updated with the failure of job j. If the job made progress, the count of
// failures starts again.
func (f failedMove) withFailure(j *job, err error, now time.Time) failedMove {
	resumed := f.epoch == j.row.Epoch
	advanced := j.at.bytes > f.at.bytes || (j.at.finished && !f.at.finished)
	if resumed && advanced {
		f.failures = 0
	}
	if f.failures == 0 || !resumed {
		f.since = now
	}
	f.epoch, f.at = j.row.Epoch, j.at
	f.retryAt = now.Add(retryAfter)
	f.cause = causeOfError(j, err)
	f.leaving = j.leaving()
	f.failures++
	if f.blocked() {
		f.retryAt = now.Add(retryBlocked)
	}
	return f
}

func causeOfError(j *job, err error) Cause {
	switch {
	case errs.Is(err, errs.StorageFull):
		return causeNoSpace
	case j.phase == phaseEnding && errs.Is(err, errs.Unavailable):
		return Cause{CauseRepair, fmt.Sprintf("%s (%s)%s", repairFirst, errs.Message(err), lossAdvice)}
	}
	return Cause{CauseError, fmt.Sprintf("they fail repeatedly, for example that of shard %s: %s", layout.Name(j.row.Shard), errs.Message(err))}
}

// blockFailing counts the moves that keep failing as blocked, together with the later moves of
// their shards and groups, and removes them from p.running and p.moves. It puts the failing moves
// into p.retries, and returns p.
func (p *plan) blockFailing(failing map[uint32]failedMove) *plan {
	held := map[uint32]Cause{}
	blocked := func(m Move) bool {
		group := layout.GroupOf(m.Shard)
		if failed, fails := failing[m.Shard]; fails && failed.matches(m) {
			held[group], p.retries = failed.cause, append(p.retries, m)
		}
		cause, yes := held[group]
		if yes {
			p.block(m.Bytes, m.restores, cause)
		}
		return yes
	}
	p.running = slices.DeleteFunc(p.running, blocked)
	p.moves = slices.DeleteFunc(p.moves, blocked)
	return p
}

// dueRetries returns the blocked moves to retry now, longest waiting first, and the number of
// retries that are already running. It forgets the failures of moves that are no longer needed.
func (m *Mover) dueRetries(f *facts, p *plan) (due []Move, running int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now, volumes := m.cfg.Clock.Now(), f.volumeStates()
	changed := volumes != m.volumeStates
	m.volumeStates = volumes
	all := slices.Concat(p.running, p.moves, p.retries)
	for shard, failed := range m.failed {
		if !slices.ContainsFunc(all, func(x Move) bool { return x.Shard == shard && failed.matches(x) }) {
			delete(m.failed, shard)
		} else if changed && failed.blocked() {
			failed.retryAt = now
			m.failed[shard] = failed
		}
	}
	for _, move := range p.retries {
		if m.jobs[move.Shard] != nil {
			running++
		} else if !now.Before(m.failed[move.Shard].retryAt) {
			due = append(due, move)
		}
	}
	slices.SortStableFunc(due, func(a, b Move) int { return m.failed[a.Shard].retryAt.Compare(m.failed[b.Shard].retryAt) })
	return due, running
}

// volumeStates returns a string that changes whenever the volumes change in a way that may unblock
// a move.
func (f *facts) volumeStates() string {
	s := []byte(topologyOf(f.layout))
	for _, row := range f.layout.Volumes {
		c := f.volumes[row.Number]
		s = fmt.Appendln(s, row.Silent, c.down, c.disk.Full)
	}
	return string(s)
}

// loggedBlock records since when a kind of cause has blocked moves, and whether that was logged.
type loggedBlock struct {
	since  time.Duration
	logged bool
}

// logBlocks logs each kind of cause once when it has blocked moves for logBlockAfter, and again
// when it no longer blocks any.
func (m *Mover) logBlocks(blocks []Block) {
	now, present := m.cfg.Clock.Elapsed(), map[string]loggedBlock{}
	for _, b := range blocks {
		l, known := m.logged[b.Kind]
		if !known {
			l.since = now
		}
		if !l.logged && now-l.since >= logBlockAfter && b.Kind != CauseMeasuring {
			m.cfg.Log.Warn("shard moves are blocked", zap.Int("moves", b.Moves), zap.Int("rebuilds", b.Rebuilds), zap.String("cause", b.Detail))
			l.logged = true
		}
		present[b.Kind] = l
	}
	for kind, l := range m.logged {
		if _, lasts := present[kind]; l.logged && !lasts {
			m.cfg.Log.Info("a cause no longer blocks shard moves", zap.String("cause", kind))
		}
	}
	m.logged = present
}
