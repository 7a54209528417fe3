package member

import (
	"fmt"
	"strings"
	"time"

	"go.uber.org/zap"

	"minikv/internal/errs"
	"minikv/proto/coordpb"
)

// Times of becoming a member.
const (
	nameGrace        = 2 * time.Second // the leader is waited for so long, if it says nothing of the name
	nameRefusedAfter = 5 * time.Second // another node of the name that lives has told of itself by then, again and again
)

// nameState is what the leader says of this node.
type nameState struct {
	accepted   chan struct{} // closed: the leader has taken this node for what it says it is
	refused    chan error    // 1: it never did, since another node of the name lives
	takenSince time.Time     // since when the name is another one's; zero: it is not. Only announce uses it
	problems   problemLog    // as taken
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

// update takes in what the leader says of this node itself.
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

// logProblems logs what is wrong with this node among the others.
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

// differencesText tells of all differences in one line: "root-password (g1, g2 | g3)".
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
