package membership

import (
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.uber.org/zap"

	"minikv/internal/config"
	"minikv/internal/errs"
	"minikv/proto/coordpb"
)

// TestBlockersNameEachCause checks that the reasons name each coordinator that prevents a cluster,
// with the cause, and what the leader is waiting for.
func TestBlockersNameEachCause(t *testing.T) {
	p := func(name string) config.Peer { return config.Peer{Name: name, Address: name + ":5001"} }
	empty, formed := &coordpb.StatusReply{}, &coordpb.StatusReply{Formed: true}
	for name, c := range map[string]struct {
		all  []peerStatus
		want []string
	}{
		"all empty": {[]peerStatus{{p("a"), empty, nil}, {p("b"), empty, nil}}, nil},
		"nobody there": {[]peerStatus{{p("a"), empty, nil}, {p("b"), nil, errs.WrapKind("x", errs.Unavailable, syscall.ECONNREFUSED)}},
			[]string{"b at b:5001 is not responding correctly: connection refused"}},
		"silence": {[]peerStatus{{config.Peer{Address: "h:1"}, nil, errs.E("x", errs.Timeout, "deadline")}},
			[]string{"h:1 is not responding correctly: timed out"}},
		"another secret": {[]peerStatus{{p("a"), nil, errs.E("x", errs.AccessDenied, "the server has a different cluster secret")}},
			[]string{"a at a:5001 is not responding correctly: the server has a different cluster secret"}},
		"of another cluster": {[]peerStatus{{p("a"), empty, nil}, {p("b"), &coordpb.StatusReply{Formed: true, Cluster: "c0"}, nil}},
			[]string{"b at b:5001 is not empty: it belongs to the cluster c0, which has no leader"}},
		"all have moved": {[]peerStatus{{p("a"), &coordpb.StatusReply{Formed: true, Cluster: "c0", Incarnation: "aa", Servers: []*coordpb.Server{
			{Incarnation: "bb", Address: "b:5001"}, {Incarnation: "aa", Address: "old:5001"},
		}}, nil}}, []string{"a at a:5001 is not empty: it belongs to the cluster c0, which has no leader; the other coordinators expect it at old:5001"}},
		"of another group": {[]peerStatus{{p("a"), empty, nil}, {p("b"), formed, nil}},
			[]string{"b at b:5001 is not empty: it belongs to a Raft group that has no leader"}},
		"an election": {[]peerStatus{{p("a"), formed, nil}, {p("b"), formed, nil}}, []string{"no leader is elected yet"}},
		"volumes": {[]peerStatus{{p("a"), &coordpb.StatusReply{Node: "a", Formed: true, State: "Leader", Waiting: "1 of 3"}, nil}, {p("b"), formed, nil}},
			[]string{"the leader a: 1 of 3"}},
	} {
		if got := blockersOf(c.all); !slices.Equal(got, c.want) {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

// TestOnlyUnacceptedNodeGivesUpOnTakenName checks that a node that was never accepted gives up if
// its name stays taken, while a node that was accepted keeps running.
func TestOnlyUnacceptedNodeGivesUpOnTakenName(t *testing.T) {
	now := time.Unix(1000, 0)
	taken := &coordpb.JoinReply{Taken: "another node named n1 is alive"}
	m := newNameState()
	m.update(taken, now, zap.NewNop())
	m.update(taken, now.Add(nameRefusedAfter-1), zap.NewNop())
	if len(m.refused) != 0 || m.isAccepted() {
		t.Fatal("it gave up too early")
	}
	m.update(taken, now.Add(nameRefusedAfter), zap.NewNop())
	m.update(taken, now.Add(nameRefusedAfter), zap.NewNop())
	if err := <-m.refused; !errs.Is(err, errs.Conflict) || !strings.Contains(err.Error(), "--node") {
		t.Fatal(err)
	}
	m = newNameState()
	m.update(&coordpb.JoinReply{}, now, zap.NewNop())
	m.update(taken, now, zap.NewNop())
	m.update(taken, now.Add(time.Hour), zap.NewNop())
	if len(m.refused) != 0 || !m.isAccepted() {
		t.Fatal("a member ends itself")
	}
}

// TestProblemLogReportsChangesAndRepeats checks that a problem is logged when it begins, changes,
// lasts or ends.
func TestProblemLogReportsChangesAndRepeats(t *testing.T) {
	var all problemLog
	var told []string
	now := time.Unix(1000, 0)
	see := func(text string) {
		all.report("x", text, now, func(s string) { told = append(told, s) }, func() { told = append(told, "over") })
	}
	see("")
	see("a")
	see("a")
	see("b")
	now = now.Add(problemRepeatEvery)
	see("b")
	see("")
	see("")
	if want := []string{"a", "b", "b", "over"}; !slices.Equal(told, want) {
		t.Errorf("%q, want %q", told, want)
	}
}
