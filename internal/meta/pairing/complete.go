package pairing

import (
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// A standby is complete up to a position of its primary's log if it has every change up to there.
// A cut returns a promoted standby to such a position. See "Consistent promotion" in
// docs/protocol.md.

// The limits of the commands of a cut.
const (
	CutBucketsMax       = 10_000
	CutKeysMax          = 250
	CutProgressBytesMax = 16 << 10
)

// CompletePoint returns the point up to which a standby is complete, given the row w of its
// primary's worker and the log position now, which were read together at nowMs. The result has no
// position if the standby is not complete, and is nil if w does not tell.
func CompletePoint(p *metapb.StandbyPair, w *metapb.WorkerRow, now *metapb.LogPosition, nowMs int64) *metapb.CompletePoint {
	point := &metapb.CompletePoint{Term: p.State.Term, Obstacle: Obstacle(w)}
	if point.Obstacle != "" {
		return point
	}
	if now == nil || Incomplete(p) {
		return nil
	}
	point.FirstIndex = w.Replication.GetWalk().GetId()
	point.Position, point.TimeMs = &metapb.LogPosition{Timeline: now.Timeline, Index: now.Index}, nowMs
	if object.PositionNumber(w.Position) >= w.Head {
		return point
	}
	// Primaries of earlier releases do not report OldestIndex.
	if w.OldestIndex <= point.FirstIndex {
		return nil
	}
	// OldestMs is from the leader's clock. If that is ahead, the point would claim a later contact
	// with the primary than the other pairs have had.
	point.Position.Index, point.TimeMs = w.OldestIndex-1, min(w.OldestMs-1, nowMs)
	return point
}

// Precedes reports whether the point a is older than b, which may be nil.
func Precedes(a, b *metapb.CompletePoint) bool {
	if a.Term != b.GetTerm() {
		return a.Term < b.GetTerm()
	}
	return a.Position.Timeline == b.GetPosition().GetTimeline() && a.Position.Index < b.GetPosition().GetIndex()
}

// Supersedes reports whether the point a, which has a position, tells more than b. The time also
// counts, because it advances while the primary's log stands still.
func Supersedes(a, b *metapb.CompletePoint) bool {
	isLater := a.Position.Index > b.GetPosition().GetIndex() || a.TimeMs > b.GetTimeMs()
	return !Precedes(a, b) && (isLater || a.Term > b.GetTerm())
}

// CatchesUp reports whether point is the first one since stored that covers all changes of the
// primary's worker w. Such a point is stored at once, so that a cut keeps what minikv replicate
// wait has seen arrive. Either point may be nil.
func CatchesUp(point, stored *metapb.CompletePoint, w *metapb.WorkerRow) bool {
	if point.GetPosition() == nil || object.PositionNumber(w.Position) < w.Head {
		return false
	}
	isUsable := stored.GetPosition() != nil && stored.Term == point.Term && stored.Obstacle == ""
	return !isUsable || stored.Position.Index < object.StampIndex(object.PositionStamp(w.Position))
}

// HighestIndex returns the highest index among positions, or 0 if there are none.
func HighestIndex(positions []*metapb.LogPosition) (index uint64) {
	for _, p := range positions {
		index = max(index, p.Index)
	}
	return index
}

// CutObstacle returns why a bucket with the given point cannot be promoted with a cut, as the rest
// of a sentence about the bucket. It returns "" if it can.
func CutObstacle(p *metapb.StandbyPair, point *metapb.CompletePoint) string {
	inTerm := point != nil && point.Term == p.State.Term
	hasIndex := inTerm && point.Position != nil && point.Position.Index >= point.FirstIndex
	switch {
	case Sends(p.State):
		return "is the primary already"
	case Unbound(p.State):
		return "has never had a primary"
	case p.State.Role == Diverged:
		return "has diverged or was restored from a backup"
	case Incomplete(p):
		return "has not got all existing objects yet"
	case !hasIndex && inTerm && point.Obstacle != "":
		return "has never been complete in this term: " + point.Obstacle
	case !hasIndex:
		return "has no complete index in this term: both sites need a few seconds of contact"
	}
	return ""
}

// AddsVersion reports whether a change at a standby has added a version.
func AddsVersion(c *metapb.ChangeRow) bool {
	switch c.Kind {
	case metapb.ChangeKind_CHANGE_PUT, metapb.ChangeKind_CHANGE_POST, metapb.ChangeKind_CHANGE_COMPLETE,
		metapb.ChangeKind_CHANGE_DELETE_MARKER:
		return true
	}
	return false
}

// RemovesVersion reports whether a change at a standby stands for the removal of a version.
func RemovesVersion(c *metapb.ChangeRow) bool {
	return c.Kind == metapb.ChangeKind_CHANGE_DELETE_VERSION || c.Kind == metapb.ChangeKind_CHANGE_NEVER_ARRIVED
}
