package kv

import (
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

// scheduler limits the concurrent compactions of one store to the number that Pebble asks for.
// Pebble's default scheduler does the same, but polls ten times a second, even in an idle store.
type scheduler struct {
	db      pebble.DBForCompaction
	changed chan struct{} // has capacity 1; a waiting compaction may be able to start
	stop    chan struct{}
	granter sync.WaitGroup

	mu      sync.Mutex // guards running and stopped
	running int
	stopped bool
}

var _ interface {
	pebble.CompactionScheduler
	pebble.CompactionGrantHandle
} = (*scheduler)(nil)

func newScheduler() *scheduler {
	return &scheduler{changed: make(chan struct{}, 1), stop: make(chan struct{})}
}

func (s *scheduler) Register(_ int, db pebble.DBForCompaction) {
	s.db = db
	s.granter.Go(func() {
		for {
			select {
			case <-s.changed:
				s.startWaiting()
			case <-s.stop:
				return
			}
		}
	})
}

func (s *scheduler) Unregister() {
	s.mu.Lock()
	if !s.stopped {
		s.stopped = true
		close(s.stop)
	}
	s.mu.Unlock()
	s.granter.Wait()
}

func (s *scheduler) TrySchedule() (bool, pebble.CompactionGrantHandle) {
	if s.acquire() {
		return true, s
	}
	s.wake() // startWaiting may hold a slot that it will not use
	return false, nil
}

func (s *scheduler) UpdateGetAllowedWithoutPermission() { s.wake() }

func (s *scheduler) Done() {
	s.release()
	s.wake()
}

func (*scheduler) Started()                                          {}
func (*scheduler) MeasureCPU(pebble.CompactionGoroutineKind)         {}
func (*scheduler) CumulativeStats(pebble.CompactionGrantHandleStats) {}

// startWaiting starts the compactions that TrySchedule has refused, as far as the limit allows.
func (s *scheduler) startWaiting() {
	for s.acquire() {
		if waiting, _ := s.db.GetWaitingCompaction(); !waiting || !s.db.Schedule(s) {
			s.release()
			return
		}
	}
}

func (s *scheduler) acquire() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopped || s.running >= s.db.GetAllowedWithoutPermission() {
		return false
	}
	s.running++
	return true
}

func (s *scheduler) release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running--
}

func (s *scheduler) wake() {
	select {
	case s.changed <- struct{}{}:
	default:
	}
}
