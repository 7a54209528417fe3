package consensus

import (
	"context"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"minikv/coordinator/kv"
	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/internal/vfs"
	"minikv/proto/metapb"
)

// This file tests the safety rules that have no other test. doc.go lists all rules.

// TestANewLeaderHasAppliedAllBeforeItIsReady reads right after a crash, when the state is behind
// the log. The acknowledged entries are applied again only once the leader has committed an entry
// of its own term.
func TestANewLeaderHasAppliedAllBeforeItIsReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewMem()
		n := openNode(t, testOptions(t, fs, testDir))
		awaitReady(t, n)
		foundCluster(t, n)
		const buckets = 400
		for i := range buckets {
			createBucket(t, n, fmt.Sprintf("bucket-%03d", i))
		}
		last := &metapb.Query{Asker: &metapb.Asker{Level: meta.Level},
			Q: &metapb.Query_GetBucket{GetBucket: &metapb.GetBucketQuery{Name: fmt.Sprintf("bucket-%03d", buckets-1)}}}
		for range 3 {
			left := fs.CrashClone(vfs.Survival{})
			old, err := openState(left, left.PathJoin(testDir, stateDir), kv.Options{})
			must(t, err)
			if at, err := old.covered(); err != nil || at > buckets/2 {
				t.Fatalf("the state stands at entry %d, %v: nothing is tested", at, err)
			}
			must(t, old.close())
			again := openNode(t, testOptions(t, left, testDir))
			awaitReady(t, again)
			a, err := again.Read(t.Context(), last)
			must(t, err)
			if a.GetBucket() == nil {
				t.Fatal("an acknowledged write can't be read")
			}
			must(t, again.Close())
		}
	})
}

// plainTransport hides the optional interfaces of a transport, such as pre-vote.
type plainTransport struct{ raft.Transport }

// TestATransportWithoutPreVoteIsRefused checks that a start refuses a transport without pre-vote, a
// transport without the message guards, and a log store that allows gaps.
func TestATransportWithoutPreVoteIsRefused(t *testing.T) {
	o := testOptions(t, vfs.NewMem(), testDir)
	o.Transport = func(id raft.ServerID) (raft.Transport, error) {
		return plainTransport{NewEmbeddedTransport(raft.ServerAddress(id))}, nil
	}
	n, err := Open(o)
	if err == nil {
		n.Close()
		t.Fatal("it was taken")
	}
	if !strings.Contains(err.Error(), "pre-vote") {
		t.Fatal(err)
	}
	bare := NewEmbeddedTransport("a")
	if err := assertWrapped(bare, nonMonotonicLog{}); err == nil || !strings.Contains(err.Error(), "unchecked") {
		t.Fatalf("a transport without guards: %v", err)
	}
	with, err := newSafeTransport(bare, messageGuard{})
	must(t, err)
	defer with.Close()
	if err := assertWrapped(with, nonMonotonicLog{}); err == nil || !strings.Contains(err.Error(), "monotonic") {
		t.Fatalf("a log with gaps: %v", err)
	}
}

// nonMonotonicLog is a log store that allows gaps between indexes.
type nonMonotonicLog struct{ raft.LogStore }

func (nonMonotonicLog) IsMonotonic() bool { return false }

// TestFrequentLeadershipChangesDoNotBlockRaft checks that NotifyCh is always drained. Raft's main
// loop blocks on that channel, so a slow barrier must not delay reading it.
func TestFrequentLeadershipChangesDoNotBlockRaft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, first, second := twoVoters(t)
		changes := 3 * cap(first.notify)
		if testing.Short() {
			changes = cap(first.notify)
		}
		for i := range changes {
			leader := g.leader(t)
			if err := leader.StepDown(); err != nil {
				t.Logf("change %d: %v", i, err) // the other voter was not ready; the next iteration retries
			}
			g.leader(t)
		}
		for _, n := range []*Node{first, second} {
			if len(n.notify) == cap(n.notify) {
				t.Fatal("news of leadership pile up")
			}
		}
		foundCluster(t, g.leader(t))
	})
}

// TestAnotherIncarnationConfirmsNothing checks that a wiped coordinator at the old address cannot
// confirm a term for its former incarnation.
func TestAnotherIncarnationConfirmsNothing(t *testing.T) {
	n := openNode(t, testOptions(t, vfs.NewMem(), testDir))
	awaitReady(t, n)
	term := n.raft.CurrentTerm()
	must(t, n.Confirm(string(n.ID()), term))
	if err := n.Confirm("another", term); err == nil {
		t.Fatal("another incarnation was confirmed")
	}
	if err := n.Confirm(string(n.ID()), term+1); !errs.Is(err, errs.NotLeader) {
		t.Fatalf("another term: %v", err)
	}
}

