package races

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/testutil/testenv"
	"minikv/proto/metapb"
)

type simActor string

func (a simActor) Actor() string { return string(a) }

// TestSimulatedRestores runs while nodes crash and the leader trims the soft delete history. Each
// client overwrites and deletes its own keys, reads their earlier state through an alias (I20), and
// restores them while another caller writes one of them (I21).
func TestSimulatedRestores(t *testing.T) {
	seed := testenv.Seed(t)
	synctest.Test(t, func(t *testing.T) {
		s := openSim(t, seed, func(s *sim) { s.versions, s.softDelete = seed%2 == 0, 10*time.Second })
		defer s.close()
		gates := s.openGates()
		faulty, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		ctx, stop := context.WithTimeout(t.Context(), 2*time.Minute)
		defer stop()
		var wg sync.WaitGroup
		var restored atomic.Int64
		for i := range simClients {
			wg.Go(func() {
				for n := 0; ctx.Err() == nil && (faulty.Err() == nil || restored.Load() == 0); n++ {
					w := &restoreRound{s: s, gates: gates, prefix: fmt.Sprintf("%d-%d/", i, n), bodies: map[string]string{}}
					if w.run(ctx) {
						restored.Add(1)
					}
					harness.Pause(ctx, 50*time.Millisecond)
				}
			})
		}
		faults := s.faults(faulty)
		s.heal()
		wg.Wait()
		t.Logf("%d faults, %d restores compared", faults, restored.Load())
		require.NotZero(t, restored.Load())
	})
}

// restoreRound is one client's cycle of writing, damaging and restoring a prefix. The round is
// abandoned if a write gets no response, because that write may still take effect.
type restoreRound struct {
	s      *sim
	gates  []*simGate
	prefix string
	bodies map[string]string
}

func (w *restoreRound) gate() *simGate { return w.gates[w.s.random(simNodes)] }

func (w *restoreRound) change(ctx context.Context, by simActor, key string, remove bool) bool {
	ctx, g, key := object.WithActing(ctx, by), w.gate(), w.prefix+key
	if remove {
		permit, err := g.objs.Allow(ctx, ownerAsks(iam.DeleteObject, simBucket, object.Key(key)))
		if err == nil {
			_, err = g.objs.Delete(ctx, permit, []*metapb.DeleteKey{{Key: key}})
		}
		delete(w.bodies, key)
		return err == nil
	}
	body := fmt.Appendf(nil, "%-*d", 1+w.s.random(300), w.s.random(1<<30))
	permit, err := g.objs.Allow(ctx, ownerAsks(iam.PutObject, simBucket, object.Key(key)))
	if err == nil {
		_, err = g.objs.Put(ctx, objects.PutRequest{Permit: permit, Body: objects.Body{Reader: bytes.NewReader(body), Size: int64(len(body))}})
	}
	w.bodies[key] = string(body)
	return err == nil
}

func (w *restoreRound) read(ctx context.Context, bucket object.Bucket) (map[string]string, error) {
	g, all := w.gate(), map[string]string{}
	page, err := g.objs.ListNames(ctx, ownerAsks(iam.ListBucket, bucket, ""), &metapb.ListObjectsQuery{Prefix: w.prefix, Limit: 10})
	if err != nil {
		return nil, err
	}
	for _, e := range page.Entries {
		_, r, err := g.objs.Open(ctx, ownerAsks(iam.GetObject, bucket, object.Key(e.Key)), objects.GetRequest{WantBody: true},
			func(o *objects.Object) (uint64, uint64, error) { return 0, o.Size, nil })
		if err != nil {
			return nil, err
		}
		body, err := io.ReadAll(r)
		_ = r.Close()
		if err != nil {
			return nil, err
		}
		all[e.Key] = string(body)
	}
	return all, nil
}

// run executes the round, and reports whether it got as far as checking the result of the restore.
func (w *restoreRound) run(ctx context.Context) bool {
	if !w.change(ctx, "good", "a", false) || !w.change(ctx, "good", "b", false) || !w.change(ctx, "good", "shared", false) {
		return false
	}
	then, good := time.Now().Truncate(time.Second).Add(time.Second), maps.Clone(w.bodies)
	harness.Pause(ctx, time.Until(then))
	for range 6 {
		if !w.change(ctx, "bad", []string{"a", "b", "new", "shared"}[w.s.random(4)], w.s.random(2) == 0) {
			return false
		}
	}
	moment := then.UTC().Format(object.MomentLayout)
	if view, err := w.read(ctx, object.Bucket(object.Alias(simBucket, moment))); err == nil {
		assert.Equal(w.s.t, good, view, "I20")
	} else if time.Since(then) < w.s.softDelete {
		assert.NotEqual(w.s.t, errs.NoSuchBucket, errs.KindOf(err), "%v", err)
	}
	a, err := w.gate().meta.Read(ctx, &metapb.Query{Q: &metapb.Query_Moment{Moment: &metapb.MomentQuery{Bucket: simBucket, Moment: moment}}})
	if err != nil {
		return false
	}
	r, err := w.gate().meta.Do(ctx, &metapb.Command{Op: &metapb.Command_StartRestore{StartRestore: &metapb.StartRestore{
		Bucket: simBucket, BucketId: a.GetMoment().Bucket.Id, Spec: &metapb.RestoreSpec{Prefix: w.prefix, To: a.GetMoment().At.Stamp, AccessKey: "bad"},
	}}})
	// Sleep briefly, so that the next write races with the restore job.
	harness.Pause(ctx, time.Duration(w.s.random(int(300*time.Millisecond))))
	if err != nil || !w.change(ctx, "good", "shared", false) {
		return false
	}
	good[w.prefix+"shared"] = w.bodies[w.prefix+"shared"]
	for ; ctx.Err() == nil; harness.Pause(ctx, 200*time.Millisecond) {
		a, _ := w.gate().meta.Read(ctx, &metapb.Query{Q: &metapb.Query_Restores{Restores: &metapb.RestoresQuery{}}})
		for _, job := range a.GetRestores().GetJobs() {
			if !bytes.Equal(job.Id, r.GetRestore().Id) || job.EndedMs == 0 {
				continue
			}
			if now, err := w.read(ctx, simBucket); err == nil {
				return assert.Equal(w.s.t, good, now, "I21: %v", job)
			}
		}
	}
	w.s.t.Errorf("the job of %s has not ended", w.prefix)
	return false
}
