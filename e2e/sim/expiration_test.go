package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/gateway/documents"
	"minikv/gateway/iam"
	"minikv/gateway/objects"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

const simDay = 2 * time.Second

// TestSimulatedExpiry: clients overwrite objects and take off the tag by which they expire,
// while leaders fall and others go on with the walk. What was written or untagged anew
// stays, all else goes.
//
//ci:part simulated
func TestSimulatedExpiry(t *testing.T) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	synctest.Test(t, func(t *testing.T) {
		s := openSim(t, seed, func(s *sim) { s.day = simDay })
		defer s.close()
		gates := s.openGates()
		gates[0].setLifecycle(t, simBucket, "<Filter><Tag><Key>old</Key><Value/></Tag></Filter><Expiration><Days>1</Days></Expiration>")

		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		var wg sync.WaitGroup
		var mu sync.Mutex
		stays := map[string]bool{} // by key; keys of which a write has no answer are left out
		for i := range simClients {
			wg.Go(func() {
				for n := 0; ctx.Err() == nil; n++ {
					key := fmt.Sprintf("%d-%d", i, n)
					if stay, known := s.putAndMaybeKeep(ctx, gates[(i+n)%len(gates)], key); known {
						mu.Lock()
						stays[key] = stay
						mu.Unlock()
					}
				}
			})
		}
		faults := s.faults(ctx)
		wg.Wait()
		s.heal()
		harness.Pause(t.Context(), 30*simDay)
		kept := 0
		for key, stay := range stays {
			obj, err := gates[0].objs.Stat(t.Context(), ownerAsks(iam.GetObject, simBucket, object.Key(key)), objects.GetRequest{})
			require.NoError(t, err)
			require.Equal(t, stay, obj.Row != nil, key)
			if stay {
				kept++
			}
		}
		t.Logf("%d faults; %d objects stay, %d expired", faults, kept, len(stays)-kept)
		require.Positive(t, kept)
		require.Greater(t, len(stays), kept)
	})
}

// setLifecycle gives a bucket one rule.
func (g *simGate) setLifecycle(t *testing.T, bucket object.Bucket, rule string) {
	kind := documents.TypeOf("lifecycle")
	rules, err := kind.Parse([]byte("<LifecycleConfiguration><Rule><Status>Enabled</Status>" + rule + "</Rule></LifecycleConfiguration>"))
	require.NoError(t, err)
	permit, err := g.objs.Allow(t.Context(), ownerAsks(kind.Write, bucket, ""))
	require.NoError(t, err)
	require.NoError(t, g.objs.SetDocument(t.Context(), permit, kind, rules))
}

// putAndMaybeKeep writes an object that expires, and about when it does so, makes it one that does
// not. known: all writes were answered.
func (s *sim) putAndMaybeKeep(ctx context.Context, g *simGate, key string) (stay, known bool) {
	put := func(tags ...*metapb.Pair) error {
		permit, err := g.objs.Allow(ctx, ownerAsks(iam.PutObject, simBucket, object.Key(key)))
		if err == nil {
			_, err = g.objs.Put(ctx, objects.PutRequest{Permit: permit, Tags: tags, Body: objects.Body{Reader: strings.NewReader("x"), Size: 1}})
		}
		return err
	}
	if put(&metapb.Pair{Name: "old"}) != nil {
		return false, false
	}
	harness.Pause(ctx, simDay+time.Duration(s.random(int(simDay+simDay/2))))
	switch s.random(3) {
	case 0:
		return false, true
	case 1:
		return true, put() == nil
	}
	permit, err := g.objs.Allow(ctx, ownerAsks(iam.PutObjectTagging, simBucket, object.Key(key)))
	if err == nil {
		_, err = g.objs.PutTags(ctx, permit, "", nil)
	}
	return err == nil, err == nil || errs.Is(err, errs.NoSuchKey)
}
