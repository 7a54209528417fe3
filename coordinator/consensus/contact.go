package consensus

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// Raft sends each follower about 7 heartbeats and 13 empty appends a second, which would be nearly
// all the traffic of an idle cluster. While a link is idle, the leader's transport drops the
// appends that repeat the previous one, and sends only every second heartbeat. It answers Raft's
// heartbeats itself, for as long as the follower's latest response is recent. That lengthens the
// leader's lease by at most heardMax, on which no read or write depends (C6). A leader without a
// majority still steps down before the others start an election.
//
// These times are for the default election timeout, and scale with it.
const (
	idleAfter      = time.Second            // the time without entries after which a link is idle
	heartbeatEvery = 200 * time.Millisecond // the least time between the heartbeats of an idle link
	heardMax       = 400 * time.Millisecond // the age up to which a response is recent
	// repeatEvery is the longest time between appends, after which a broken pipeline is noticed.
	repeatEvery = 5 * time.Second
)

// contact records the latest messages of a link. link.mu guards it.
type contact struct {
	beat        *heartbeat // the latest heartbeat, or nil
	heardAt     time.Time  // when the follower last answered a heartbeat
	entriesAt   time.Time  // when entries were last sent
	appendAt    time.Time  // when the latest append was sent; zero if a heartbeat has failed since
	unreachable bool       // the latest heartbeat has failed
}

// heartbeat is one heartbeat that is really sent.
type heartbeat struct {
	sent  time.Time
	ended bool // guarded by link.mu
	done  chan struct{}
	// These fields are valid once done is closed.
	response raft.AppendEntriesResponse
	err      error
}

func isHeartbeat(a *raft.AppendEntriesRequest) bool {
	return a.PrevLogEntry == 0 && len(a.Entries) == 0
}

// isIdle reports whether the link may save messages. A long link never does, because its responses
// would not stay recent. The caller must hold l.mu.
func (l *link) isIdle() bool {
	scale := l.election.Scale
	answers := time.Since(l.heardAt) < scale(heardMax) && l.roundTrip.Least() < scale(heartbeatEvery)
	return answers && time.Since(l.entriesAt) >= scale(idleAfter)
}

// heartbeat handles one of Raft's heartbeats. On an idle link it returns at once, and r keeps the
// follower's previous response.
func (l *link) heartbeat(r *raft.AppendEntriesResponse, send func(*raft.AppendEntriesResponse) error) error {
	l.mu.Lock()
	idle := l.isIdle()
	running := l.beat != nil && !l.beat.ended
	early := idle && time.Since(l.beat.sent) < l.election.Scale(heartbeatEvery)
	if !running && !early {
		next := &heartbeat{sent: time.Now(), done: make(chan struct{})}
		l.beat = next
		l.beats.Go(func() { l.runHeartbeat(next, send) })
	}
	beat := l.beat
	l.mu.Unlock()
	if idle {
		return nil
	}
	<-beat.done
	*r = beat.response
	return beat.err
}

func (l *link) runHeartbeat(beat *heartbeat, send func(*raft.AppendEntriesResponse) error) {
	defer close(beat.done)
	beat.err = send(&beat.response)
	l.mu.Lock()
	defer l.mu.Unlock()
	beat.ended, l.unreachable = true, beat.err != nil
	if l.unreachable {
		// The follower may restart, and then needs an append to learn the commit index.
		l.heardAt, l.appendAt = time.Time{}, time.Time{}
		return
	}
	l.heardAt = time.Now()
	l.roundTrip.Observe(l.heardAt.Sub(beat.sent))
}

// sendsAppend reports whether the append a must be sent, and records it if so. repeats says that it
// tells the follower nothing new.
func (l *link) sendsAppend(a *raft.AppendEntriesRequest, repeats bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if repeats && l.isIdle() && time.Since(l.appendAt) < l.election.Scale(repeatEvery) {
		return false
	}
	l.appendAt = time.Now()
	if len(a.Entries) > 0 {
		l.entriesAt = l.appendAt
	}
	return true
}

func (l *link) isUnreachable() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.unreachable
}

// awaitReturn holds back the failure of an append while the follower answers no heartbeats. Raft
// doubles its pause with each failure, up to 10 s, and a follower that returns would get no entries
// for that long.
func (t *safeTransport) awaitReturn(l *link, id raft.ServerID, addr raft.ServerAddress, term uint64) {
	for l.isUnreachable() {
		if mayWait := t.mayWaitFor.Load(); mayWait == nil || !(*mayWait)(id, addr, term) {
			return
		}
		select {
		case <-time.After(watchEvery):
		case <-t.stop:
			return
		}
	}
}

// mayWaitFor reports whether the replication to a follower may wait for its return. That ends with
// the term, and with the follower's membership or address. It also ends with an attempt to transfer
// the leadership, because Raft accepts no entries while a transfer waits for that replication.
func (n *Node) mayWaitFor(id raft.ServerID, addr raft.ServerAddress, term uint64) bool {
	if !n.Leads() || n.raft.CurrentTerm() != term || n.transferredIn.Load() == term {
		return false
	}
	servers, err := n.configuration()
	return err == nil && slices.ContainsFunc(servers, func(s raft.Server) bool { return s.ID == id && s.Address == addr })
}
