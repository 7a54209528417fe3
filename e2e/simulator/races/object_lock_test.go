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
	"minikv/gateway/objects"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/testutil/testenv"
	"minikv/proto/metapb"
)

const simVault = object.Bucket("vault")

// TestSimulatedLocks races legal holds with deletes of the same version and with lifecycle expiry,
// while nodes crash. A version whose hold was acknowledged must remain, and all others must be
// deleted.
func TestSimulatedLocks(t *testing.T) {
	seed := testenv.Seed(t)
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
		// held omits the versions whose legal hold request got no response.
		held := map[version]bool{}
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

// holdOrRemove writes a version, and then races a legal hold against a delete of that version, each
// through a random gateway. known reports whether the hold got a definite response.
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
			// The test checks the effect of this delete at its end.
			_, _ = remover.objs.Delete(ctx, p, []*metapb.DeleteKey{{Key: key, Version: v.id}})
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

// aroundExpiry returns a random delay. Half of the delays are very short, and the others reach well
// past the time at which the lifecycle rule deletes a version.
func (s *sim) aroundExpiry() time.Duration {
	if s.random(2) == 0 {
		return time.Duration(s.random(int(50 * time.Millisecond)))
	}
	return time.Duration(s.random(int(4 * simDay)))
}
