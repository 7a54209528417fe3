package coordinator_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/coordinator"
	"minikv/coordinator/meta"
	"minikv/internal/cluster/metaclient"
	"minikv/internal/object"
	"minikv/internal/vfs"
	"minikv/proto/metapb"
)

// trimFixture is a store with soft delete whose trimmer the test runs step by step.
type trimFixture struct {
	*coordinator.Coordinator
	t     *testing.T
	cfg   coordinator.Config
	m     *metaclient.Client
	clock *clock
	full  atomic.Bool
	trim  func(context.Context, time.Time) error
}

// atHistoryLevels runs f in a store at an older format level and in a new store. disk is the size
// of the disk in bytes, and limit is the soft delete limit in blobs.
func atHistoryLevels(t *testing.T, disk, limit uint64, f func(s *trimFixture)) {
	for _, level := range []uint32{object.LevelFloor, meta.Level} {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) {
			s, cfg := &trimFixture{t: t, clock: &clock{now: time.UnixMilli(1_800_000_000_000)}}, testConfig(t, vfs.NewMem(), "/c")
			cfg.Clock, cfg.FoundLevel, cfg.SoftDelete, cfg.SoftDeleteLimit = s.clock, level, time.Hour, limit*testBlobSize
			cfg.Space = func() (uint64, uint64, error) { return 1 << 40, disk, nil }
			cfg.MinFree, cfg.VolumeFull = func(uint64) uint64 { return 0 }, s.full.Load
			s.cfg = cfg
			s.open()
			s.step()
			f(s)
		})
	}
}

func (s *trimFixture) open() {
	s.Coordinator = open(s.t, s.cfg)
	s.m, s.trim = connect(s.t, s.Coordinator), s.Trimmer().Step
}

func (s *trimFixture) step() {
	s.clock.move(5 * time.Second)
	must(s.t, s.trim(s.t.Context(), s.clock.Now()))
}

func (s *trimFixture) do(cmd *metapb.Command) *metapb.Result {
	r, err := s.m.Do(s.t.Context(), cmd)
	must(s.t, err)
	return r
}

// bucket creates a bucket, and fills its history with the given number of deleted objects. Each
// object has the given number of blobs, which may be 0.
func (s *trimFixture) bucket(name, owner string, objects int, blobs uint32) *metapb.BucketRef {
	row := s.do(&metapb.Command{Op: &metapb.Command_CreateBucket{CreateBucket: &metapb.CreateBucket{Name: name, Owner: owner}}}).GetBucket()
	b := &metapb.BucketRef{Name: name, Id: row.Id}
	for i := range objects {
		if blobs > 0 {
			putRun(s.t, s.m, b, fmt.Sprint(i), blobs)
		} else {
			must(s.t, put(s.t.Context(), s.m, b, fmt.Sprint(i)))
		}
	}
	s.step()
	for i := range objects {
		deleteKey(s.t, s.m, b, fmt.Sprint(i))
	}
	s.step()
	return b
}

// rows returns the number of rows in each bucket's history, in the order of the buckets' names.
func (s *trimFixture) rows() (rows []uint64) {
	a, err := s.Read(s.t.Context(), &metapb.Query{Q: &metapb.Query_History{History: &metapb.HistoryQuery{}}})
	must(s.t, err)
	for _, b := range a.GetHistory().Buckets {
		rows = append(rows, b.Kept.KeptRows)
	}
	return rows
}

func (s *trimFixture) copy(b *metapb.BucketRef, from, to string) {
	s.do(&metapb.Command{Op: &metapb.Command_CopyObject{CopyObject: &metapb.CopyObject{Bucket: b, Key: to, Source: &metapb.Source{Bucket: b, Key: from}}}})
}

func TestWriteTrimsHistoryOfBucketThenAccountThenStore(t *testing.T) {
	atHistoryLevels(t, 1<<40, 4, func(s *trimFixture) {
		s.bucket("a", "other", 2, 1)
		s.bucket("b", "writer", 2, 1)
		c := s.bucket("c", "writer", 0, 0)
		putRun(s.t, s.m, c, "x", 1)
		putRun(s.t, s.m, c, "y", 4)
		s.step()
		deleteKey(s.t, s.m, c, "x")
		deleteKey(s.t, s.m, c, "y")
		s.step()
		require.Equal(s.t, []uint64{2, 2, 2}, s.rows(), "deletes push out nothing")
		putRun(s.t, s.m, c, "first", 1)
		s.step()
		require.Equal(s.t, []uint64{2, 2, 1}, s.rows())

		d := s.bucket("d", "writer", 0, 0)
		putRun(s.t, s.m, d, "second", 1)
		s.step()
		require.Equal(s.t, []uint64{2, 1, 1, 0}, s.rows())

		putRun(s.t, s.m, s.bucket("e", "third", 0, 0), "third", 1)
		s.step()
		require.Equal(s.t, []uint64{1, 1, 1, 0, 0}, s.rows())
	})
}

