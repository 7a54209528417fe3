package spaceplan

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/coordinator/meta"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// These tests cover the states that the scripts in coordinator/testdata/space cannot set up.

const (
	mib      = 1 << 20
	testDisk = 1000 * mib
)

var writer = meta.Writer{BucketID: "bucket", Owner: "owner"}

// testStore is a single process with 200 MiB of history, and with room on the coordinator's disk.
type testStore struct {
	*Planner
	Observation
	history    meta.Space
	disk       Disk
	votersFull bool
}

func newTestStore() *testStore {
	s := &testStore{
		Planner: NewPlanner(Status{}),
		history: meta.Space{Volumes: 200 * mib, Metadata: mib},
		disk:    Disk{Free: testDisk, Room: testDisk},
	}
	s.Observation = Observation{
		Size:           meta.Space{Volumes: testDisk, Metadata: testDisk},
		Disk:           func() Disk { return s.disk },
		Database:       func() Database { return Database{OversizedSnapshots: func() int64 { return 0 }} },
		History:        func() meta.Space { return s.history },
		PendingDeletes: func() uint64 { return 0 },
		AllVotersFull:  func() bool { return s.votersFull },
	}
	return s
}

// begin starts a step in which the volume has the given room, and returns what the leader observes.
func (s *testStore) begin(room *coordpb.VolumeRoom, written meta.Space) Observation {
	l := &metapb.Layout{Shards: []*metapb.ShardRow{{Members: []uint32{1}}}}
	writes := meta.Writes{}
	if written != (meta.Space{}) {
		writes[writer] = written
	}
	s.Now += time.Minute
	s.Begin(s.Observation, NewSurvey(l, room.Bytes, []Volume{NewVolume(0, testDisk, room.Bytes, room)}), writes)
	return s.observe()
}

func (s *testStore) observe() Observation {
	o := s.Observation
	o.Status = s.Planner.Status()
	return o
}

func TestActionsNameTheirReasons(t *testing.T) {
	blobs, inline := meta.Space{Volumes: mib}, meta.Space{Metadata: mib}
	roomy, low := &coordpb.VolumeRoom{Bytes: testDisk}, &coordpb.VolumeRoom{Bytes: mib}
	full := &coordpb.VolumeRoom{Bytes: -mib, WaitingBytes: mib}

	s := newTestStore()
	require.Equal(t, VolumesAreLow, s.ForWrites(s.begin(low, blobs)).Reason)
	require.Equal(t, WritesWait, s.ForWrites(s.begin(full, blobs)).Reason)
	require.Equal(t, VolumesAreFull, s.ForFullDisk(s.begin(full, blobs)).Reason)
	require.Equal(t, HistoryTooLarge, s.ForLimit(s.begin(roomy, blobs), 0, true).Reason)
	s.disk.Room = mib
	require.Equal(t, MetadataIsLow, s.ForWrites(s.begin(roomy, inline)).Reason)

	s = newTestStore()
	s.votersFull, s.CommandWaits = true, true
	require.Equal(t, MetadataIsFull, s.ForFullDisk(s.begin(roomy, inline)).Reason)
}

func TestFullDiskCostsNoHistoryWhileNoWriteWaits(t *testing.T) {
	s, full := newTestStore(), &coordpb.VolumeRoom{Bytes: -mib}
	s.votersFull = true
	for range 10 {
		o := s.begin(full, meta.Space{})
		require.Zero(t, s.ForWrites(o))
		require.Zero(t, s.ForFullDisk(o))
	}
	s.CommandWaits = true
	require.EqualValues(t, testDisk/100, s.ForFullDisk(s.begin(full, meta.Space{})).Wanted().Volumes, "it starts with the smallest share")
}

func TestPausedStoreGivesUpDataOnlyForWritesThatWaitOrFail(t *testing.T) {
	s := newTestStore()
	s.Paused = true
	o := s.begin(&coordpb.VolumeRoom{Bytes: mib}, meta.Space{Volumes: mib})
	require.Zero(t, o.SkipDelayUntil)
	require.Zero(t, s.ForWrites(o))
	require.Zero(t, s.ForFullDisk(o))
	require.Zero(t, s.ForLimit(o, 0, true))

	o = s.begin(&coordpb.VolumeRoom{Bytes: -mib, WaitingBytes: mib}, meta.Space{})
	require.Greater(t, o.SkipDelayUntil, o.Now)
	require.Equal(t, meta.Space{Volumes: mib}, s.ForWrites(o).Wanted())
	require.Equal(t, meta.Space{Volumes: testDisk / 100}, s.ForFullDisk(o).Wanted())
}

