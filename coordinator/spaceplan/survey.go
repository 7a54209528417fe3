package spaceplan

import (
	"math"
	"slices"

	"minikv/coordinator/meta"
	"minikv/internal/storage/layout"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// Volume is the space of one volume, in bytes; see coordpb.VolumeRoom.
type Volume struct {
	number                    uint32
	size                      int64 // of its disk
	writable                  int64 // before it refuses writes
	room, waiting, reclaiming int64
	freeable, unused          int64
	prepares                  uint64
	notFreeing                bool
}

// NewVolume describes a volume on a disk of the given size, from its report r.
func NewVolume(number uint32, size, writable int64, r *coordpb.VolumeRoom) Volume {
	if r == nil { // a volume of an older release makes no write wait
		r = &coordpb.VolumeRoom{Bytes: writable, UnusedBytes: size}
	}
	return Volume{
		number: number, size: size, writable: writable,
		room: r.Bytes, waiting: r.WaitingBytes, reclaiming: r.ReclaimingBytes,
		freeable: r.FreeableBytes, unused: r.UnusedBytes, prepares: r.Prepares, notFreeing: r.NotFreeing,
	}
}

// scale returns how many bytes of objects the store must delete to free one byte on v.
func (v Volume) scale(store meta.Space) float64 {
	if v.size == 0 {
		return 1
	}
	return max(1, float64(store.Volumes)/float64(v.size))
}

// Survey is the space of all volumes at one moment.
type Survey struct {
	store    int64 // the room of the store as a whole
	volumes  []Volume
	uneven   []uint32
	tightest Volume // the volume with the least room that is not uneven, and frees space
	// stuck is true if a volume that is not uneven is low on space, and deletes free none there.
	stuck    bool
	prepares uint64 // changes when any volume stores a blob
	// capacity is the most bytes of objects that the volumes can take if they free all their garbage.
	capacity  int64
	skippable []uint32
}

// NewSurvey returns the Survey of the volumes that take writes. store is the room of the store.
func NewSurvey(l *metapb.Layout, store int64, volumes []Volume) *Survey {
	s := &Survey{store: store, volumes: volumes, tightest: Volume{room: Unlimited}, capacity: capacityOf(l, volumes)}
	// The room of the store is unlimited while too many volumes have not reported.
	usual := int64(math.MinInt64)
	for _, v := range volumes {
		usual = max(usual, min(v.writable, store))
	}
	for _, v := range volumes {
		s.prepares += v.prepares
		switch {
		case v.writable < usual-v.size/unevenShare:
			s.uneven = append(s.uneven, v.number)
		case v.notFreeing:
			s.stuck = s.stuck || v.room < garbageRoom(v.size)
		case v.room < s.tightest.room:
			s.tightest = v
		}
	}
	s.skippable = s.skippableIn(l)
	return s
}

// WritesWait reports whether writes wait for room on the tightest volume. s may be nil.
func (s *Survey) WritesWait() bool { return s != nil && s.tightest.waiting > 0 }

// dropsInVain reports whether only volumes on which deletes free no space lack room. s may be nil.
func (s *Survey) dropsInVain() bool { return s != nil && s.stuck && s.tightest.room >= 0 }

// Skippable returns the numbers of the volumes that writes do not wait for.
func (s *Survey) Skippable() []uint32 { return s.skippable }

// Garbage returns what the tightest volume can free.
func (s *Survey) Garbage() int64 { return s.tightest.freeable }

// skippableIn returns the uneven volumes, or none if the others are too few for a write quorum.
// Just after a node has failed, an older heartbeat can make one of two equal disks look uneven.
func (s *Survey) skippableIn(l *metapb.Layout) []uint32 {
	others := len(s.volumes) - len(s.uneven)
	hasQuorum := func(shard *metapb.ShardRow) bool { return others > len(shard.Members)/2 }
	if !slices.ContainsFunc(l.GetShards(), hasQuorum) {
		return nil
	}
	return s.uneven
}

// anyBelow reports whether a volume has less than the given multiple of its garbageRoom.
func (s *Survey) anyBelow(multiple int64) bool {
	return slices.ContainsFunc(s.volumes, func(v Volume) bool { return v.room < multiple*garbageRoom(v.size) })
}

// capacityOf returns Survey.capacity. It is unlimited unless all volumes have reported.
func capacityOf(l *metapb.Layout, volumes []Volume) int64 {
	for _, row := range l.Volumes {
		reported := slices.ContainsFunc(volumes, func(v Volume) bool { return v.number == row.Number || v.number == 0 })
		if row.State < meta.VolumeOut && !reported {
			return Unlimited
		}
	}
	overhead := math.Inf(1)
	for _, s := range l.Shards {
		overhead = min(overhead, float64(len(s.Members)/2+1)) // a write needs only a quorum
	}
	for _, p := range layout.Coded(l) {
		overhead = min(overhead, layout.Overhead(p))
	}
	var raw float64
	for _, v := range volumes {
		raw += float64(max(0, v.writable+v.unused))
	}
	return int64(min(raw/overhead, Unlimited))
}
