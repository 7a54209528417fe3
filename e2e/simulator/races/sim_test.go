package races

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

// sim is a cluster in this process: coordinators with an in-memory Raft transport, volumes and
// gateways. Each coordinator and volume has its own in-memory disk. Requests and responses between
// nodes can be delayed or lost, and a crashed node restarts with the data that its disk has kept. A
// sim runs in a testing/synctest bubble, where time advances only while all goroutines are blocked.
type sim struct {
	t         *testing.T
	wg        sync.WaitGroup // waits for crashed nodes to finish closing
	agreement *agreementChecker

	inlineMax int // the gateways' inline limit; 0 in three of four clusters
	// staging configures the gateways. It is on in two of three clusters whose inlineMax is 0.
	staging       objects.Staging
	snapshotBytes uint64        // bytes of Raft log between two snapshots
	day           time.Duration // the length of a day for lifecycle rules; 0 means 24 hours
	softDelete    time.Duration // the default soft delete period; 0 turns it off
	versions      bool          // whether simBucket has versioning
	encrypt       bool          // whether the gateways encrypt all objects
	// trailing is the number of Raft log entries that are kept after a snapshot. It is small, so that
	// the leader has to send snapshots.
	trailing uint64
	blob     int         // the blob size
	coded    *simStripes // nil if there is no erasure-coded pool
	coords   map[string]*simCoord
	vols     map[uint32]*simVol
	gates    []*simGate

	mu           sync.Mutex // guards the fields below
	rng          *rand.Rand
	cut          map[link]bool
	dropResponse map[link]bool // links whose next AppendEntries response is dropped
	loss         int           // the percentage of messages that are lost
	// life counts the crashes and restarts of each node, so it is odd while the node is down. Each
	// even value identifies one "life", from a start to the next crash.
	life            map[string]int
	stallNextLeader bool // whether the next leader's first append is delayed
	slow            bool // whether the coordinators' disks are slow
}

type link struct{ from, to string }

const (
	simNodes    = 3
	simDelayMax = 3 * time.Millisecond   // the longest delay of a message
	simTimeout  = 300 * time.Millisecond // how long a sender waits before it gives up on a lost message
	simQuiet    = time.Minute            // long enough for all requests in flight to end
	simShards   = 8
	simBlob     = 64 << 10
)

var errLost = errs.E("sim", errs.Unavailable, "the message was lost")

// simName returns the name of node i of a role. Coordinators are named c1 to c3, volumes v1 to v3,
// and gateways g1 to g3.
func simName(letter string, i int) string { return fmt.Sprint(letter, i+1) }

// openSim starts a cluster and waits until it serves.
func openSim(t *testing.T, seed uint64, change ...func(*sim)) *sim {
	rng := rand.New(rand.NewPCG(seed, 3))
	s := &sim{
		t: t, rng: rng, cut: map[link]bool{}, dropResponse: map[link]bool{}, life: map[string]int{}, agreement: newAgreementChecker(t),
		coords: map[string]*simCoord{}, vols: map[uint32]*simVol{}, inlineMax: []int{0, 0, 0, object.InlineMax}[rng.IntN(4)],
		snapshotBytes: uint64(2<<10 + rng.IntN(30<<10)), trailing: uint64(1 + rng.IntN(20)), blob: simBlob,
	}
	// With these limits, about a fifth of the small values stay inline, and the staging backlog fills
	// up.
	if s.inlineMax == 0 && seed%3 > 0 {
		s.staging = objects.Staging{On: true, Max: object.InlineMax, InlineMax: 128, BacklogBytes: 16 << 10}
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

// close stops all nodes and lets their goroutines end, because the synctest bubble waits for them.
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

// random returns a random number in [0, n).
func (s *sim) random(n int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.rng.IntN(n)
}

// delivers reports whether a message between two nodes arrives, and returns the receiver's life
// number.
func (s *sim) delivers(from, to string) (life int, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	life = s.life[to]
	return life, life%2 == 0 && s.life[from]%2 == 0 && !s.cut[link{from, to}] && s.rng.IntN(100) >= s.loss
}

// call simulates an RPC between two nodes, with do as the handler. sent reports whether the handler
// ran. The response is dropped if the receiver has crashed since the request arrived, because the
// crash may have undone the handler's work.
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

// markDown ends a node's current life, so that its further messages are dropped. It must be called
// before the node's disk is cloned. It returns false if the node is already down.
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
