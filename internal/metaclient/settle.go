package metaclient

import (
	"time"

	"minikv/internal/errs"
)

// abandonedCommands are the commands of a session that were given up: their callers were told that
// nobody knows. They are never proposed again. An attempt may still be on its way to a coordinator,
// so the coordinators are told to refuse their sequences; what is in a log by then decides for
// itself.
type abandonedCommands struct {
	commands int
	highest  uint64 // of their sequences
	settling bool   // one goroutine does
}

// giveUp ends a command whose outcome is not known.
func (c *Client) giveUp(s *session, sequence uint64) {
	s.release(sequence)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx.Err() != nil {
		return
	}
	c.unresolved.Add(1)
	if s.addAbandoned(sequence) {
		c.wg.Go(func() { c.settle(s) })
	}
}

// settle renews the session until a coordinator refuses whatever was given up in it. The sequences
// below must have ended, which takes no longer than a command is tried for.
func (c *Client) settle(s *session) {
	for wait := (backoff{}); ; {
		commands, lowest, passed := s.abandonedState()
		if passed != nil {
			select {
			case <-passed:
				continue
			case <-s.endedCh:
			case <-c.ctx.Done():
				return
			}
		}
		err := c.renewAt(c.ctx, s, lowest)
		if err == nil || errs.Is(err, errs.UnknownSession) { // an ended session takes nothing
			c.unresolved.Add(-int64(commands))
			if s.markSettled(commands) {
				return
			}
			wait = backoff{}
			continue
		}
		if !wait.sleep(c.ctx, c.ctx, time.Now().Add(time.Hour)) {
			return
		}
	}
}

// addAbandoned notes a sequence that was given up; true: no goroutine settles them yet.
func (s *session) addAbandoned(sequence uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.abandoned.commands++
	s.abandoned.highest = max(s.abandoned.highest, sequence)
	first := !s.abandoned.settling
	s.abandoned.settling = true
	return first
}

// abandonedState are the commands that were given up, and the lowest outstanding sequence; passed
// is not nil while that is not above theirs, and closed when it moves.
func (s *session) abandonedState() (commands int, lowest uint64, passed <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lowest <= s.abandoned.highest {
		passed = s.freed
	}
	return s.abandoned.commands, s.lowest, passed
}

// markSettled takes commands out of doubt; true: there are no others, and the goroutine ends.
func (s *session) markSettled(commands int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.abandoned.commands -= commands
	s.abandoned.settling = s.abandoned.commands > 0
	return !s.abandoned.settling
}
