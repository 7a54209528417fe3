package linkprobe

import (
	"context"
	"maps"
	"slices"
	"time"

	"minikv/internal/cluster/rpc"
	"minikv/internal/errs"
	"minikv/proto/coordpb"
)

const (
	// probeEvery is the interval between the probes of a coordinator. Each costs about 600 bytes.
	probeEvery = 5 * time.Second
	// probeSoon replaces it while something is wrong with the peer or the link.
	probeSoon = time.Second
	// pingEveryMax is the longest interval between the probes of a node without a coordinator. Up to
	// that limit, a gateway probes only one such node in each probeEvery.
	pingEveryMax = 30 * time.Second
	probeTimeout = 2 * time.Second
	// failingFrom is how long the probes of a peer must fail before a view says so.
	failingFrom = 3 * time.Second
	// firstProbes is the number of probes that follow each other soon at first, because the very first
	// one also waits for the connection.
	firstProbes = 2
)

// peer is another node, at one address. Monitor.mu guards the fields that change.
type peer struct {
	address     string
	name        string // empty until it is known
	incarnation string // of its coordinator, once that has responded
	coordinator bool
	every       time.Duration

	next    time.Time // when the next probe is due
	running bool
	answers int

	roundTrip   floor
	failedSince time.Time // the start of the first of the probes that have failed in a row
	failing     bool      // they have failed for failingFrom
	cause       string
	lag         time.Duration // of its Raft log, at the latest probe
	behindSince time.Time     // since when each probe has found its Raft log too far behind
}

// result is the outcome of one probe.
type result struct {
	reply        *coordpb.StatusReply // nil for a node without a coordinator
	err          error
	began, ended time.Time
}

// listPeers updates the peers: the coordinators and, for a gateway, the nodes with volumes.
func (m *Monitor) listPeers() {
	coordinators := m.cfg.Coordinators()
	volumes := map[string]string{}
	if m.cfg.Gateway {
		volumes = m.cfg.Volumes()
	}
	maps.DeleteFunc(volumes, func(address, _ string) bool { return slices.Contains(coordinators, address) })
	m.mu.Lock()
	defer m.mu.Unlock()
	listed := map[string]*peer{}
	list := func(p peer) {
		if p.address == m.cfg.Address || p.name == m.cfg.Node {
			return
		}
		listed[p.address] = &p
		if was := m.peers[p.address]; was != nil && was.isSame(&p) {
			was.every = p.every
			listed[p.address] = was
		}
	}
	for _, address := range coordinators {
		list(peer{address: address, coordinator: true, every: probeEvery})
	}
	for address, name := range volumes {
		list(peer{address: address, name: name, every: min(time.Duration(len(volumes))*probeEvery, pingEveryMax)})
	}
	m.peers = listed
}

// isSame reports whether a peer that is newly listed at the address of p is the same node.
func (p *peer) isSame(listed *peer) bool {
	return p.coordinator == listed.coordinator && (p.coordinator || p.name == listed.name)
}

// duePeers returns the peers that are to be probed now, and marks their probes as running.
func (m *Monitor) duePeers() (due []*peer) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	for _, p := range m.peers {
		if !p.running && !now.Before(p.next) {
			p.running, p.next = true, now.Add(p.every)
			due = append(due, p)
		}
	}
	return due
}

