package races

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"minikv/e2e/harness"
)

const (
	simCalmMax  = 400 * time.Millisecond
	simFaultMax = 2500 * time.Millisecond
	simAloneMax = 400 * time.Millisecond // the longest time that a leader runs without its peers
	simStallMax = 2 * time.Second        // the longest delay of a new leader's first append
	simSlowMax  = 40 * time.Millisecond  // the longest delay of a write to a slow disk
	simFuseMax  = 60                     // a power cut hits one of the next simFuseMax disk modifications
)

// faults injects one random fault after another until ctx is done, and returns their number.
func (s *sim) faults(ctx context.Context) (n int) {
	for ctx.Err() == nil {
		harness.Pause(ctx, time.Duration(s.random(int(simCalmMax))))
		if ctx.Err() != nil {
			break
		}
		undo := s.fault(ctx)
		n++
		harness.Pause(ctx, time.Duration(s.random(int(simFaultMax))))
		undo()
	}
	return n
}

func (s *sim) fault(ctx context.Context) (undo func()) {
	c := s.coords[simName("c", s.random(simNodes))]
	other := simName("c", s.random(simNodes))
	v := s.vols[uint32(1+s.random(len(s.vols)))]
	switch s.random(14) {
	case 0:
		c.crash()
	case 1:
		v.crash()
	case 2:
		for _, c := range s.coords {
			c.crash()
		}
		for _, v := range s.vols {
			v.crash()
		}
	case 3:
		s.setLoss(20)
	case 4:
		s.isolate(c.name, true, true)
	case 5:
		s.isolate(c.name, s.random(2) == 0, s.random(2) == 0)
	case 6:
		s.setCut(c.name, other, true)
		s.setCut(v.name, simName("g", s.random(simNodes)), true)
	case 7:
		s.setSlow(true)
	case 8, 9, 10:
		for _, c := range s.coords {
			if s.random(2) == 0 {
				c.crashAfter(1 + s.random(simFuseMax))
			}
		}
	default:
		s.leaderAlone(ctx)
	}
	return s.heal
}

// leaderAlone cuts the leader off from its peers but not from its clients, so that it stores
// entries that no other coordinator has. Usually the leader then crashes. The next leader's first
// append is stalled, so that the old leader can return during that time.
func (s *sim) leaderAlone(ctx context.Context) {
	c := s.coords[simName("c", s.random(simNodes))]
	for _, o := range s.coords {
		if now := o.current(); now != nil && now.Status().State == raft.Leader.String() {
			c = o
		}
	}
	for name := range s.coords {
		if name != c.name {
			s.setCut(c.name, name, true)
		}
	}
	harness.Pause(ctx, time.Duration(s.random(int(simAloneMax))))
	s.mu.Lock()
	s.stallNextLeader = true
	s.mu.Unlock()
	if s.random(4) > 0 {
		c.crash()
		s.clearCuts()
	}
}

// stall simulates a slow disk. It is called before a coordinator stores log entries, a term or a
// vote.
func (s *sim) stall(logs []*raft.Log) {
	var d time.Duration
	s.mu.Lock()
	switch {
	case s.stallNextLeader && len(logs) > 0 && logs[0].Type == raft.LogNoop: // the first entry of a new leader
		s.stallNextLeader = false
		d = time.Duration(s.rng.IntN(int(simStallMax)))
	case s.slow:
		d = time.Duration(s.rng.IntN(int(simSlowMax)))
	}
	s.mu.Unlock()
	if d > 0 {
		harness.Pause(context.Background(), d)
	}
}

// dropNextAppendResponse drops the response to the next AppendEntries call with entries on the
// given link.
func (s *sim) dropNextAppendResponse(from, to string) {
	s.mu.Lock()
	s.dropResponse[link{from, to}] = true
	s.mu.Unlock()
}

func (s *sim) shouldDropAppendResponse(from, to string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	was := s.dropResponse[link{from, to}]
	delete(s.dropResponse, link{from, to})
	return was
}

func (s *sim) setSlow(on bool) {
	s.mu.Lock()
	s.slow = on
	s.mu.Unlock()
}

func (s *sim) clearCuts() {
	s.mu.Lock()
	clear(s.cut)
	s.mu.Unlock()
}

func (s *sim) restartAll() {
	for _, c := range s.coords {
		if s.lifeOf(c.name)%2 == 1 {
			c.restart()
		}
	}
	for _, v := range s.vols {
		if s.lifeOf(v.name)%2 == 1 {
			v.restart()
		}
	}
}

func (s *sim) heal() {
	for _, c := range s.coords {
		c.crashAfter(0)
	}
	s.mu.Lock()
	clear(s.cut)
	s.loss, s.slow, s.stallNextLeader = 0, false, false
	s.mu.Unlock()
	s.restartAll()
}

func (s *sim) setLoss(percent int) {
	s.mu.Lock()
	s.loss = percent
	s.mu.Unlock()
}

func (s *sim) setCut(from, to string, on bool) {
	s.mu.Lock()
	s.cut[link{from, to}] = on
	s.mu.Unlock()
}

// isolate cuts a coordinator's outgoing messages if out is set, and its incoming messages if in is
// set.
func (s *sim) isolate(name string, out, in bool) {
	for i := range simNodes {
		for _, other := range []string{simName("c", i), simName("v", i), simName("g", i)} {
			if other != name {
				s.setCut(name, other, out)
				s.setCut(other, name, in)
			}
		}
	}
}
