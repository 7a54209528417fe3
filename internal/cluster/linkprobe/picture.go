package linkprobe

import (
	"cmp"
	"slices"
	"time"

	"minikv/internal/cluster/leadership"
	"minikv/proto/coordpb"
)

const (
	// startGrace is how long a node must have run before a peer that fails to reach it shows a broken
	// link. Until then, the peer may not have noticed its start.
	startGrace = 15 * time.Second
	// A voter that lags too much is catching up if it has started within restartedWithin, or if its
	// lag is longLag times the limit. Otherwise it must have lagged for behindFrom, so that a single
	// slow sync does not count.
	restartedWithin = time.Minute
	longLag         = 5
	behindFrom      = 3 * time.Second
)

// Picture holds the fresh views that one node knows. Nodes of older releases have none.
type Picture struct {
	Views []*coordpb.NodeView // sorted by node

	names    map[string]string        // of the coordinators' nodes, by incarnation
	lags     map[string]time.Duration // by incarnation; only Monitor.Survey measures them
	lagMax   time.Duration
	handover leadership.Handover
}

// Link is one direction between two nodes.
type Link struct {
	From, To  string
	RoundTrip time.Duration // 0 if it is unknown
	Failing   bool          // To does not respond to From
	Broken    bool          // the same, although To is running
	Cause     string
}

func (p *Picture) sort() {
	slices.SortFunc(p.Views, func(a, b *coordpb.NodeView) int { return cmp.Compare(a.Node, b.Node) })
}

// view returns the view of the node with the given name or address, or nil.
func (p *Picture) view(node string) *coordpb.NodeView {
	i := slices.IndexFunc(p.Views, func(v *coordpb.NodeView) bool { return v.Node == node })
	if i < 0 {
		i = slices.IndexFunc(p.Views, func(v *coordpb.NodeView) bool { return v.Address == node })
	}
	if i < 0 {
		return nil
	}
	return p.Views[i]
}

// Links returns the links of all views, sorted by their ends.
func (p *Picture) Links() (all []Link) {
	for _, from := range p.Views {
		first := len(all)
		for _, l := range from.Links {
			to := p.view(l.Node)
			if to != nil && linkTo(from, to) != l { // the node responds at another address
				continue
			}
			all = append(all, Link{
				From: from.Node, To: cmp.Or(to.GetNode(), l.Node), RoundTrip: fromMicros(l.RoundTripUs),
				Failing: l.FailingMs > 0, Broken: isBroken(from, to), Cause: l.Cause,
			})
		}
		slices.SortFunc(all[first:], func(a, b Link) int { return cmp.Compare(a.To, b.To) })
	}
	return all
}

// isBroken reports whether one node fails to reach another that is known to be running. A node that
// has just stopped or started also leaves failed probes beside a fresh view.
func isBroken(from, to *coordpb.NodeView) bool {
	if to == nil || !failsToReach(from, to) {
		return false
	}
	fromAge, toAge := fromMillis(from.AgeMs), fromMillis(to.AgeMs)
	failingFor := fromAge + fromMillis(linkTo(from, to).FailingMs)
	heardSince := toAge+probeTimeout < failingFor
	ranFor := time.Duration(to.UptimeS)*time.Second + toAge - fromAge
	return heardSince && ranFor >= startGrace
}

// Leader returns the node with the newest view that says that it leads, or "" if there is none.
func (p *Picture) Leader() string {
	var newest *coordpb.NodeView
	for _, v := range p.Views {
		if v.Leads && (newest == nil || v.AgeMs < newest.AgeMs) {
			newest = v
		}
	}
	return newest.GetNode()
}

// NameOf returns the name of the node at an address. It returns any other argument unchanged.
func (p *Picture) NameOf(address string) string { return cmp.Or(p.view(address).GetNode(), address) }

// Sync returns the sync time of a node's Raft log, or 0 if it is unknown.
func (p *Picture) Sync(node string) time.Duration { return fromMicros(p.view(node).GetSyncUs()) }

// RoundTrip returns the shorter of the round-trip times that two nodes have measured to each other,
// or 0 if neither has.
func (p *Picture) RoundTrip(a, b string) time.Duration {
	there := linkTo(p.view(a), &coordpb.NodeView{Node: b}).GetRoundTripUs()
	back := linkTo(p.view(b), &coordpb.NodeView{Node: a}).GetRoundTripUs()
	return fromMicros(min(cmp.Or(there, back), cmp.Or(back, there)))
}

// Lag returns the age of the oldest committed entry that a coordinator lacks, and whether it is
// catching up or cannot keep up.
func (p *Picture) Lag(incarnation string) (lag time.Duration, behind bool) {
	lag = p.lags[incarnation]
	if lag <= p.lagMax {
		return lag, false
	}
	node := p.names[incarnation]
	v := p.view(node)
	restarted := v != nil && time.Duration(v.UptimeS)*time.Second < restartedWithin
	return lag, restarted || lag > longLag*p.lagMax || p.behindFor(node) >= behindFrom
}

// behindFor returns for how long the leader has found a node's Raft log too far behind.
func (p *Picture) behindFor(node string) time.Duration {
	return fromMillis(linkTo(p.view(p.Leader()), &coordpb.NodeView{Node: node}).GetBehindMs())
}

// Cluster returns the cluster as leadership.Choose needs it, given the incarnations of its leader
// and voters.
func (p *Picture) Cluster(leader string, voters []string) leadership.Cluster {
	c := leadership.Cluster{Leader: p.names[leader], Latest: p.handover, RoundTrip: p.RoundTrip}
	c.Cut = func(from, to string) bool {
		return failsToReach(p.view(from), cmp.Or(p.view(to), &coordpb.NodeView{Node: to}))
	}
	for _, v := range p.Views {
		if v.Gateway {
			c.Gateways = append(c.Gateways, v.Node)
		}
	}
	for _, id := range voters {
		node := p.names[id]
		v := p.view(node)
		c.Voters = append(c.Voters, leadership.Voter{
			ID: id, Node: node, Witness: v.GetWitness(), Sync: p.Sync(node), SyncSettled: v.GetSyncSettled(),
			Fit: v != nil && p.behindFor(node) == 0,
		})
	}
	return c
}
