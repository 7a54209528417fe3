package consensus

import (
	"errors"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft-wal/types"

	"minikv/internal/vfs"
)

// TestLogUsesItsSpareOnAFullDisk checks that the log continues in its spare segment when the disk
// is full, even after a restart, and refuses appends once the spare is used up.
func TestLogUsesItsSpareOnAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var full atomic.Bool
		mem := vfs.NewMem()
		fs := vfs.NewInject(mem, vfs.Hooks{Before: func(op vfs.Op) vfs.Fault {
			_, err := mem.Stat(mem.PathJoin(testLogDir, metaReserveName))
			meta := op.Kind == vfs.OpWrite && strings.HasSuffix(op.Path, walMetaName+".tmp") && err == nil
			segment := op.Kind == vfs.OpPreallocate && !strings.HasSuffix(op.Path, metaReserveName)
			if full.Load() && (meta || segment) {
				return vfs.Fault{Err: syscall.ENOSPC}
			}
			return vfs.Fault{}
		}})
		next := uint64(1)
		for range 3 {
			s := openTestLog(t, fs)
			time.Sleep(2 * firstFillAfter) // wait until the spare is filled
			synctest.Wait()
			full.Store(true)
			segments := len(s.meta.doc.Segments)
			for end := next + 100; len(s.meta.doc.Segments) == segments; next++ {
				if next == end {
					t.Fatal("the log got no next segment")
				}
				appendEntries(t, s, next, next)
				synctest.Wait()
			}
			for end := next + 100; s.StoreLog(entry(next)) == nil; next++ {
				if next == end {
					t.Fatal("the log is never full")
				}
			}
			full.Store(false)
			appendEntries(t, s, next, next+49)
			next += 50
			synctest.Wait()
			must(t, s.Close())
		}
		checkEntries(t, openTestLog(t, fs), 1, next-1)
	})
}

func TestLogContinuesWithoutItsDeletedSpare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.NewMem()
		s := openTestLog(t, mem)
		time.Sleep(2 * firstFillAfter) // wait until the spare is filled
		synctest.Wait()
		must(t, mem.Remove(mem.PathJoin(testLogDir, spareName)))
		last := uint64(0)
		for len(s.meta.doc.Segments) < 3 {
			last++
			appendEntries(t, s, last, last)
			synctest.Wait()
		}
		must(t, s.Close())
		checkEntries(t, openTestLog(t, mem), 1, last)
	})
}

// TestFillingFirstSegmentPreservesEntries checks that filling the first segment with zeros does not
// overwrite entries that are appended before or during the filling.
func TestFillingFirstSegmentPreservesEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.NewMem()
		s := openTestLog(t, mem)
		appendEntries(t, s, 1, 10)
		time.Sleep(firstFillAfter)
		appendEntries(t, s, 11, 20)
		time.Sleep(firstFillAfter)
		synctest.Wait()
		appendEntries(t, s, 21, 30)
		must(t, s.Close())
		checkEntries(t, openTestLog(t, mem), 1, 30)
	})
}

// badSync is a file whose first sync fails and whose later syncs succeed, because the kernel
// reports a write error only once.
type badSync struct {
	types.WritableFile
	failed bool
}

func (f *badSync) WriteAt(p []byte, _ int64) (int, error) { return len(p), nil }

func (f *badSync) Sync() error {
	if f.failed {
		return nil
	}
	f.failed = true
	return errors.New("input/output error")
}

// TestFirstSegmentSyncErrorIsSticky checks that a failed sync during the filling also fails later
// syncs, since the lost data may be an entry that was just appended.
func TestFirstSegmentSyncErrorIsSticky(t *testing.T) {
	f := newFirstSegment(&badSync{})
	_, err := f.WriteAt([]byte("an entry"), 0)
	must(t, err)
	if err := f.fill(1<<20, func(time.Duration) bool { return true }); err == nil {
		t.Error("the filling heard of no error")
	}
	if f.Sync() == nil {
		t.Error("the entry is said to be durable")
	}
}
