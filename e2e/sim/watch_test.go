package sim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	hist "minikv/e2e/history"
	"minikv/gateway"
	"minikv/gateway/keyring"
	"minikv/internal/changestream"
)

// pipePort is a listener in memory.
type pipePort struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func (p *pipePort) Addr() net.Addr { return &net.TCPAddr{} }
func (p *pipePort) Close() error   { p.once.Do(func() { close(p.closed) }); return nil }

func (p *pipePort) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p *pipePort) dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	p.conns <- server
	return client, nil
}

// openREST opens a gateway with a REST port on the node of g.
func (s *sim) openREST(g *simGate) (*http.Client, *gateway.Gateway) {
	port := &pipePort{conns: make(chan net.Conn), closed: make(chan struct{})}
	gate, err := gateway.Open(s.t.Context(), gateway.Options{
		Accounts: simAccounts(), Connect: gateway.Connected(g.meta, simVolumes{s, g.name}), REST: port, PlaintextBasic: true,
		RESTBucket: simBucket, RESTBucketOnDemand: true,
		RingSlots: []keyring.Slot{keyring.File{Read: func() ([]byte, error) { return make([]byte, 32), nil }}},
	})
	require.NoError(s.t, err)
	return &http.Client{Transport: &http.Transport{DialContext: port.dial, DisableKeepAlives: true}}, gate
}

// simWatcher follows the feed through any gateway.
type simWatcher struct {
	t    *testing.T
	at   string
	seen []changestream.Change
}

var errCaughtUp = errors.New("caught up")

// read reads one stream, and reports whether the server has ended it because it has sent
// everything.
func (w *simWatcher) read(ctx context.Context, client *http.Client, follow bool) bool {
	r, _ := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprint("http://gateway/watch?follow=", follow), nil)
	r.SetBasicAuth(simRoot.key, simRoot.secret)
	r.Header.Set("Last-Event-ID", w.at)
	resp, err := client.Do(r)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		assert.GreaterOrEqual(w.t, resp.StatusCode, http.StatusInternalServerError)
		return false
	}
	return errCaughtUp == changestream.Read(resp.Body, func(e changestream.Event) error {
		if e.Type == changestream.EventError {
			assert.Contains(w.t, string(e.Data), `"status":50`)
			return nil
		}
		if w.at = e.ID; e.Type == changestream.EventEnd {
			return errCaughtUp
		}
		if e.Type != "" {
			w.seen = append(w.seen, changestream.Change{})
			assert.NoError(w.t, json.Unmarshal(e.Data, &w.seen[len(w.seen)-1]))
		}
		return nil
	})
}

// TestSimulatedWatchers: while nodes fail, watchers move from gateway to gateway. Each sees every
// change once, in one order, and those changes add up to the bucket (I17).
//
//ci:part simulated
func TestSimulatedWatchers(t *testing.T) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	synctest.Test(t, func(t *testing.T) {
		s := openSim(t, seed, func(s *sim) { s.versions, s.encrypt = seed%2 == 0, false })
		defer s.close()
		gates := s.openGates()
		var ports []*http.Client
		for _, g := range gates {
			client, gate := s.openREST(g)
			defer gate.Close()
			ports = append(ports, client)
		}
		watchers := []*simWatcher{{t: t}, {t: t}, {t: t}}
		catchUp := func() {
			for i, w := range watchers {
				for tries := 0; !w.read(t.Context(), ports[i], false); tries++ {
					require.Less(t, tries, 100)
					harness.Pause(t.Context(), time.Second)
				}
			}
		}
		catchUp()

		faulty, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		var wg sync.WaitGroup
		for _, w := range watchers {
			wg.Go(func() {
				for ; faulty.Err() == nil; harness.Pause(faulty, time.Duration(s.random(int(time.Second)))) {
					ctx, leave := context.WithTimeout(faulty, time.Duration(s.random(int(4*time.Second))))
					w.read(ctx, ports[s.random(simNodes)], true)
					leave()
				}
			})
		}
		var acknowledged sync.Map // sizes, which no two puts share
		for i := range simNodes {
			wg.Go(func() {
				for size := uint64(i); faulty.Err() == nil; size += simNodes {
					store, key := simStore{gates[s.random(simNodes)]}, fmt.Sprint("k", s.random(5))
					if s.random(4) == 0 {
						_ = store.Delete(faulty, key, hist.Condition{})
					} else if store.Put(faulty, key, make([]byte, size), hist.Condition{}) == nil {
						acknowledged.Store(size, true)
					}
					harness.Pause(faulty, 100*time.Millisecond)
				}
			})
		}
		faults := s.faults(faulty)
		s.heal()
		wg.Wait()
		harness.Pause(t.Context(), 10*time.Second) // writes whose outcome was unknown
		catchUp()

		replayed, puts := map[string]string{}, map[uint64]int{}
		for i, c := range watchers[0].seen {
			id, err := changestream.ParseID(c.ID)
			require.NoError(t, err)
			require.EqualValues(t, i+1, id.Number)
			if delete(replayed, c.Key); c.Size != nil {
				replayed[c.Key] = c.ETag
				puts[*c.Size]++
				require.Equal(t, 1, puts[*c.Size])
			}
		}
		acknowledged.Range(func(size, _ any) bool { return assert.Contains(t, puts, size) })
		require.Equal(t, watchers[0].seen, watchers[1].seen)
		require.Equal(t, watchers[0].seen, watchers[2].seen)
		page, err := simStore{gates[0]}.List(t.Context(), "", "", 100)
		require.NoError(t, err)
		listed := map[string]string{}
		for _, o := range page.Objects {
			listed[o.Key] = o.ETag
		}
		require.Equal(t, listed, replayed)
		t.Logf("%d faults, %d changes", faults, len(watchers[0].seen))
	})
}
