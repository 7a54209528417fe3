package consensus

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"minikv/internal/vfs"
)

// stallingWitness blocks the state machine while stalled is set, until released is closed.
type stallingWitness struct {
	nopWitness
	stalled  atomic.Bool
	released chan struct{}
}

func (w *stallingWitness) Applying(*raft.Log) {
	if w.stalled.Load() {
		<-w.released
	}
}

// TestCloseEndsFuturesThatRaftAbandons closes a node whose state machine is too slow to apply the
// committed entries within the grace period. Raft drops those entries without resolving their
// futures, and the goroutines that wait for them must still end (C7).
func TestCloseEndsFuturesThatRaftAbandons(t *testing.T) {
	// When the state machine resumes, Raft chooses at random between the next entry and the shutdown.
	for range 20 {
		synctest.Test(t, func(t *testing.T) {
			w := &stallingWitness{released: make(chan struct{})}
			o := testOptions(t, vfs.NewMem(), testDir)
			o.Witness = w
			n := openNode(t, o)
			awaitReady(t, n)
			foundCluster(t, n)

			w.stalled.Store(true)
			n.raft.Apply(n.props.encodeEntry([]*proposal{encodedProposal(t)}, 1), 0)
			synctest.Wait()
			go func() { _, _ = n.Propose(t.Context(), sizedCommand("key", 1)) }()
			synctest.Wait()
			barrier := n.awaitInBackground(func() raft.Future { return n.raft.Barrier(0) })
			synctest.Wait()
			n.raft.RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
				if o.Data == raft.Shutdown {
					close(w.released)
				}
				return false
			}))
			must(t, n.Close())

			synctest.Wait()
			if left := n.Status().InFlight; left != 0 {
				t.Errorf("%d proposals still wait for Raft", left)
			}
			select {
			case err := <-barrier:
				if err != nil && !errors.Is(err, raft.ErrRaftShutdown) {
					t.Error(err)
				}
			default:
				t.Error("the barrier still waits for Raft")
			}
		})
	}
}

func encodedProposal(t *testing.T) *proposal {
	t.Helper()
	raw, level, err := encodeCommand(sizedCommand("first", 1))
	must(t, err)
	return &proposal{raw: raw, level: level}
}
