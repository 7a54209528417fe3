package races

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/gateway/auth/iam"
	"minikv/gateway/bucketconfig"
	"minikv/gateway/objects"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/testutil/testenv"
	"minikv/proto/metapb"
)

const simDay = 2 * time.Second

// TestSimulatedExpiry races lifecycle expiry with clients that overwrite objects or remove the tag
// that makes them expire, while leaders crash and their successors continue the scan. Objects that
// were overwritten or untagged must remain, and all others must expire.
func TestSimulatedExpiry(t *testing.T) {
	seed := testenv.Seed(t)
	synctest.Test(t, func(t *testing.T) {
		s := openSim(t, seed, func(s *sim) { s.day = simDay })
		defer s.close()
		gates := s.openGates()
		gates[0].setLifecycle(t, simBucket, "<Filter><Tag><Key>old</Key><Value/></Tag></Filter><Expiration><Days>1</Days></Expiration>")

		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		var wg sync.WaitGroup
		var mu sync.Mutex
		// stays says for each key whether its object must remain. It omits keys with a write that got no
		// response.
		stays := map[string]bool{}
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

// setLifecycle sets a lifecycle configuration with one rule on a bucket.
func (g *simGate) setLifecycle(t *testing.T, bucket object.Bucket, rule string) {
	kind := bucketconfig.TypeOf("lifecycle")
	rules, err := kind.Parse([]byte("<LifecycleConfiguration><Rule><Status>Enabled</Status>" + rule + "</Rule></LifecycleConfiguration>"))
	require.NoError(t, err)
	permit, err := g.objs.Allow(t.Context(), ownerAsks(kind.Write, bucket, ""))
	require.NoError(t, err)
	require.NoError(t, g.objs.SetDocument(t.Context(), permit, kind, rules))
}

// putAndMaybeKeep writes an object that is tagged to expire. Around the time of its expiry, it
// overwrites the object, removes the tag, or does nothing. stay reports whether the object must
// remain, and known whether all writes got a definite response.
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
