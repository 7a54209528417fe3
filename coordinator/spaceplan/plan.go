package spaceplan

import (
	"cmp"
	"time"

	"minikv/coordinator/meta"
)

// A store that runs out of space gives up the least valuable data first:
//
//  1. While clients write and a volume has less than garbageRoom, the deletion queue loses its
//     delay (Planner.Begin). So it does while any disk is full.
//  2. Below historyRoom, counting what is already being freed, a backup loses its hold on all
//     deleted data (Planner.ForWrites). It then holds only what it has yet to copy.
//  3. The oldest history is dropped in proportion to the writes, at the cost of those who write
//     (Planner.ForWrites).
//  4. Once writes wait, a backup also loses the data that it has yet to copy, before more history
//     goes (Planner.ForWrites).
//  5. While writes wait on a full disk, the oldest history of all buckets is dropped, in steps that
//     double. Without a write, only what crowds out a compaction goes (Planner.ForFullDisk).
//
// Steps 2 to 5 are not taken for a volume which reports that deletes free no space, as under a
// snapshot of its file system, nor for the metadata, which is likely to be on that file system.
//
// Whatever the room, writes push out the history above the soft delete limit (Planner.ForLimit).
// Live objects, noncurrent versions and the objects of snapshots are never given up.

// Action is what the leader does next. The zero value is to do nothing.
type Action struct {
	Kind   Kind
	Reason Reason
	// Amount is the most history that is dropped.
	Amount meta.Space
	// Debts says how much history each writer loses, for DropForWriters.
	Debts meta.Writes
}

// Kind says what an Action does.
type Kind int

const (
	Nothing Kind = iota
	// YieldBackupHold makes the collector delete what it has kept for a backup.
	YieldBackupHold
	// DropForWriters takes each writer's debt from the history of its bucket, then from those of its
	// account, and then from all.
	DropForWriters
	// DropOldest drops the oldest history, whatever its bucket.
	DropOldest
)

// Reason says why data is given up, in the words of the log.
type Reason string

const (
	VolumesAreLow   Reason = "writes are about to fill the volumes"
	MetadataIsLow   Reason = "inline objects are about to fill the coordinator's disk"
	WritesWait      Reason = "writes wait for space"
	VolumesAreFull  Reason = "the volumes are full"
	MetadataIsFull  Reason = "the coordinator's disk is full"
	HistoryTooLarge Reason = "the history is above the soft delete limit"
)

// Planner has what the rules remember during one term of a leader. Each step calls Begin, and then
// ForWrites, ForFullDisk and ForLimit in that order. The leader carries out each Action and
// observes the store again before the next call.
type Planner struct {
	status Status
	load   writeLoad
	busy   bool        // clients have written recently
	writes meta.Writes // those of this step for which no history has been dropped
	unpaid meta.Writes // those of earlier steps that ForLimit has not handled

	fullAt   time.Duration // earliest time of the next trim for a full disk
	fullRoom int64         // the room of the store at the last check of the full disk
	// fullPercent is the percentage of the capacity that the last trim for a full disk has dropped.
	// It is 0 while the disk is not full.
	fullPercent uint64
}

// NewPlanner returns the Planner for a new term. last is the Status at the end of the previous one.
func NewPlanner(last Status) *Planner {
	last.Untrimmable = 0
	return &Planner{status: last, unpaid: meta.Writes{}}
}

// Status returns the Planner's conclusions, which belong in the next Observation.
func (p *Planner) Status() Status { return p.status }

// Begin starts a step, with a new survey and with what clients have written since the last one.
func (p *Planner) Begin(o Observation, rooms *Survey, writes meta.Writes) {
	p.load.update(o.Now, rooms, writes)
	p.busy, p.writes = o.Now < p.load.busyUntil, writes
	p.status.Rooms = rooms
	p.status.Hurry = p.busy && rooms.anyBelow(hurryFactor)
	if p.freesAhead(o.Paused) && rooms.anyBelow(1) {
		p.status.SkipDelayUntil = o.Now + skipDelayFor
	}
}

// freesAhead reports whether data may be given up for writes that are not refused yet.
func (p *Planner) freesAhead(paused bool) bool {
	return p.busy && (!paused || p.status.Rooms.WritesWait())
}

