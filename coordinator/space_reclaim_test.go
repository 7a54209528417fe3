package coordinator_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/coordinator"
	"minikv/coordinator/consensus"
	"minikv/internal/object"
	"minikv/internal/vfs"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// reclaimFixture is a trimFixture whose volume reports the room that the test sets.
type reclaimFixture struct {
	*trimFixture
	room    atomic.Pointer[coordpb.VolumeRoom]
	reading atomic.Pointer[metapb.Run]
}

// reclaimDisk gives up garbage below a room of 128 blobs, and history below 10 blobs or more.
const reclaimDisk = 1280 * testBlobSize

func newReclaimFixture(t *testing.T, period time.Duration, adjust ...func(*coordinator.Config)) *reclaimFixture {
	s := &reclaimFixture{trimFixture: &trimFixture{t: t, clock: &clock{now: time.UnixMilli(1_800_000_000_000)}}}
	s.setRoom(1000, 0)
	s.cfg = testConfig(t, vfs.NewMem(), "/c")
	s.cfg.Clock, s.cfg.SoftDelete = s.clock, period
	s.cfg.Blobs = &fakeVolumes{deleted: map[object.BlobID]int{}}
	s.cfg.Space = func() (uint64, uint64, error) { return 1 << 40, reclaimDisk, nil }
	s.cfg.VolumeFull, s.cfg.VolumeRoom = s.full.Load, s.room.Load
	s.cfg.OpenReads = func(decided uint64) object.OpenReads {
		reads := object.OpenReads{Unread: decided}
		if run := s.reading.Load(); run != nil {
			reads.Data = map[object.DataID]bool{object.DataIDOf(run, nil): true}
		}
		return reads
	}
	for _, f := range adjust {
		f(&s.cfg)
	}
	s.open()
	s.step()
	return s
}

// setRoom sets the room and the waiting writes of a busy volume, in blobs.
func (s *reclaimFixture) setRoom(room, waiting int64) {
	s.room.Store(&coordpb.VolumeRoom{
		Bytes: room * testBlobSize, WaitingBytes: waiting * testBlobSize, Prepares: s.room.Load().GetPrepares() + 1,
	})
}

func (s *reclaimFixture) reclaim() {
	s.step()
	must(s.t, s.CollectIfDue(s.t.Context()))
}

func TestHistoryGoesOnlyAsFarAsWritesNeed(t *testing.T) {
	s := newReclaimFixture(t, time.Hour)
	s.bucket("a", "other", 5, 1)
	b := s.bucket("b", "writer", 20, 1)

	s.setRoom(50, 0)
	putRun(t, s.m, b, "1", 1)
	s.reclaim()
	require.Equal(t, []uint64{5, 20}, s.rows(), "there is room")

	s.setRoom(1, 0)
	s.reclaim()
	require.Equal(t, []uint64{5, 20}, s.rows(), "nothing was written")

	s.room.Store(&coordpb.VolumeRoom{ReclaimingBytes: 50 * testBlobSize})
	putRun(t, s.m, b, "2", 1)
	s.reclaim()
	require.Equal(t, []uint64{5, 20}, s.rows(), "garbage goes first")

	s.setRoom(1, 0)
	putRun(t, s.m, b, "3", 1)
	s.reclaim()
	require.Equal(t, []uint64{5, 18}, s.rows(), "the writer pays, although the other history is older")

	s.setRoom(-3, 3)
	s.reclaim()
	require.Equal(t, []uint64{5, 15}, s.rows(), "it also pays for waiting writes")
	require.EqualValues(t, 20*testBlobSize, s.Outlook().FreeingBytes)
}

func TestDownloadHoldsOnlyItsOwnData(t *testing.T) {
	s := newReclaimFixture(t, 0)
	b := createBucket(t, s.m, "bucket")
	read, other := putRun(t, s.m, b, "read", 1), putRun(t, s.m, b, "other", 1)
	s.reading.Store(&metapb.Run{Base: read[:]})
	deleteKey(t, s.m, b, "read")
	deleteKey(t, s.m, b, "other")
	s.setRoom(50, 0)
	s.reclaim()
	require.Equal(t, []uint32{dying, none}, states(t, s.Coordinator, read, other))
	require.Zero(t, s.Outlook().FreeingBytes, "data that is being read counts as live")
	s.reading.Store(nil)
	s.reclaim()
	require.Equal(t, []uint32{none}, states(t, s.Coordinator, read))
}

func TestBackupHoldsNeededDataUntilWritesWait(t *testing.T) {
	s := newReclaimFixture(t, 0)
	b := createBucket(t, s.m, "bucket")
	needed, copied := putRun(t, s.m, b, "needed", 1), putRun(t, s.m, b, "copied", 1)
	statesAt := func(room, waiting int64) []uint32 {
		s.setRoom(room, waiting)
		s.reclaim()
		return states(t, s.Coordinator, needed, copied)
	}
	must(t, s.WithCheckpoint(t.Context(), func(c *coordinator.Checkpoint) error {
		deleteKey(t, s.m, b, "needed")
		deleteKey(t, s.m, b, "copied")
		require.Equal(t, []uint32{dying, dying}, statesAt(50, 0))
		c.HoldOnly(func(run object.RunBase) bool { return run == needed })
		require.Equal(t, []uint32{dying, none}, statesAt(1, 0))
		require.Equal(t, []uint32{none, none}, statesAt(-1, 1))
		return nil
	}))
}

func TestLeadersOwnDiskCostsAClusterNoHistory(t *testing.T) {
	const reserve = 1 << 20
	var free atomic.Uint64
	free.Store(1 << 40)
	s := newReclaimFixture(t, time.Hour, func(cfg *coordinator.Config) {
		cfg.StatusOf = func(context.Context, consensus.Member) (*coordpb.StatusReply, error) { return nil, nil }
		cfg.Space = func() (uint64, uint64, error) { return free.Load(), reclaimDisk, nil }
		cfg.MinFree = func(uint64) uint64 { return reserve }
	})
	b := s.bucket("bucket", "writer", 20, 0)
	free.Store(reserve + 1)
	must(t, put(t.Context(), s.m, b, "inline"))
	s.reclaim()
	require.Equal(t, []uint64{20}, s.rows(), "the other disks have room")

	s.setRoom(50, 0)
	must(t, put(t.Context(), s.m, b, "another"))
	s.reclaim()
	require.Less(t, s.rows()[0], uint64(20), "all disks are nearly full")
}
