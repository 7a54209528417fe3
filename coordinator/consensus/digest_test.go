package consensus

import (
	"testing"
	"testing/synctest"
	"time"

	"minikv/proto/metapb"
)

// TestDigestsDetectDivergedReplicas checks that each epoch tick produces a digest of the same entry
// on every coordinator, even if other entries are applied together with it. The digests are equal
// until a row differs.
func TestDigestsDetectDivergedReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, first, second := twoVoters(t)
		foundCluster(t, first)
		tick := func(from uint64) (a, b Digest) {
			t.Helper()
			r, err := first.Propose(t.Context(), &metapb.Command{Op: &metapb.Command_TickEpoch{TickEpoch: &metapb.TickEpoch{From: from, HorizonLag: 2}}})
			must(t, err)
			createBucket(t, first, []string{1: "one", 2: "two"}[from])
			awaitApplied(t, second, first.Applied())
			time.Sleep(time.Second)
			synctest.Wait()
			a, b = first.Status().Digests[0], second.Status().Digests[0]
			if a.Index != r.Index || b.Index != r.Index {
				t.Fatalf("digests of entries %d and %d, not %d", a.Index, b.Index, r.Index)
			}
			return a, b
		}
		if a, b := tick(1); a != b {
			t.Errorf("equal replicas have the digests %x and %x", a.Hash, b.Hash)
		}
		w := second.state.db.NewBatch()
		must(t, w.Set([]byte("zz"), []byte("nobody wrote this")))
		must(t, w.Commit())
		if a, b := tick(2); a == b {
			t.Error("replicas that differ have one digest")
		}
	})
}

// TestDigestPauseIsBoundedAfterSuspension checks that an hour of suspension does not count as
// hashing time that requires a long pause.
func TestDigestPauseIsBoundedAfterSuspension(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rest := digestThrottle(t.Context())
		time.Sleep(time.Hour)
		began := time.Now()
		must(t, rest())
		if d := time.Since(began); d > time.Minute {
			t.Errorf("it rests for %v", d)
		}
	})
}
