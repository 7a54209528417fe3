package linkprobe

import (
	"context"
	"sync"
	"time"

	"minikv/internal/cluster/election"
	"minikv/internal/cluster/leadership"
	"minikv/internal/throttle"
	"minikv/proto/coordpb"
)

// sampleEvery is the interval at which a Monitor reads its node's state and starts the probes that
// are due. It is also the resolution of a lag.
const sampleEvery = 250 * time.Millisecond

// Config connects a Monitor to its node. All fields are required.
type Config struct {
	Node, Address string
	Gateway       bool
	Witness       bool // the node has only the coordinator role
	Election      election.Timeout

	// Coordinators returns the RPC addresses of the coordinators, and Probe calls one of them.
	Coordinators func() []string
	Probe        func(ctx context.Context, address string, r *coordpb.StatusRequest) (*coordpb.StatusReply, error)
	// Volumes returns the names of the nodes with volumes, by RPC address, and Ping calls one of them.
	Volumes func() map[string]string
	Ping    func(ctx context.Context, address, node string) error
	// Sample returns the state of the node. It must not wait for a disk or another node.
	Sample func() Sample
}

// Sample is the state of a node. Without the coordinator role, only MovedBytes is set.
type Sample struct {
	MovedBytes  uint64 // read and written by the volumes and the Raft log since the start
	Coordinator string // the coordinator's incarnation
	Leads       bool
	CommitIndex uint64
	Sync        time.Duration // the shortest append to the log since the previous sample, or 0
	Handover    leadership.Handover
}

// Monitor probes the peers of a node, and keeps the views that it learns. It is safe for concurrent
// use.
type Monitor struct {
	cfg Config

	mu          sync.Mutex // guards the fields below
	began       time.Time  // zero until Run is called
	last        Sample
	network     backlog
	disk        backlog
	loadedUntil time.Time // until when the transfers of other nodes may fill links
	sync        floor
	commits     commitMarks
	handover    leadership.Handover // the latest one of any coordinator
	peers       map[string]*peer    // by address
	views       map[string]heard    // of other nodes, by name
}

// New returns a Monitor, which probes nothing until Run is called.
func New(cfg Config) *Monitor {
	return &Monitor{
		cfg: cfg, network: backlog{rate: slowLinkRate}, disk: backlog{rate: slowDiskRate},
		peers: map[string]*peer{}, views: map[string]heard{},
	}
}

// Run probes the peers until ctx ends.
func (m *Monitor) Run(ctx context.Context) {
	var probes sync.WaitGroup
	defer probes.Wait()
	var listed time.Time
	for {
		m.record(m.cfg.Sample())
		if time.Since(listed) >= probeSoon {
			listed = time.Now()
			m.listPeers()
		}
		for _, p := range m.duePeers() {
			probes.Go(func() { m.probe(ctx, p) })
		}
		if throttle.Sleep(ctx, sampleEvery) != nil {
			return
		}
	}
}

func (m *Monitor) record(s Sample) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	if m.began.IsZero() {
		m.began, m.last = now, s
	}
	moved := s.MovedBytes - min(s.MovedBytes, m.last.MovedBytes) // the sum falls when a volume closes
	m.network.add(moved, now)
	m.disk.add(moved, now)
	if s.Sync > 0 {
		m.sync.add(s.Sync, m.disk.loaded(now), now)
	}
	m.commits = m.commits.add(s.CommitIndex, now)
	m.learnHandover(s.Handover, now)
	m.last = s
}

// Answer returns a coordinator's reply to a probe. The caller adds its name and its last index.
func (m *Monitor) Answer(r *coordpb.StatusRequest) *coordpb.StatusReply {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	m.learn(r.View, now)
	own := m.ownView(now)
	if r.Survey {
		own.Commits = m.commits.toProto(now)
	}
	reply := &coordpb.StatusReply{Views: []*coordpb.NodeView{own}, Transferring: m.anyTransferring(now)}
	wanted := func(v *coordpb.NodeView) bool { return v.Node != r.View.Node && (r.Survey || failsToReach(v, r.View)) }
	reply.Views = append(reply.Views, m.freshViews(now, wanted)...)
	return reply
}

// Picture returns what this node knows, without asking others.
func (m *Monitor) Picture() *Picture {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	others := m.freshViews(now, func(*coordpb.NodeView) bool { return true })
	p := &Picture{
		Views: append(others, m.ownView(now)), names: map[string]string{m.last.Coordinator: m.cfg.Node},
		handover: m.handover, lagMax: m.lagMax(),
	}
	for _, peer := range m.peers {
		if peer.incarnation != "" {
			p.names[peer.incarnation] = peer.name
		}
	}
	p.sort()
	return p
}

// Survey asks all coordinators for the views that they know, so that every node that reaches one of
// them gets the same Picture. It also measures their lag.
func (m *Monitor) Survey(ctx context.Context) *Picture {
	addresses := m.cfg.Coordinators()
	results := make([]result, len(addresses))
	var wg sync.WaitGroup
	for i, address := range addresses {
		wg.Go(func() { results[i] = m.ask(ctx, address, true) })
	}
	wg.Wait()
	var histories []commitMarks
	for i, r := range results {
		if r.err != nil { // ctx is too short to judge a link by
			continue
		}
		m.finishSurvey(addresses[i], r)
		if views := r.reply.Views; len(views) > 0 {
			histories = append(histories, commitMarksOf(views[0].Commits, r.ended))
		}
	}
	p := m.Picture()
	p.lags = map[string]time.Duration{}
	for _, r := range results {
		if r.err != nil {
			continue
		}
		id := r.reply.Incarnation
		p.names[id] = r.reply.Node
		for _, commits := range histories {
			p.lags[id] = max(p.lags[id], commits.lag(r.reply.LastIndex, r.began))
		}
	}
	return p
}

// lagMax returns the lag beyond which a coordinator does not keep up.
func (m *Monitor) lagMax() time.Duration { return m.cfg.Election.Scale(time.Second) }
