package metaclient

import (
	"time"

	"minikv/internal/errs"
)

// abandonedCommands tracks the commands of a session that failed with errs.IndeterminateResult.
// They are never proposed again, but an attempt may still be in flight, so the client makes the
// coordinators refuse their sequence numbers. An attempt that is in a log by then can still take
// effect.
type abandonedCommands struct {
	commands int
	highest  uint64 // the highest sequence number of an abandoned command
	settling bool   // a goroutine is running Client.settle
}

// giveUp abandons a command whose outcome is unknown, and starts a goroutine that settles the
// session if none is running.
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

// settle renews the session, which makes the coordinators refuse the sequence numbers of its
// abandoned commands. It first waits for all commands with lower numbers to finish, which takes no
// longer than Config.RetryFor.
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
		if err == nil || errs.Is(err, errs.UnknownSession) { // an ended session refuses all commands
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

// addAbandoned records an abandoned sequence number. It reports whether the caller must start
// Client.settle.
func (s *session) addAbandoned(sequence uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.abandoned.commands++
	s.abandoned.highest = max(s.abandoned.highest, sequence)
	first := !s.abandoned.settling
	s.abandoned.settling = true
	return first
}

// abandonedState returns the number of abandoned commands and the lowest outstanding sequence
// number. If that number is not yet above all abandoned ones, passed is a channel that is closed
// when it advances. Otherwise, passed is nil.
func (s *session) abandonedState() (commands int, lowest uint64, passed <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lowest <= s.abandoned.highest {
		passed = s.lowestAdvances()
	}
	return s.abandoned.commands, s.lowest, passed
}

// markSettled subtracts commands from the count of abandoned commands. It returns true if none
// remain, and Client.settle must then return.
func (s *session) markSettled(commands int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.abandoned.commands -= commands
	s.abandoned.settling = s.abandoned.commands > 0
	return !s.abandoned.settling
}
