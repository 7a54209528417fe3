package consensus

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

// TestRepeatedMessagesAreSuppressed checks that only repetitions about the same peer are
// suppressed. A message about another peer is logged, and so is the first message after a peer has
// recovered.
func TestRepeatedMessagesAreSuppressed(t *testing.T) {
	core, logs := observer.New(zap.WarnLevel)
	now := time.Unix(1000, 0)
	quiet := newLogFilter()
	quiet.now = func() time.Time { return now }
	l := newRaftLogger(zap.New(core), false)
	l.filter = quiet
	for range 100 {
		l.Error("failed to heartbeat to", "peer", raft.ServerAddress("a"), "error", "refused")
		l.Error("failed to appendEntries to", "peer", raft.Server{ID: "1", Address: "a"})
		l.Error("failed to heartbeat to", "peer", raft.ServerAddress("b"))
	}
	if logs.Len() != 3 {
		t.Fatalf("%d messages", logs.Len())
	}
	now = now.Add(logRepeatEvery)
	l.Error("failed to heartbeat to", "peer", raft.ServerAddress("a"))
	last := logs.All()[3]
	if last.ContextMap()["left_out"] != int64(99) {
		t.Fatalf("%v", last.ContextMap())
	}
	quiet.resetPeer("a")
	l.Error("failed to heartbeat to", "peer", raft.ServerAddress("a"))
	l.Error("failed to heartbeat to", "peer", raft.ServerAddress("a"))
	if logs.Len() != 5 {
		t.Fatalf("%d messages after it was back", logs.Len())
	}
}

// TestUnreachablePeerIsLoggedOnce checks that each outage of a peer is logged once, and so is each
// recovery.
func TestUnreachablePeerIsLoggedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		core, logs := observer.New(zap.InfoLevel)
		_, nodes := threeVoters(t)
		id := nodes[1].ID()
		n := &Node{opts: Options{Log: zap.New(core)}, logFilter: newLogFilter(), raft: nodes[0].raft}
		down := map[raft.ServerID]time.Time{}
		for range 2 {
			for range 10 {
				n.handleObservation(raft.FailedHeartbeatObservation{PeerID: id, LastContact: time.Now()}, down)
			}
			n.handleObservation(raft.ResumedHeartbeatObservation{PeerID: id}, down)
			n.handleObservation(raft.ResumedHeartbeatObservation{PeerID: id}, down)
		}
		if got := logs.FilterMessage("a coordinator is unreachable").Len(); got != 2 {
			t.Fatalf("told %d times", got)
		}
		if got := logs.FilterMessage("a coordinator is reachable again").Len(); got != 2 {
			t.Fatalf("told %d times that it is back", got)
		}
	})
}