func TestWritesCountForTheLimitOnceTheTotalsAreReady(t *testing.T) {
	s, roomy := newTestStore(), &coordpb.VolumeRoom{Bytes: testDisk}
	written := meta.Space{Volumes: mib}
	require.Zero(t, s.ForLimit(s.begin(roomy, written), 0, false))
	require.Equal(t, written.Plus(written), s.ForLimit(s.begin(roomy, written), 0, true).Wanted())

	require.Zero(t, s.ForLimit(s.begin(roomy, written), 0, false))
	s.NoHistory()
	require.Zero(t, s.ForLimit(s.begin(roomy, meta.Space{}), 0, true).Wanted(), "they do not cost a later history")
}

func TestWritesDoNotWaitForHistoryThatCannotBeDropped(t *testing.T) {
	s := newTestStore()
	s.disk.Room = 0
	o := s.begin(&coordpb.VolumeRoom{Bytes: -mib}, meta.Space{})
	require.EqualValues(t, 201*mib, o.FreeingBytes())
	freeingAfter := func(wanted, freed meta.Space) uint64 {
		s.Trimmed(Action{Kind: DropOldest, Amount: wanted}, freed, s.history)
		return s.observe().FreeingBytes()
	}
	require.EqualValues(t, mib, freeingAfter(meta.Space{Volumes: 1}, meta.Space{}), "the rows may still go")
	require.Zero(t, freeingAfter(meta.Space{Metadata: 1}, meta.Space{}))
	require.Zero(t, NewPlanner(s.Planner.Status()).Status().Untrimmable, "a new leader tries again")
	require.EqualValues(t, 201*mib, freeingAfter(meta.Space{Volumes: 1}, meta.Space{Volumes: 1}))
}

func TestStoreWithoutReportsOfVolumesChargesNoWaitingWrites(t *testing.T) {
	s := newTestStore()
	s.disk.Room = 0
	s.Begin(s.Observation, NewSurvey(new(metapb.Layout), Unlimited, nil), meta.Writes{writer: {Metadata: mib}})
	require.Equal(t, meta.Space{Metadata: catchUpFactor * mib}, total(s.ForWrites(s.observe()).Debts))
}

// Idle disks can sleep only if the rules read nothing from a store that has room.
func TestStoreWithRoomNeedsNoCostlyInputsForWrites(t *testing.T) {
	s := newTestStore()
	s.Disk, s.History, s.PendingDeletes, s.AllVotersFull = nil, nil, nil, nil
	o := s.begin(&coordpb.VolumeRoom{Bytes: testDisk}, meta.Space{Volumes: mib})
	require.Zero(t, s.ForWrites(o))
	require.False(t, o.ShrinkIsDue())
}

func TestNothingIsPlannedWithoutHistoryOrBetweenTwoTrims(t *testing.T) {
	s, full := newTestStore(), &coordpb.VolumeRoom{Bytes: -mib, WaitingBytes: mib}
	o := s.begin(full, meta.Space{Volumes: mib})
	require.Equal(t, DropOldest, s.ForFullDisk(o).Kind)
	require.Zero(t, s.ForFullDisk(o))
	s.history = meta.Space{}
	require.Zero(t, s.ForWrites(o))
}

func TestWritesOfAnEarlierTermDoNotMakeTheStoreBusy(t *testing.T) {
	s := newTestStore()
	s.Now = -time.Hour // a monotonic clock may begin at any value
	require.False(t, s.begin(&coordpb.VolumeRoom{Bytes: mib, Prepares: 7}, meta.Space{}).Hurry)
	require.True(t, s.begin(&coordpb.VolumeRoom{Bytes: mib, Prepares: 8}, meta.Space{}).Hurry)
}

func TestWritesOfTheLargestWriterAddUp(t *testing.T) {
	var load writeLoad
	other := meta.Writer{BucketID: "other"}
	for _, by := range []meta.Writer{writer, writer, other} {
		load.update(0, new(Survey), meta.Writes{by: {Volumes: mib}})
	}
	require.Equal(t, writer, load.largest)
}

func TestBallastDoesNotShrinkBeforeTheDatabaseIsOpen(t *testing.T) {
	require.EqualValues(t, 100*mib, Ballast(testDisk, 0, 0, 100*mib))
	require.EqualValues(t, 7*mib, Ballast(testDisk, 1, 0, 100*mib))
	require.EqualValues(t, mib, Ballast(testDisk, 0, mib, 100*mib), "unless it is set")
}
