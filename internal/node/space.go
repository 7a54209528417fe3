package node

import (
	"context"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"minikv/gateway/objects"
	"minikv/internal/object"
	"minikv/internal/storage/space"
	"minikv/internal/throttle"
	"minikv/proto/coordpb"
	"minikv/volume/store"
)

// surroundings connects a volume of this node to what the leader knows about space.
type surroundings struct {
	b      *backend
	number *atomic.Uint32
}

var _ store.Surroundings = surroundings{}

func (s surroundings) Freeing() int64 { return int64(s.b.outlook().GetFreeingBytes()) }

func (s surroundings) RoomElsewhere() bool {
	return slices.Contains(s.b.hints.outlook.Load().GetUneven(), s.number.Load())
}

func (s surroundings) MissingBallast() int64 {
	if c := s.b.openedCoord.Load(); c != nil {
		return c.MissingBallast()
	}
	return 0
}

func (s surroundings) Reserve(total int64) int64 {
	if c := s.b.openedCoord.Load(); c != nil {
		return int64(c.Reserve(uint64(total)))
	}
	return 0
}

// gatewaySpace does the same for the gateway of this node.
type gatewaySpace struct{ b *backend }

var _ objects.Space = gatewaySpace{}

// Lacking asks the leader repeatedly, because space that has just been freed may not be reported
// yet.
func (s gatewaySpace) Lacking(ctx context.Context, size int64) int64 {
	const poll = 250 * time.Millisecond
	deadline := time.Now().Add(space.NoticeTime)
	outlook := s.b.hints.outlook.Load()
	if s.b.oneDisk() {
		outlook = s.b.coord.OutlookIfLow()
	}
	for outlook != nil && outlook.LargestObject != nil && size > *outlook.LargestObject {
		if time.Now().After(deadline) || throttle.Sleep(ctx, poll) != nil {
			return size - *outlook.LargestObject
		}
		outlook = s.b.outlook()
	}
	return 0
}

// MetadataRoom takes this node's coordinator as an example of all.
func (s gatewaySpace) MetadataRoom() int64 {
	if c := s.b.openedCoord.Load(); c != nil {
		return c.Room()
	}
	return math.MaxInt64
}

// outlook returns what the leader will do about volumes that lack space. It may wait briefly for
// the leader.
func (b *backend) outlook() *coordpb.SpaceOutlook {
	if c := b.openedCoord.Load(); c != nil && b.oneDisk() {
		return c.Outlook()
	}
	b.member.Refresh()
	return b.hints.outlook.Load()
}

// full reports whether new stripes should avoid a volume for lack of space. A volume for which
// space is being freed decides itself whether they wait.
func (b *backend) full(volume uint32) bool {
	if !b.outOfSpace(volume) {
		return false
	}
	if slices.Contains(b.hints.outlook.Load().GetUneven(), volume) {
		return true
	}
	freeing := b.outlook().GetFreeingBytes() > 0
	return !freeing && b.outOfSpace(volume)
}

// allowsHoles reports whether the store's format level is known to allow holes in segments.
func (b *backend) allowsHoles() bool { return b.Known().GetCluster().GetLevel() >= object.LevelFloor }

// roomOf returns a volume's room for the leader.
func roomOf(st store.Stats) *coordpb.VolumeRoom {
	return &coordpb.VolumeRoom{
		Bytes: st.Room, WaitingBytes: st.Waiting, ReclaimingBytes: st.Reclaiming,
		UnusedBytes: st.SegmentBytes - st.Bytes, FreeableBytes: st.Freeable, LackingBytes: st.Lacking, Prepares: uint64(st.Prepares),
		NotFreeing: st.FreeingOverdue, Quota: st.Quota,
	}
}
