package linkprobe

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"minikv/internal/cluster/leadership"
	"minikv/proto/coordpb"
)

const (
	// viewFresh is how long a view counts, and with it its node as running.
	viewFresh = 3 * probeEvery
	viewsMax  = 1024 // as many nodes as the leader keeps heartbeats of
	// A view has at most linksMax links, so that probes stay small in a large cluster, and causes of
	// at most causeRunesMax characters. A larger one than viewBytesMax is ignored.
	linksMax      = 32
	causeRunesMax = 160
	viewBytesMax  = 32 << 10
)

// heard is the view of another node.
type heard struct {
	view *coordpb.NodeView
	at   time.Time // when the node produced it
}

func millis(d time.Duration) uint32 { return uint32(min(max(0, d.Milliseconds()), math.MaxUint32)) }
func micros(d time.Duration) uint32 { return uint32(min(d.Microseconds(), math.MaxUint32)) }

func fromMillis(n uint32) time.Duration { return time.Duration(n) * time.Millisecond }
func fromMicros(n uint32) time.Duration { return time.Duration(n) * time.Microsecond }

// ownView returns this node's view. The caller must hold m.mu.
func (m *Monitor) ownView(now time.Time) *coordpb.NodeView {
	v := &coordpb.NodeView{
		Node: m.cfg.Node, Address: m.cfg.Address, Gateway: m.cfg.Gateway, Witness: m.cfg.Witness, Leads: m.last.Leads,
		Transferring: m.transferring(now), SyncUs: micros(m.sync.Value()), SyncSettled: m.sync.settled(),
		UptimeS: uint32(now.Sub(cmp.Or(m.began, now)).Seconds()),
	}
	if h := m.handover; h.IsRecent(now) {
		v.Handover = &coordpb.Handover{Term: h.Term, Reason: string(h.Reason), AgeMs: millis(now.Sub(h.At))}
	}
	for _, p := range slices.SortedFunc(maps.Values(m.peers), compareRelevance) {
		link := p.link(now)
		listed := slices.IndexFunc(v.Links, func(l *coordpb.Link) bool { return l.Node == link.Node })
		switch {
		case link.Node == m.cfg.Node, p.answers == 0 && !p.failing:
		case listed >= 0 && v.Links[listed].FailingMs > 0: // one address of a node that works is enough
			v.Links[listed] = link
		case listed < 0 && len(v.Links) < linksMax:
			v.Links = append(v.Links, link)
		}
	}
	return v
}

// compareRelevance puts the coordinators first, and then the peers that fail.
func compareRelevance(a, b *peer) int {
	rank := func(p *peer) int { return slices.Index([]bool{p.coordinator, p.failing, true}, true) }
	return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.address, b.address))
}

func (p *peer) link(now time.Time) *coordpb.Link {
	l := &coordpb.Link{Node: cmp.Or(p.name, p.address), RoundTripUs: micros(p.roundTrip.Value())}
	if p.failing {
		cause := []rune(p.cause)
		l.FailingMs, l.Cause = millis(now.Sub(p.failedSince)), string(cause[:min(len(cause), causeRunesMax)])
	}
	if !p.behindSince.IsZero() {
		l.BehindMs = max(1, millis(now.Sub(p.behindSince)))
	}
	return l
}

// learn records the view of another node, unless a newer one is known. The caller must hold m.mu.
func (m *Monitor) learn(v *coordpb.NodeView, received time.Time) {
	at := received.Add(-fromMillis(v.AgeMs))
	if v.Node == m.cfg.Node || at.Before(m.views[v.Node].at) || proto.Size(v) > viewBytesMax {
		return
	}
	if _, known := m.views[v.Node]; !known {
		maps.DeleteFunc(m.views, func(_ string, h heard) bool { return received.Sub(h.at) > viewFresh })
		if len(m.views) == viewsMax {
			return
		}
	}
	m.views[v.Node] = heard{v, at}
	if h := v.Handover; h != nil {
		m.learnHandover(leadership.Handover{Term: h.Term, Reason: leadership.Reason(h.Reason), At: at.Add(-fromMillis(h.AgeMs))}, received)
	}
}

// learnHandover records h if it is the latest handover. Terms order them, because the time of one
// shifts a little whenever it is passed on. The caller must hold m.mu.
func (m *Monitor) learnHandover(h leadership.Handover, now time.Time) {
	repeated := h.Term == m.handover.Term && h.At.Sub(m.handover.At) > viewFresh // after a failed attempt
	if h.Term > m.handover.Term || repeated || (h.IsRecent(now) && !m.handover.IsRecent(now)) {
		m.handover = h
	}
}

// freshViews returns copies of the wanted fresh views of other nodes. The caller must hold m.mu.
func (m *Monitor) freshViews(now time.Time, wanted func(*coordpb.NodeView) bool) (all []*coordpb.NodeView) {
	for _, h := range m.views {
		if age := now.Sub(h.at); age <= viewFresh && wanted(h.view) {
			v := proto.CloneOf(h.view)
			v.AgeMs = millis(age)
			v.Commits, v.Handover = nil, nil
			all = append(all, v)
		}
	}
	return all
}

// anyTransferring reports whether this node, or one whose view it has, may be filling links. Nodes
// can share a link, so that affects all round trips. The caller must hold m.mu.
func (m *Monitor) anyTransferring(now time.Time) bool {
	for _, h := range m.views {
		if h.view.Transferring && now.Sub(h.at) <= viewFresh {
			return true
		}
	}
	return m.transferring(now)
}

// transferring reports whether this node may be filling links, with blobs or with the log or
// snapshot for a follower that catches up. The caller must hold m.mu.
func (m *Monitor) transferring(now time.Time) bool {
	for _, p := range m.peers {
		if !p.behindSince.IsZero() {
			return true
		}
	}
	return m.network.loaded(now)
}

// linkTo returns the link of one node to another, or nil if it has none.
func linkTo(from, to *coordpb.NodeView) *coordpb.Link {
	for _, name := range []string{to.GetNode(), to.GetAddress()} {
		for _, l := range from.GetLinks() {
			if l.Node == name {
				return l
			}
		}
	}
	return nil
}

func failsToReach(from, to *coordpb.NodeView) bool { return linkTo(from, to).GetFailingMs() > 0 }
