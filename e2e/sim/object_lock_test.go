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
	"minikv/gateway/iam"
	"minikv/gateway/objects"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

const simVault = object.Bucket("vault")

// TestSimulatedLocks: legal holds race with deletes of the same version and with lifecycle, while
// nodes fall. A version whose hold was acknowledged stays, all others go.
//
//ci:part simulated
func TestSimulatedLocks(t *testing.T) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	synctest.Test(t, func(t *testing.T) {
		s := openSim(t, seed, func(s *sim) { s.day = simDay })
		defer s.close()
		gates := s.openGates()
		_, err := gates[0].objs.CreateBucket(t.Context(), ownerAsks(iam.CreateBucket, simVault, ""), &metapb.CreateBucket{Owner: "o", ObjectLock: true}, nil)
		require.NoError(t, err)
		gates[0].setLifecycle(t, simVault, "<Filter/><Expiration><Days>1</Days></Expiration>"+
			"<NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration>")

		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		var wg sync.WaitGroup
		var mu sync.Mutex
		held := map[version]bool{} // versions whose hold has no answer are left out
		for i := range simClients {
			wg.Go(func() {
				for n := 0; ctx.Err() == nil; n++ {
					v, stays, known := s.holdOrRemove(ctx, gates, fmt.Sprintf("%d-%d", i, n))
					if known {
						mu.Lock()
						held[v] = stays
						mu.Unlock()
					}
				}
			})
		}
		faults := s.faults(ctx)
		wg.Wait()
		s.heal()
		harness.Pause(t.Context(), 30*simDay)
		stay := 0
		for v, held := range held {
			obj, err := gates[0].objs.Stat(t.Context(), v.ask(iam.GetObject), objects.GetRequest{Version: v.id})
			require.NoError(t, err)
			require.Equal(t, held, obj.Row != nil, v)
			if held {
				stay++
			}
		}
		t.Logf("%d faults; %d versions stay, %d are gone", faults, stay, len(held)-stay)
		require.Positive(t, stay)
		require.Greater(t, len(held), stay)
	})
}

type version struct {
	key object.Key
	id  string
}

func (v version) ask(action iam.Action) objects.Ask {
	ask := ownerAsks(action, simVault, v.key)
	ask.Version = v.id
	return ask
}

// holdOrRemove writes a version, and has one gateway hold it while another one removes it. known:
// the hold was answered.
func (s *sim) holdOrRemove(ctx context.Context, gates []*simGate, key string) (v version, held, known bool) {
	v.key = object.Key(key)
	writer, holder, remover := gates[s.random(simNodes)], gates[s.random(simNodes)], gates[s.random(simNodes)]
	permit, err := writer.objs.Allow(ctx, ownerAsks(iam.PutObject, simVault, v.key))
	if err != nil {
		return v, false, false
	}
	res, err := writer.objs.Put(ctx, objects.PutRequest{Permit: permit, Body: objects.Body{Reader: strings.NewReader("x"), Size: 1}})
	if err != nil {
		return v, false, false
	}
	v.id = object.VersionText(res.Version, res.NullVersion)
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() {
		harness.Pause(ctx, s.aroundExpiry())
		if p, err := remover.objs.Allow(ctx, v.ask(iam.DeleteObject)); err == nil {
			_, _ = remover.objs.Delete(ctx, p, []*metapb.DeleteKey{{Key: key, Version: v.id}}) // what it did is seen at the end
		}
	})
	harness.Pause(ctx, s.aroundExpiry())
	permit, err = holder.objs.Allow(ctx, v.ask(iam.PutObjectLegalHold))
	if err != nil {
		return v, false, false
	}
	_, err = holder.objs.SetLock(ctx, permit, v.id, &metapb.Lock{Hold: 1}, false)
	return v, err == nil, err == nil || errs.Is(err, errs.NoSuchVersion)
}

// aroundExpiry is a time from a moment to well after lifecycle removed a version: as
// many are short as long.
func (s *sim) aroundExpiry() time.Duration {
	if s.random(2) == 0 {
		return time.Duration(s.random(int(50 * time.Millisecond)))
	}
	return time.Duration(s.random(int(4 * simDay)))
}
