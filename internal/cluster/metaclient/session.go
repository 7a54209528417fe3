package metaclient

import (
	"context"
	"crypto/rand"
	"sync"

	"minikv/internal/errs"
)

// outstandingMax limits the distance between a session's lowest outstanding sequence number and its
// newest. The state machine refuses commands beyond it.
const outstandingMax = 4096

// session assigns sequence numbers to commands. A Client has one current session. An ended session
// remains in use until its last command has returned.
type session struct {
	id []byte // 16 random bytes

	mu     sync.Mutex // guards the fields below
	next   uint64     // the next sequence number to assign
	lowest uint64     // the lowest outstanding sequence number, or next if there is none
	// done holds the released sequence numbers above lowest.
	done      map[uint64]bool
	freed     chan struct{} // closed when lowest advances; nil if nothing waits for that
	abandoned abandonedCommands
	ended     bool // the coordinator no longer knows the session
	endedCh   chan struct{}
}

func newSession() *session {
	s := &session{id: make([]byte, 16), next: 1, lowest: 1, done: map[uint64]bool{}, endedCh: make(chan struct{})}
	rand.Read(s.id)
	return s
}

// acquire returns the next sequence number, and waits while too many are outstanding. ok is false
// if the session has ended.
func (s *session) acquire(ctx context.Context) (sequence uint64, ok bool, err error) {
	for {
		s.mu.Lock()
		if s.ended {
			s.mu.Unlock()
			return 0, false, nil
		}
		if s.next-s.lowest < outstandingMax {
			sequence = s.next
			s.next++
			s.mu.Unlock()
			return sequence, true, nil
		}
		freed := s.lowestAdvances()
		s.mu.Unlock()
		select {
		case <-freed:
		case <-s.endedCh:
		case <-ctx.Done():
			return 0, false, errs.WrapKind("metaclient.Do", errs.NotProposed, ctx.Err())
		}
	}
}

// lowestAdvances returns a channel that is closed when s.lowest next advances. The caller must hold
// s.mu.
func (s *session) lowestAdvances() <-chan struct{} {
	if s.freed == nil {
		s.freed = make(chan struct{})
	}
	return s.freed
}

// release records that no command with this sequence number will be proposed again.
func (s *session) release(sequence uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if sequence != s.lowest {
		s.done[sequence] = true
		return
	}
	s.lowest++
	for s.done[s.lowest] {
		delete(s.done, s.lowest)
		s.lowest++
	}
	if s.freed != nil {
		close(s.freed)
		s.freed = nil
	}
}

// lowestOutstanding returns the lowest sequence number that is still in use. It is sent with every
// command, so that the coordinator can discard the results below it.
func (s *session) lowestOutstanding() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lowest
}

// end marks the session as unknown to the coordinator.
func (s *session) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.ended {
		s.ended = true
		close(s.endedCh)
	}
}
