package simulator

import (
	"cmp"
	"hash/fnv"
	"math/rand/v2"
	"net/netip"
	"path"
	"time"

	"github.com/hashicorp/raft"

	"minikv/e2e/internal/memnet"
	"minikv/internal/vfs"
)

// These are the limits within which slowness alone fails no request and starts no election, with
// the default settings. docs/guides/cluster.md states them.
const (
	// roundTripMax includes the time in the buffers of routers, in both directions.
	roundTripMax = 250 * time.Millisecond
	rateMin      = 20 * memnet.Mbit
	syncTimeMax  = 200 * time.Millisecond
)

// speedStream selects the random numbers for speeds, so that they leave the rest of a plan alone.
// With this value, the seeds 1 and 9 to 12, which every run of CI completes, are not slow.
const speedStream = 33

// speedPlan determines the lasting speeds of the home site's links and disks.
type speedPlan struct {
	seed      uint64
	bufferMax time.Duration // the largest buffer of a router
}

// drawSpeeds makes a third of all plans slow. Half of the slow clusters get no faults.
func (p *plan) drawSpeeds(seed uint64) {
	rng := rand.New(rand.NewPCG(seed, speedStream))
	p.features[slow] = rng.IntN(3) == 0
	p.features[onlySlow] = rng.IntN(2) == 0 && p.has(slow) && p.nodes > 1
	p.speeds = speedPlan{seed, pick(rng, []time.Duration{5 * time.Millisecond, 50 * time.Millisecond, 100 * time.Millisecond})}
	if p.has(onlySlow) {
		p.rounds = 0
		for name := range p.faults {
			p.faults[name] = false
		}
	}
}

// rand returns the random numbers for a place or a disk. They depend only on its name, so that a
// machine that is added later changes no other speed.
func (p speedPlan) rand(name string) *rand.Rand {
	h := fnv.New64a()
	_, _ = h.Write([]byte(name)) // never fails
	return rand.New(rand.NewPCG(p.seed, h.Sum64()))
}

// place is a zone or, without zones, a machine. Its machines share a line.
type place struct {
	line memnet.Line
	// distance is the round trip to the places that are nearer, without the time in buffers.
	distance time.Duration
}

func (p speedPlan) place(name string) place {
	// The rest of roundTripMax is for the jitter of all links, and the time to send a packet.
	const margin = 10 * time.Millisecond
	rng := p.rand(name)
	farthest := roundTripMax - margin - 2*p.bufferMax
	return place{
		line: memnet.Line{
			Up:     pick(rng, []memnet.Rate{rateMin, rateMin, 50 * memnet.Mbit, 1000 * memnet.Mbit}),
			Down:   pick(rng, []memnet.Rate{rateMin, 100 * memnet.Mbit, 1000 * memnet.Mbit}),
			Buffer: pick(rng, []time.Duration{p.bufferMax / 5, p.bufferMax}),
		},
		distance: pick(rng, []time.Duration{0, 2 * time.Millisecond, farthest / 4, farthest}),
	}
}

func (m *machine) isSlow() bool { return m.site.name == homeName && m.plan.has(slow) }

func (m *machine) placeName() string { return cmp.Or(m.zone, m.name) }

// drawSyncTime returns how long each sync of a new disk takes.
func (d *disk) drawSyncTime() time.Duration {
	m := d.machine
	if !m.isSlow() {
		return 0
	}
	syncTime := pick(m.plan.speeds.rand(d.String()), []time.Duration{0, time.Millisecond, 10 * time.Millisecond, syncTimeMax / 4, syncTimeMax})
	m.logf("plan", "%s syncs in %v", d, syncTime)
	return syncTime
}

// timeOf returns how long a file operation takes. Only the syncs that requests wait for take time;
// see vfs.Mem.SetSyncTime for the reason.
func (d *disk) timeOf(op vfs.Op) time.Duration {
	isLog := path.Ext(op.Path) == ".wal" && !d.mirrorsLog()
	if op.Kind == vfs.OpSync && (isLog || isSegment(op.Path)) {
		return d.syncTime
	}
	return 0
}

func (d *disk) mirrorsLog() bool { return d.machine.plan.disks > 1 }

// slowLog is a consensus.Witness that spends the time of the syncs that hold a sync.Mutex: those of
// terms and votes, and those of a log on several disks.
type slowLog struct{ disk *disk }

func (l slowLog) Storing(logs []*raft.Log) {
	switch {
	case logs == nil:
		time.Sleep(2 * l.disk.syncTime) // a file and its directory
	case l.disk.mirrorsLog():
		time.Sleep(l.disk.syncTime)
	}
}

func (slowLog) Stands(uint64)      {}
func (slowLog) Applying(*raft.Log) {}

// limitLinks gives the links between the site's machines their speeds. Clients and other sites
// reach each machine at full speed. The caller must hold st.mu.
func (st *site) limitLinks() {
	var all []netip.Addr
	hosts, places := map[string][]netip.Addr{}, map[netip.Addr]string{}
	for _, m := range st.machines {
		name := m.placeName()
		all, hosts[name], places[m.ip] = append(all, m.ip), append(hosts[name], m.ip), name
	}
	callAll(st.unlimit)()
	st.unlimit = nil
	distances := map[string]time.Duration{}
	for name, ips := range hosts {
		p := st.plan.speeds.place(name)
		p.line.Peers, distances[name] = all, p.distance
		st.unlimit = append(st.unlimit, st.network.Limit(p.line, ips...))
	}
	st.unlimit = append(st.unlimit, st.network.Disturb(func(from, to netip.Addr) memnet.Link {
		a, b := places[from], places[to]
		if a == "" || b == "" || a == b {
			return memnet.Link{}
		}
		return memnet.Link{Latency: max(distances[a], distances[b]) / 2}
	}))
}

func (m *machine) logPlace() {
	p := m.plan.speeds.place(m.placeName())
	m.logf("plan", "%s is %v away, with %d Mbit/s up, %d down, and a buffer of %v",
		m.name, p.distance, p.line.Up/memnet.Mbit, p.line.Down/memnet.Mbit, p.line.Buffer)
}