// TestCopiesDoNotTrimHistory checks that copies, which store no new data, do not push a store over
// its soft delete limit, even at an older format level.
func TestCopiesDoNotTrimHistory(t *testing.T) {
	atHistoryLevels(t, 1<<40, 8, func(s *trimFixture) {
		victim, b := s.bucket("a", "victim", 2, 1), s.bucket("b", "writer", 0, 0)
		putRun(s.t, s.m, b, "source", 4)
		for range 11 {
			s.copy(b, "source", "copy")
		}
		putRun(s.t, s.m, victim, "new", 1)
		s.step()
		require.Equal(s.t, []uint64{2, 10}, s.rows())
		_, err := s.RaiseFormat(s.t.Context())
		must(s.t, err)
		s.step()
		require.EqualValues(s.t, 2*testBlobSize, s.Counts().KeptBytes)
	})
}

func TestFloodOfRowsTrimsOnlyItsOwnHistory(t *testing.T) {
	const limit = 20 << 10
	for name, flood := range map[string]func(s *trimFixture, b *metapb.BucketRef, i int){
		"copies": func(s *trimFixture, b *metapb.BucketRef, _ int) { s.copy(b, "source", "copy") },
		"tags": func(s *trimFixture, b *metapb.BucketRef, i int) {
			tags := []*metapb.Pair{{Name: fmt.Sprint(i), Value: strings.Repeat("v", 1000)}}
			s.do(&metapb.Command{Op: &metapb.Command_PutTags{PutTags: &metapb.PutTags{Bucket: b, Key: "source", Tags: tags}}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			atHistoryLevels(t, 10*limit, 1000, func(s *trimFixture) {
				s.bucket("a", "victim", 5, 0)
				b := s.bucket("b", "writer", 0, 0)
				must(s.t, put(s.t.Context(), s.m, b, "source"))
				for i := range 300 {
					flood(s, b, i)
					if i%50 == 49 {
						s.step()
					}
				}
				require.EqualValues(s.t, 5, s.rows()[0])
				require.InDelta(s.t, limit, s.Counts().KeptMetadataBytes, 1500)
			})
		})
	}
}

// TestHistoryIsTrimmedWhileWritesLackSpace checks that a history below the soft delete limit is
// trimmed only while writes wait on a full disk (I11).
func TestHistoryIsTrimmedWhileWritesLackSpace(t *testing.T) {
	atHistoryLevels(t, 1<<30, 1000, func(s *trimFixture) {
		s.bucket("a", "o", 4, 8)
		s.full.Store(true)
		s.step()
		require.Equal(s.t, []uint64{4}, s.rows())
		s.KeepRefusingWrites()
		s.step()
		s.full.Store(false)
		s.step()
		require.Equal(s.t, []uint64{3}, s.rows())
	})
}

// TestClockJumpingBackKeepsTimesOfChanges checks that a change that is made after the clock has
// jumped back does not alter the times of earlier changes (I15).
func TestClockJumpingBackKeepsTimesOfChanges(t *testing.T) {
	atHistoryLevels(t, 1<<40, 1000, func(s *trimFixture) {
		b := s.bucket("bucket", "o", 0, 0)
		s.clock.move(30 * time.Minute)
		putRun(s.t, s.m, b, "a", 1)
		putRun(s.t, s.m, b, "b", 1)
		s.step()
		then := object.MomentText(s.clock.Now().UnixMilli())
		s.step()
		deleteKey(s.t, s.m, b, "a")
		s.clock.jump(-20 * time.Minute)
		deleteKey(s.t, s.m, b, "b")
		s.clock.jump(20 * time.Minute)
		s.clock.move(50 * time.Minute)
		s.step()
		a, err := s.Read(s.t.Context(), &metapb.Query{Asker: &metapb.Asker{Level: meta.Level}, Q: &metapb.Query_ListObjects{
			ListObjects: &metapb.ListObjectsQuery{Bucket: object.Alias(b.Name, then), Limit: 10},
		}})
		must(s.t, err)
		require.Len(s.t, a.GetListObjects().Entries, 2)
	})
}

// TestClockAheadDoesNotEraseHistory checks that a start with a clock that is ahead ends no soft
// delete period, even if the store has only a deleted bucket (I15).
func TestClockAheadDoesNotEraseHistory(t *testing.T) {
	for _, ahead := range []time.Duration{30 * time.Hour, 400 * 24 * time.Hour} {
		atHistoryLevels(t, 1<<40, 1000, func(s *trimFixture) {
			b := s.bucket("bucket", "o", 1, 1)
			s.do(&metapb.Command{Op: &metapb.Command_DeleteBucket{DeleteBucket: &metapb.DeleteBucket{Bucket: b}}})
			must(s.t, s.Close())
			s.clock.jump(ahead)
			s.open()
			must(s.t, s.CheckClock(s.t.Context()))
			s.step()
			require.Equal(s.t, []uint64{1}, s.rows())
			s.clock.move(2 * time.Hour)
			s.step()
			require.Empty(s.t, s.rows(), "the period still ends")
		})
	}
}