// TestDirectoryWithoutIncarnationIsRefused checks that a coordinator that has lost its NODE file
// does not start. It would otherwise get a new identity while it keeps its old votes.
func TestDirectoryWithoutIncarnationIsRefused(t *testing.T) {
	fs, _, _, _ := leaderWithSnapshot(t)
	must(t, fs.Remove(fs.PathJoin(testDir, nodeName)))
	if _, err := Open(testOptions(t, fs, testDir)); !errs.Is(err, errs.Corrupt) {
		t.Fatalf("%v", err)
	}
}

// TestALogThatBeginsTooLateIsRefused removes the snapshot that covers the entries before the log's
// first entry.
func TestALogThatBeginsTooLateIsRefused(t *testing.T) {
	fs := vfs.NewMem()
	n := openNode(t, testOptions(t, fs, testDir))
	awaitReady(t, n)
	foundCluster(t, n)
	c := n.raft.ReloadableConfig()
	c.TrailingLogs = 1
	must(t, n.raft.ReloadConfig(c))
	for i := range 20 {
		createBucket(t, n, fmt.Sprintf("bucket-%02d", i))
	}
	must(t, n.Snapshot(t.Context()))
	createBucket(t, n, "after")
	if first, err := n.log.FirstIndex(); err != nil || first < 10 {
		t.Fatalf("the log begins at entry %d: nothing is tested: %v", first, err)
	}
	must(t, n.Close())
	must(t, fs.RemoveAll(fs.PathJoin(testDir, snapshotDir)))
	if _, err := Open(testOptions(t, fs, testDir)); !errs.Is(err, errs.Corrupt) {
		t.Fatalf("%v", err)
	}
}

// TestAGroupIsFormedOnce checks that a coordinator that belongs to a group cannot form another one.
func TestAGroupIsFormedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := testOptions(t, vfs.NewMem(), testDir)
		o.Bootstrap = false
		n := openNode(t, o)
		self := []Member{{ID: string(n.ID()), Address: string(n.ID()), Voter: true}}
		if n.Formed() {
			t.Fatal("an empty coordinator says that it belongs to a group")
		}
		must(t, n.Form(self))
		awaitReady(t, n)
		if err := n.Form(self); !errs.Is(err, errs.Conflict) {
			t.Fatalf("%v", err)
		}
	})
}

// TestAWipedCoordinatorHasNoVote admits a new incarnation at a voter's address. The old member is
// removed, and the new one does not count toward a majority until it is promoted.
func TestAWipedCoordinatorHasNoVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, first, second := twoVoters(t)
		must(t, first.Admit("incarnation-new", string(second.ID()))) // second was wiped
		members, err := first.Members()
		must(t, err)
		if len(members) != 2 {
			t.Fatalf("%+v", members)
		}
		for _, m := range members {
			if m.ID == string(second.ID()) || m.Voter != (m.ID == string(first.ID())) {
				t.Fatalf("%+v", members)
			}
		}
		must(t, first.Admit("incarnation-new", string(second.ID()))) // a retry changes nothing
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if _, err := first.Read(ctx, new(metapb.Query)); errs.Is(err, errs.Unavailable) {
			t.Fatalf("the one voter is no majority: %v", err)
		}
	})
}

// silenceFile is the only file that may call LastContact. It only prompts Raft to check for a
// timeout, and Raft makes the decision itself.
const silenceFile = "silence.go"

// TestUnsafeRaftMethodsAreNotCalled scans the package's source for methods that would break
// linearizable reads. VerifyLeader may count a response that was sent before the read, AppliedIndex
// counts entries that are only queued, and a lease based on LastContact relies on clocks.
func TestUnsafeRaftMethodsAreNotCalled(t *testing.T) {
	files, err := filepath.Glob("*.go")
	must(t, err)
	fset := token.NewFileSet()
	looked := 0
	for _, file := range files {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		text, err := os.ReadFile(file)
		must(t, err)
		f, err := parser.ParseFile(fset, file, text, 0)
		must(t, err)
		looked++
		ast.Inspect(f, func(n ast.Node) bool {
			call, ok := n.(*ast.CallExpr)
			if !ok {
				return true
			}
			if s, ok := call.Fun.(*ast.SelectorExpr); ok {
				switch s.Sel.Name {
				case "VerifyLeader", "AppliedIndex", "LastContact":
					if s.Sel.Name == "LastContact" && file == silenceFile {
						break
					}
					t.Errorf("%s: %s is called", fset.Position(s.Pos()), s.Sel.Name)
				}
			}
			return true
		})
	}
	if looked < 10 {
		t.Fatalf("%d files", looked)
	}
}