func (m *Monitor) probe(ctx context.Context, p *peer) {
	ctx, cancel := context.WithTimeout(ctx, m.cfg.Election.ScaleStatus(probeTimeout))
	defer cancel()
	var r result
	if p.coordinator {
		r = m.ask(ctx, p.address, false)
	} else {
		r.began = time.Now()
		r.err = m.cfg.Ping(ctx, p.address, p.name)
		r.ended = time.Now()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	p.running = false
	if r.err == nil {
		m.learnReply(r)
		m.succeeded(p, r)
	} else if isSilence(r.err) {
		m.failed(p, r)
	}
}

// isSilence reports whether a probe failed because no node, or the wrong one, responded.
func isSilence(err error) bool {
	return slices.Contains([]errs.Kind{errs.Unavailable, errs.Timeout, errs.AccessDenied, errs.Conflict}, errs.KindOf(err))
}

// ask sends this node's view to a coordinator.
func (m *Monitor) ask(ctx context.Context, address string, survey bool) (r result) {
	m.mu.Lock()
	request := &coordpb.StatusRequest{View: m.ownView(time.Now()), Survey: survey}
	m.mu.Unlock()
	r.began = time.Now()
	r.reply, r.err = m.cfg.Probe(ctx, address, request)
	r.ended = time.Now()
	return r
}

func (m *Monitor) finishSurvey(address string, r result) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.learnReply(r)
	if p := m.peers[address]; p != nil && p.coordinator {
		m.succeeded(p, r)
	}
}

// learnReply records what a coordinator has said about the cluster. The caller must hold m.mu.
func (m *Monitor) learnReply(r result) {
	for _, v := range r.reply.GetViews() {
		m.learn(v, r.ended)
	}
	if r.reply.GetTransferring() {
		m.loadedUntil = r.ended.Add(probeEvery + probeTimeout)
	}
}

// succeeded records a response of p. The caller must hold m.mu.
func (m *Monitor) succeeded(p *peer, r result) {
	loaded := m.anyTransferring(r.ended) || r.ended.Before(m.loadedUntil)
	p.roundTrip.add(r.ended.Sub(r.began), loaded, r.ended)
	p.answers++
	p.failedSince, p.cause = time.Time{}, ""
	m.setFailing(p, false)
	if r.reply == nil {
		return
	}
	p.name, p.incarnation = r.reply.Node, r.reply.Incarnation
	p.lag = m.commits.lag(r.reply.LastIndex, r.began)
	behind := m.last.Leads && p.lag > m.lagMax()
	if !behind {
		p.behindSince = time.Time{}
	} else if p.behindSince.IsZero() {
		p.behindSince = r.began
	}
	self := &coordpb.NodeView{Node: m.cfg.Node, Address: m.cfg.Address}
	cutOff := m.last.Leads && slices.ContainsFunc(r.reply.Views, func(v *coordpb.NodeView) bool { return failsToReach(v, self) })
	if behind || cutOff || p.answers < firstProbes {
		p.hurry(r.began)
	}
}

// failed records that p has not responded. The caller must hold m.mu.
func (m *Monitor) failed(p *peer, r result) {
	if p.failedSince.IsZero() {
		p.failedSince = r.began
	}
	p.cause = rpc.WhySilent(r.err)
	p.behindSince = time.Time{}
	m.setFailing(p, r.ended.Sub(p.failedSince) >= failingFrom)
	p.hurry(r.began)
}

// setFailing sets the state of a link, and tells all coordinators of a change at once. The caller
// must hold m.mu.
func (m *Monitor) setFailing(p *peer, failing bool) {
	if p.failing == failing {
		return
	}
	p.failing = failing
	for _, other := range m.peers {
		if other.coordinator {
			other.next = time.Time{}
		}
	}
}

// hurry brings the probe forward that follows the one that began at the given time.
func (p *peer) hurry(began time.Time) {
	if soon := began.Add(probeSoon); soon.Before(p.next) {
		p.next = soon
	}
}

// Reaches reports whether the latest probe of the coordinator at an address succeeded. Unless node
// is empty, that node must have responded.
func (m *Monitor) Reaches(address, node string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.peers[address]
	return p != nil && p.responds() && (node == "" || node == p.name)
}

// FollowerLags returns the lag of each coordinator that has responded to its latest probe, by node.
// It returns none unless this node is the leader.
func (m *Monitor) FollowerLags() map[string]time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	lags := map[string]time.Duration{}
	for _, p := range m.peers {
		if m.last.Leads && p.responds() && p.name != m.cfg.Node {
			lags[p.name] = p.lag
		}
	}
	return lags
}

// responds reports whether p is a coordinator that has responded to its latest probe.
func (p *peer) responds() bool { return p.incarnation != "" && p.failedSince.IsZero() }
