package coordinator_test

import (
	"bytes"
	"crypto/md5"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/coordinator"
	"minikv/coordinator/meta"
	"minikv/internal/object"
	"minikv/internal/vfs"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

const day = 24 * time.Hour

// clockFixture is a store whose clock the test controls. Its bucket has a default retention of one
// day.
type clockFixture struct {
	*coordinator.Coordinator
	t     *testing.T
	cfg   coordinator.Config
	clock *clock
	// the true time, which ignores jumps of the wall clock
	real   time.Time
	bucket *metapb.BucketRef
}

func openClockFixture(t *testing.T, level uint32) *clockFixture {
	s := &clockFixture{t: t, cfg: testConfig(t, vfs.NewMem(), "/c"), real: time.UnixMilli(1_800_000_000_000)}
	s.clock = &clock{now: s.real}
	s.cfg.Clock, s.cfg.FoundLevel = s.clock, level
	s.cfg.MinFree = func(uint64) uint64 { return 0 }
	s.Coordinator = open(t, s.cfg)
	b := s.do(&metapb.Command{Op: &metapb.Command_CreateBucket{CreateBucket: &metapb.CreateBucket{Name: "b", ObjectLock: true}}}).GetBucket()
	s.bucket = &metapb.BucketRef{Name: b.Name, Id: b.Id, Revision: b.Revision}
	s.bucket.Revision = s.do(&metapb.Command{Op: &metapb.Command_SetBucketLock{SetBucketLock: &metapb.SetBucketLock{
		Bucket: s.bucket, Default: &metapb.LockDefault{Mode: object.Compliance, Days: 1},
	}}}).GetBucket().Revision
	s.Times() // notice the trusted time, as the coordinator does every second
	must(t, s.TickIfDue(t.Context()))
	return s
}

// atBothLevels runs f in a migrated store and in a new one.
func atBothLevels(t *testing.T, f func(t *testing.T, s *clockFixture)) {
	for _, level := range []uint32{1, meta.Level} {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) { f(t, openClockFixture(t, level)) })
	}
}

func (s *clockFixture) do(cmd *metapb.Command) *metapb.Result {
	s.t.Helper()
	r, err := s.Propose(s.t.Context(), cmd)
	require.NoError(s.t, err)
	require.False(s.t, r.Failed, r.Message)
	return r
}

func (s *clockFixture) putCommand() *metapb.Command {
	sum := md5.Sum(nil)
	return &metapb.Command{Op: &metapb.Command_PutObject{PutObject: &metapb.PutObject{Bucket: s.bucket, Key: "k", Object: &metapb.NewObject{Etag: sum[:]}}}}
}

func (s *clockFixture) put() *metapb.PutResult { return s.do(s.putCommand()).GetPut() }

// pass advances the time by the given number of hours, and ticks the epoch after each.
func (s *clockFixture) pass(hours int) {
	for range hours {
		s.clock.move(time.Hour)
		s.real = s.real.Add(time.Hour)
		must(s.t, s.TickIfDue(s.t.Context()))
		s.Times()
	}
}

// restart closes the coordinator, shifts the wall clock by jump, and opens the coordinator again.
func (s *clockFixture) restart(jump time.Duration) {
	must(s.t, s.Close())
	s.clock.jump(jump)
	s.Coordinator = open(s.t, s.cfg)
	must(s.t, s.TickIfDue(s.t.Context()))
}

// lockedHours advances the time until the version can be deleted, and returns how many hours that
// took.
func (s *clockFixture) lockedHours(p *metapb.PutResult) (hours int) {
	for ; hours < 100; hours++ {
		r := s.do(&metapb.Command{Op: &metapb.Command_DeleteObjects{DeleteObjects: &metapb.DeleteObjects{
			Bucket: s.bucket, Keys: []*metapb.DeleteKey{{Key: "k", Version: object.VersionText(p.Version, false)}},
		}}})
		if !r.GetDeletes().Results[0].Failed {
			break
		}
		s.pass(1)
	}
	return hours
}

// TestWrongClockDoesNotChangeRetention checks that a wrong clock shifts the end of a retention
// period by at most two hours, and makes nothing expire early (I15).
func TestWrongClockDoesNotChangeRetention(t *testing.T) {
	for name, wrong := range map[string]func(s *clockFixture){
		"jumps ahead":      func(s *clockFixture) { s.clock.jump(365 * day) },
		"jumps a day":      func(s *clockFixture) { s.clock.jump(day) },
		"jumps back":       func(s *clockFixture) { s.clock.jump(-40 * day) },
		"starts far ahead": func(s *clockFixture) { s.restart(40 * day) },
		"starts behind":    func(s *clockFixture) { s.restart(-40 * day) },
	} {
		t.Run(name, func(t *testing.T) {
			atBothLevels(t, func(t *testing.T, s *clockFixture) {
				p := s.put()
				wrong(s)
				require.InDelta(t, 23, s.lockedHours(p), 1)
				require.False(t, s.ExpiryTime().After(s.real))
				require.Contains(t, s.Status().ClockWarning, "minikv clock accept")
			})
		})
	}
}