// ForWrites frees space ahead of the clients that write, so that they rarely have to wait.
func (p *Planner) ForWrites(o Observation) Action {
	if !p.freesAhead(o.Paused) {
		return Action{}
	}
	lacking := meta.Space{Volumes: p.lackingOnVolumes(o), Metadata: p.lackingForMetadata(o)}
	if lacking == (meta.Space{}) {
		return Action{}
	}
	reason := reasonToFreeAhead(o, lacking)
	if o.Backup.Holding && (!o.Backup.Narrow || o.Rooms.WritesWait()) {
		return Action{Kind: YieldBackupHold, Reason: reason}
	}
	history := o.History()
	if history == (meta.Space{}) {
		return Action{}
	}
	v := o.Rooms.tightest
	forWaiting := meta.Space{Volumes: uint64(float64(v.owedForWaiting()) * v.scale(o.Size))}
	// If only inline objects are left, their rows go, one compaction at a time.
	onlyRows := history.Volumes <= o.Untrimmable
	if onlyRows && o.sharesTightDisk() {
		if o.shrinkingBytes() > 0 {
			return Action{}
		}
		forWaiting.Metadata = min(forWaiting.Volumes, lacking.Volumes)
		lacking.Metadata = max(lacking.Metadata, forWaiting.Metadata)
	}
	return Action{Kind: DropForWriters, Reason: reason, Amount: lacking, Debts: p.chargeWriters(forWaiting, lacking)}
}

// owedForWaiting returns the bytes that one step frees on v for the writes that wait there.
func (v Volume) owedForWaiting() int64 {
	if v.waiting == 0 {
		return 0
	}
	return max(v.waiting, waitingBytesMin)
}

func reasonToFreeAhead(o Observation, lacking meta.Space) Reason {
	switch {
	case o.Rooms.WritesWait():
		return WritesWait
	case lacking.Volumes > 0:
		return VolumesAreLow
	}
	return MetadataIsLow
}

// lackingOnVolumes returns how many more bytes of objects must be deleted to give the tightest
// volume its historyRoom.
func (p *Planner) lackingOnVolumes(o Observation) uint64 {
	v := o.Rooms.tightest
	scale := v.scale(o.Size)
	lacking := historyRoom(v.size, p.load.rate/scale) - v.room - v.reclaiming
	if lacking <= 0 {
		return 0
	}
	return uint64(max(0, float64(lacking)*scale-float64(o.PendingDeletes())))
}

// lackingForMetadata returns how much the coordinator's disk lacks of its historyRoom, if that is
// where the writes go.
func (p *Planner) lackingForMetadata(o Observation) uint64 {
	written, v := total(p.writes), o.Rooms.tightest
	mostlyInline := written.Metadata > written.Volumes
	// If only the leader's disk fills up, another coordinator takes over.
	othersHaveRoom := o.Clustered && v.room >= garbageRoom(v.size)
	if !mostlyInline || othersHaveRoom || o.Rooms.dropsInVain() {
		return 0
	}
	return uint64(max(0, historyRoom(int64(o.Size.Metadata), 0)-o.Disk().Room))
}

// chargeWriters returns the debts for the writes of this step and for those that wait. Volumes do
// not know whose writes wait, so the largest recent writer pays for them.
func (p *Planner) chargeWriters(forWaiting, lacking meta.Space) meta.Writes {
	debts := meta.Writes{p.load.largest: forWaiting}
	for by, s := range p.writes {
		debts.Add(by, meta.Space{Volumes: catchUpFactor * s.Volumes, Metadata: catchUpFactor * s.Metadata})
		if lacking.Volumes > 0 { // ForLimit must not drop history for them again
			p.writes[by] = meta.Space{Metadata: s.Metadata}
		}
	}
	return debts
}

