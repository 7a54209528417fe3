package membership

import (
	"fmt"
	"strings"
	"time"

	"go.uber.org/zap"

	"minikv/internal/errs"
	"minikv/proto/coordpb"
)

// These are the timeouts for the leader's acceptance of a node's name.
const (
	// nameGrace is how long a starting node waits for the leader's first reply before it serves
	// anyway.
	nameGrace = 2 * time.Second
	// nameRefusedAfter is how long the name must stay taken before the node gives up. By then, a
	// running node with that name has sent several heartbeats.
	nameRefusedAfter = 5 * time.Second
)

// nameState tracks whether the leader has accepted this node under its name.
type nameState struct {
	accepted chan struct{} // closed when the leader has accepted the node
	refused  chan error    // capacity 1; receives the error if the node is rejected instead
	// takenSince is when the leader began to report the name as taken, or zero if it is not taken.
	// Only the heartbeat goroutine uses it.
	takenSince time.Time
	problems   problemLog // used only by the heartbeat goroutine
}

func newNameState() *nameState {
	return &nameState{accepted: make(chan struct{}), refused: make(chan error, 1)}
}

func (m *nameState) isAccepted() bool {
	select {
	case <-m.accepted:
		return true
	default:
		return false
	}
}

// update applies the leader's reply to a heartbeat. A node that was never accepted is rejected once
// its name has been taken for nameRefusedAfter.
func (m *nameState) update(r *coordpb.JoinReply, now time.Time, log *zap.Logger) {
	m.logProblems(r, now, log)
	if r.Taken == "" {
		m.takenSince = time.Time{}
		if !m.isAccepted() {
			close(m.accepted)
		}
		return
	}
	if m.takenSince.IsZero() {
		m.takenSince = now
	}
	if m.isAccepted() || now.Sub(m.takenSince) < nameRefusedAfter {
		return
	}
	select {
	case m.refused <- errs.E("node", errs.Conflict, "%s; node names must be unique: give this node another one with --node, or stop the other node", r.Taken):
	default:
	}
}

// logProblems logs the conflicts with other nodes that the leader's reply reports: a taken name,
// differing settings, and earlier volumes under this name.
func (m *nameState) logProblems(r *coordpb.JoinReply, now time.Time, log *zap.Logger) {
	m.problems.report("name", r.Taken, now, func(cause string) {
		log.Warn("the leader refuses this node: its name is taken", zap.String("cause", cause))
	}, func() { log.Info("the leader has accepted this node's name") })
	m.problems.report("settings", differencesText(r.Differences), now, func(cause string) {
		log.Warn("settings that must be the same differ between nodes, so clients get inconsistent responses", zap.String("settings", cause))
	}, func() { log.Info("the settings of the nodes agree again") })
	m.problems.report("predecessors", numbersText(r.Predecessors), now, func(numbers string) {
		log.Warn("this node's name was used with a different data directory before. The blobs of its previous volumes are copied from other replicas once those "+
			"are marked out; minikv node remove NUMBER removes one immediately", zap.String("volumes", numbers))
	}, func() {})
}

// differencesText formats all differences in one line, as in "root-password (g1, g2 | g3)".
func differencesText(all []*coordpb.Difference) string {
	var texts []string
	for _, d := range all {
		var groups []string
		for _, g := range d.Groups {
			groups = append(groups, strings.Join(g.Nodes, ", "))
		}
		texts = append(texts, fmt.Sprintf("%s (%s)", d.Setting, strings.Join(groups, " | ")))
	}
	return strings.Join(texts, "; ")
}

func numbersText(numbers []uint32) string {
	var texts []string
	for _, n := range numbers {
		texts = append(texts, fmt.Sprint(n))
	}
	return strings.Join(texts, ", ")
}