// TestClockBehindDoesNotBackdateObjects checks that new objects get the true time even if the wall
// clock stays behind for hours.
func TestClockBehindDoesNotBackdateObjects(t *testing.T) {
	atBothLevels(t, func(t *testing.T, s *clockFixture) {
		s.restart(-40 * day)
		s.pass(5)
		s.clock.move(time.Minute)
		s.real = s.real.Add(time.Minute)
		require.Equal(t, s.real.UnixMilli(), s.put().ModifiedMs)
		s.clock.jump(40 * day)
		require.WithinDuration(t, s.real, s.ExpiryTime(), 0, "expiry goes on as soon as the clock is corrected")
		require.Empty(t, s.Status().ClockWarning)
	})
}

// TestClockBrieflyAheadHasNoLastingEffect checks that a clock that is years ahead for a moment
// affects neither the times of later writes nor the length of a default retention.
func TestClockBrieflyAheadHasNoLastingEffect(t *testing.T) {
	atBothLevels(t, func(t *testing.T, s *clockFixture) {
		s.clock.jump(3650 * day)
		r, err := s.Propose(t.Context(), s.putCommand())
		must(t, s.TickOnce(t.Context()))
		s.clock.jump(-3650 * day)
		require.Equal(t, s.real.UnixMilli(), s.put().ModifiedMs)
		require.NoError(t, err)
		require.InDelta(t, 25, s.lockedHours(r.GetPut()), 1)
	})
}

// TestTrustedTimeCatchesUpAfterDowntime checks that the trusted time catches up automatically after
// a short downtime, and through AcceptClock after a long one.
func TestTrustedTimeCatchesUpAfterDowntime(t *testing.T) {
	atBothLevels(t, func(t *testing.T, s *clockFixture) {
		s.restart(3 * day)
		require.Contains(t, s.Status().ClockWarning, "as after a downtime")
		s.pass(25)
		require.WithinDuration(t, s.clock.Now(), s.ExpiryTime(), 0)
		require.Empty(t, s.Status().ClockWarning)

		s.restart(30 * day)
		s.put()
		must(t, s.CheckClock(t.Context()))
		require.Greater(t, s.clock.Now().Sub(s.ExpiryTime()), 30*day)
		must(t, s.AcceptClock(t.Context()))
		require.WithinDuration(t, s.clock.Now(), s.ExpiryTime(), 0)
		require.Empty(t, s.Status().ClockWarning)
	})
}

// TestUnusedStoreAcceptsClockAutomatically covers new machines, whose clock is often set only after
// the first start.
func TestUnusedStoreAcceptsClockAutomatically(t *testing.T) {
	cfg, ck := testConfig(t, vfs.NewMem(), "/c"), &clock{now: time.UnixMilli(1_800_000_000_000)}
	cfg.Clock = ck
	c := open(t, cfg)
	for _, jump := range []time.Duration{400 * day, -30 * day} {
		ck.jump(jump)
		must(t, c.CheckClock(t.Context()))
		wall, trusted := c.Times()
		require.WithinDuration(t, wall, trusted, 0)
	}
}

// TestLeaderDistrustsClockThatDiffersFromMajority checks that the leader does not follow its wall
// clock if most nodes have another time, even if a downtime could explain that clock.
func TestLeaderDistrustsClockThatDiffersFromMajority(t *testing.T) {
	s := openClockFixture(t, meta.Level)
	s.restart(day)
	for i, at := range []time.Time{s.clock.Now(), s.real, s.real} {
		_, err := s.Join(t.Context(), &coordpb.JoinRequest{Node: fmt.Sprint("n", i), Level: meta.Level, Fsync: "always", Info: &coordpb.NodeInfo{ClockMs: at.UnixMilli()}})
		must(t, err)
	}
	require.WithinDuration(t, s.real, s.ExpiryTime(), 0)
	require.ErrorContains(t, s.AcceptClock(t.Context()), "most nodes")
}

// TestRestorePausesTTLExpiry checks that times to live do not expire after a restore from a backup
// until ResumeExpiry is called.
func TestRestorePausesTTLExpiry(t *testing.T) {
	atBothLevels(t, func(t *testing.T, s *clockFixture) {
		put := s.putCommand()
		put.GetPutObject().Object.TtlMs = 1
		s.do(put)
		var backup bytes.Buffer
		must(t, s.Backup(t.Context(), &backup))
		s.cfg.Dir = "/restored"
		_, err := coordinator.Restore(s.cfg.FS, s.cfg.Dir, &backup)
		must(t, err)
		s.restart(time.Minute)
		must(t, s.ExpireDue(t.Context()))
		require.NotZero(t, s.Counts().NextDueMs)
		must(t, s.ResumeExpiry(t.Context()))
		must(t, s.ExpireDue(t.Context()))
		require.Zero(t, s.Counts().NextDueMs)
	})
}
