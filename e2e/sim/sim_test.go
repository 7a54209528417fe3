package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"minikv/coordinator/consensus"
	"minikv/e2e/harness"
	"minikv/gateway/objects"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/vfs"
)

// sim is a cluster in this process: coordinators with Raft in memory, volumes and gateways, each on
// a disk of its own in memory. Messages between them come late, or never, or their answers do; a
// node that crashes comes back on what its disk kept. It runs in a bubble of testing/synctest,
// where time passes only while everyone waits.
type sim struct {
	t         *testing.T
	wg        sync.WaitGroup // closing what has crashed
	agreement *agreementChecker

	inlineMax     int             // of the gateways: 0 in three of four clusters
	staging       objects.Staging // of the gateways: on where inlineMax is 0, in two of three such clusters
	snapshotBytes uint64          // of log between two snapshots
	day           time.Duration   // for lifecycle rules; 0: 24 h
	softDelete    time.Duration   // the default period; 0: off
	versions      bool            // in the bucket of histories
	encrypt       bool            // all objects, in half of the clusters
	trailing      uint64          // entries that stay behind one: few, so that snapshots travel
	blob          int             // the blob size
	coded         *simStripes     // nil: there is no erasure-coded pool
	coords        map[string]*simCoord
	vols          map[uint32]*simVol
	gates         []*simGate

	mu              sync.Mutex // guards what follows
	rng             *rand.Rand
	cut             map[link]bool
	dropResponse    map[link]bool  // the next answer to entries is lost
	loss            int            // percent of messages that are lost
	life            map[string]int // odd: the node is down; a crash makes another life
	stallNextLeader bool           // the disk of the coordinator that leads next
	slow            bool           // disks of coordinators
}

type link struct{ from, to string }

const (
	simNodes    = 3
	simDelayMax = 3 * time.Millisecond   // the latest that a message comes
	simTimeout  = 300 * time.Millisecond // who waits for a lost one gives up
	simQuiet    = time.Minute            // after which no question is on its way any more
	simShards   = 8
	simBlob     = 64 << 10
)

var errLost = errs.E("sim", errs.Unavailable, "the message was lost")

// coordinators are named c1 to c3, volumes v1 to v3, gateways g1 to g3.
func simName(letter string, i int) string { return fmt.Sprint(letter, i+1) }

// openSim starts a cluster and waits until it serves.
func openSim(t *testing.T, seed uint64, change ...func(*sim)) *sim {
	rng := rand.New(rand.NewPCG(seed, 3))
	s := &sim{
		t: t, rng: rng, cut: map[link]bool{}, dropResponse: map[link]bool{}, life: map[string]int{}, agreement: newAgreementChecker(t),
		coords: map[string]*simCoord{}, vols: map[uint32]*simVol{}, inlineMax: []int{0, 0, 0, object.InlineMax}[rng.IntN(4)],
		snapshotBytes: uint64(2<<10 + rng.IntN(30<<10)), trailing: uint64(1 + rng.IntN(20)), blob: simBlob,
	}
	if s.inlineMax == 0 && seed%3 > 0 { // a fifth of the small values stays inline, and the backlog is reached
		s.staging = objects.Staging{NewStores: true, Max: object.InlineMax, InlineMax: 128, BacklogBytes: 16 << 10}
	}
	for _, f := range change {
		f(s)
	}
	for i := range simNodes {
		c := &simCoord{s: s, name: simName("c", i), fs: vfs.NewMem()}
		s.coords[c.name] = c
		v := &simVol{s: s, name: simName("v", i), number: uint32(i + 1), fs: vfs.NewMem()}
		s.vols[v.number] = v
	}
	var voters []consensus.Member
	for n := range uint32(len(s.vols)) {
		s.vols[n+1].open()
	}
	for i := range simNodes {
		c := s.coords[simName("c", i)]
		c.open()
		voters = append(voters, consensus.Member{ID: c.current().ID(), Address: c.name, Voter: true})
	}
	if err := s.coords["c1"].current().Form(voters); err != nil {
		t.Fatal(err)
	}
	return s
}

// close ends everything; the bubble waits for it.
func (s *sim) close() {
	for _, g := range slices.Backward(s.gates) {
		g.close()
	}
	for _, v := range s.vols {
		v.crash()
	}
	for _, c := range s.coords {
		c.crash()
	}
	s.wg.Wait()
	harness.Pause(context.Background(), simQuiet)
}

// random is below n.
func (s *sim) random(n int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.rng.IntN(n)
}

// delivers says whether a message arrives at a running node, and in which life of it.
func (s *sim) delivers(from, to string) (life int, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	life = s.life[to]
	return life, life%2 == 0 && s.life[from]%2 == 0 && !s.cut[link{from, to}] && s.rng.IntN(100) >= s.loss
}

// call has a node do something for another one. sent says that it may have been done. Its answer
// counts only if it is alive still: what a crash took back was never said.
func (s *sim) call(ctx context.Context, from, to string, do func() error) (sent bool, err error) {
	s.delay(ctx)
	life, ok := s.delivers(from, to)
	if !ok {
		return false, s.timeOut(ctx)
	}
	err = do()
	s.delay(ctx)
	if _, ok := s.delivers(to, from); !ok || s.lifeOf(to) != life {
		return true, s.timeOut(ctx)
	}
	return true, err
}

func (s *sim) lifeOf(name string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.life[name]
}

func (s *sim) delay(ctx context.Context) {
	harness.Pause(ctx, time.Duration(s.random(int(simDelayMax))))
}

func (s *sim) timeOut(ctx context.Context) error {
	harness.Pause(ctx, simTimeout)
	return errLost
}

// markDown ends a node's life before its disk is looked at: what it does afterwards no one
// hears. false: it is down.
func (s *sim) markDown(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.life[name]%2 == 1 {
		return false
	}
	s.life[name]++
	return true
}

func (s *sim) markUp(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.life[name]++
}

func (s *sim) survival() vfs.Survival {
	s.mu.Lock()
	defer s.mu.Unlock()
	rules := vfs.Survivals
	r := rules[s.rng.IntN(len(rules))]
	r.Seed = s.rng.Uint64()
	return r
}
