package sim

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/gateway/iam"
	"minikv/gateway/objects"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// past is what a key has, the newest first.
type past struct {
	key      string
	versions []pastVersion
}

type pastVersion struct {
	id, body string
	marker   bool
}

// TestSimulatedVersions: each client writes, deletes and removes versions of keys of its own
// through all gateways, while nodes fall, and finds what a list in memory says.
//
//ci:part simulated
func TestSimulatedVersions(t *testing.T) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	synctest.Test(t, func(t *testing.T) {
		s := openSim(t, seed, func(s *sim) { s.versions = true })
		defer s.close()
		gates := s.openGates()
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		var wg sync.WaitGroup
		var mu sync.Mutex
		var known []*past
		steps := 0
		for i := range simClients {
			wg.Go(func() {
				for n := 0; ctx.Err() == nil; n++ {
					p, did := &past{key: fmt.Sprintf("%d-%d", i, n)}, 0
					for ; did < 15 && p.step(ctx, s, gates[s.random(simNodes)]); did++ {
						harness.Pause(ctx, time.Duration(s.random(int(50*time.Millisecond))))
					}
					mu.Lock()
					if steps += did; did == 15 { // else a write has no answer, and may happen yet
						known = append(known, p)
					}
					mu.Unlock()
				}
			})
		}
		faults := s.faults(ctx)
		wg.Wait()
		s.heal()
		for _, p := range known {
			err := p.compare(t.Context(), t, gates[s.random(simNodes)], uint32(1+s.random(4)))
			for try := 0; err != nil && try < simAttempts; try++ { // there may be no leader yet
				harness.Pause(t.Context(), simPatience)
				err = p.compare(t.Context(), t, gates[s.random(simNodes)], uint32(1+s.random(4)))
			}
			require.NoError(t, err)
		}
		t.Logf("%d faults, %d steps, %d keys compared at the end", faults, steps, len(known))
		require.Greater(t, len(known), simClients)
	})
}

// step does something at random. false: it may or may not have been done.
func (p *past) step(ctx context.Context, s *sim, g *simGate) bool {
	if ctx.Err() != nil {
		return false
	}
	switch n := s.random(10); {
	case n < 5:
		permit, err := g.objs.Allow(ctx, ownerAsks(iam.PutObject, simBucket, object.Key(p.key)))
		if err != nil {
			return true // nothing was sent
		}
		v := pastVersion{body: fmt.Sprint(p.key, " ", s.random(1<<30))}
		res, err := g.objs.Put(ctx, objects.PutRequest{Permit: permit, Body: objects.Body{Reader: strings.NewReader(v.body), Size: int64(len(v.body))}})
		if err != nil {
			return false
		}
		v.id = object.VersionText(res.Version, res.NullVersion)
		p.versions = slices.Insert(p.versions, 0, v)
		return true
	case n < 8:
		which := s.random(len(p.versions) + 1)
		key := &metapb.DeleteKey{Key: p.key}
		if which > 0 {
			key.Version = p.versions[which-1].id
		}
		permit, err := g.objs.Allow(ctx, ownerAsks(iam.DeleteObject, simBucket, object.Key(p.key)))
		if err != nil {
			return true
		}
		res, err := g.objs.Delete(ctx, permit, []*metapb.DeleteKey{key})
		switch {
		case err != nil || res.Results[0].Failed:
			return false
		case which > 0:
			p.versions = slices.Delete(p.versions, which-1, which)
		default:
			p.versions = slices.Insert(p.versions, 0, pastVersion{id: object.VersionText(res.Results[0].Version, false), marker: true})
		}
		return true
	}
	_ = p.compare(ctx, s.t, g, uint32(1+s.random(4))) // without an answer it says nothing
	return true
}

// compare lists the versions in pages and reads each.
func (p *past) compare(ctx context.Context, t *testing.T, g *simGate, page uint32) error {
	var got []pastVersion
	q := &metapb.ListVersionsQuery{Prefix: p.key, Limit: page}
	for more := true; more; {
		a, err := g.objs.ListVersions(ctx, ownerAsks(iam.ListBucketVersions, simBucket, ""), q)
		if err != nil {
			return err
		}
		for _, e := range a.Entries {
			q.After, q.AfterVersion = e.Key, e.Row.Version
			if e.Key != p.key {
				continue // that only begins so
			}
			v := pastVersion{id: object.VersionText(e.Row.Version, e.Row.NullVersion), marker: e.Row.DeleteMarker}
			if !v.marker {
				if v.body, err = readVersion(ctx, g, p.key, v.id); err != nil {
					return err
				}
			}
			got = append(got, v)
		}
		more = a.Truncated
	}
	if !slices.Equal(p.versions, got) {
		t.Errorf("%s has %v, not %v", p.key, got, p.versions)
	}
	return nil
}

func readVersion(ctx context.Context, g *simGate, key, id string) (string, error) {
	ask := ownerAsks(iam.GetObject, simBucket, object.Key(key))
	ask.Version = id
	_, body, err := g.objs.Open(ctx, ask, objects.GetRequest{Version: id, WantBody: true},
		func(o *objects.Object) (uint64, uint64, error) { return 0, o.Size, nil })
	if err != nil {
		return "", err
	}
	defer body.Close()
	b, err := io.ReadAll(body)
	return string(b), err
}