// ForFullDisk drops history, even below the soft delete limit, while writes wait on a full disk
// and there is no garbage to free instead.
func (p *Planner) ForFullDisk(o Observation) Action {
	if o.Rooms.dropsInVain() {
		p.fullPercent = 0
		return Action{}
	}
	crowding := o.crowdingHistory()
	if crowding == 0 && o.garbageIsEnough() {
		return Action{}
	}
	volumesFull := o.Rooms.store < 0
	metadataFull := o.AllVotersFull() || (volumesFull && o.sharesTightDisk())
	if !volumesFull && !metadataFull {
		p.fullPercent = 0
		return Action{}
	}
	a := Action{Kind: DropOldest, Reason: VolumesAreFull}
	writeWaits := o.Rooms.WritesWait() || o.CommandWaits
	if !writeWaits && !p.busy {
		p.fullPercent = 0
	}
	if writeWaits && p.doublesShare(o) {
		a.Amount = shareOfHistory(o, p.fullPercent, metadataFull)
	}
	if metadataFull {
		a.Reason = MetadataIsFull
		a.Amount.Metadata = max(a.Amount.Metadata, crowding)
	}
	if a.Amount == (meta.Space{}) {
		return Action{}
	}
	return a
}

// garbageIsEnough reports whether the store refuses writes only until its garbage is freed.
func (o Observation) garbageIsEnough() bool {
	v := o.Rooms.tightest
	if o.Rooms.store >= 0 || v.room >= 0 {
		return false
	}
	garbage := float64(v.reclaiming) + float64(o.PendingDeletes())/v.scale(o.Size)
	return garbage >= float64(-v.room)
}

// doublesShare reports whether more history goes for a full disk, and then raises fullPercent. That
// starts at 1, and doubles each time the dropped data has been freed without making enough room.
func (p *Planner) doublesShare(o Observation) bool {
	if o.Now < p.fullAt {
		return false
	}
	roomGrows := o.Rooms.store > p.fullRoom+int64(o.Size.Volumes/freedShare)
	p.fullAt, p.fullRoom = o.Now+fullWait, o.Rooms.store
	stillFreeing := p.fullPercent > 0 && (o.Backlog || roomGrows)
	if stillFreeing {
		return false
	}
	p.fullPercent = min(max(1, 2*p.fullPercent), 100)
	return true
}

// shareOfHistory returns the history that makes up a percentage of the capacity.
func shareOfHistory(o Observation, percent uint64, metadataFull bool) meta.Space {
	history := o.History()
	drop := meta.Space{Volumes: min(history.Volumes, o.Size.Volumes/100*percent)}
	if !metadataFull {
		return drop
	}
	// Drop the same fraction of the history's metadata as of its total size, because a hundredth of
	// the disk in rows could be the whole history.
	share := float64(o.Size.Metadata/100*percent) / float64(max(1, history.Volumes+history.Metadata))
	drop.Metadata = history.Metadata
	if share < 1 && percent < 100 {
		drop.Metadata = uint64(share * float64(history.Metadata))
	}
	return drop
}

// ForLimit drops as much history as was written, but no more than the amount by which it exceeds
// the soft delete limit. Deletes need no new space, so they cause no trimming. limit is 0 for the
// default. Unless the totals are ready, the writes are left for a later step.
func (p *Planner) ForLimit(o Observation, limit uint64, ready bool) Action {
	if o.Paused {
		return Action{}
	}
	for by, s := range p.writes {
		p.unpaid.Add(by, s)
	}
	if !ready {
		return Action{}
	}
	debts := p.unpaid
	p.unpaid = meta.Writes{}
	allowed := meta.Space{Volumes: cmp.Or(limit, o.Size.Volumes/historyShare), Metadata: o.Size.Metadata / historyShare}
	return Action{Kind: DropForWriters, Reason: HistoryTooLarge, Amount: o.History().Minus(allowed), Debts: debts}
}

// NoHistory takes the place of ForFullDisk and ForLimit in a step that finds no history.
func (p *Planner) NoHistory() {
	p.fullPercent = 0
	clear(p.unpaid)
}

// Wanted returns how much history the Action drops if there is enough.
func (a Action) Wanted() meta.Space {
	if a.Kind == DropForWriters {
		return total(a.Debts).Min(a.Amount)
	}
	return a.Amount
}

// Trimmed records what an Action of ForWrites or ForFullDisk has freed, and how much history is
// left. Writes do not wait for a history that cannot be dropped.
func (p *Planner) Trimmed(a Action, freed, left meta.Space) {
	switch wanted := a.Wanted(); {
	case freed != meta.Space{}:
		p.status.Untrimmable = 0
	case wanted.Metadata > 0:
		p.status.Untrimmable = left.Volumes + left.Metadata
	case wanted.Volumes > 0:
		p.status.Untrimmable = left.Volumes
	}
}
