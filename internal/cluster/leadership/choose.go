package leadership

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// savingMin is the least time that a faster leader must save on a write. It is above the noise of a
// busy machine.
const savingMin = 20 * time.Millisecond

// Cluster is what the leader knows of the cluster. Nodes are identified by name.
type Cluster struct {
	Leader   string
	Voters   []Voter  // including the leader
	Gateways []string // those that report their links
	Latest   Handover // of any coordinator

	// RoundTrip returns the round-trip time between two nodes, or 0 if it is unknown.
	RoundTrip func(a, b string) time.Duration
	// Cut reports whether one node's calls to another are known to fail.
	Cut func(from, to string) bool
}

// Voter is a coordinator that votes.
type Voter struct {
	ID      string
	Node    string // empty if it has never responded
	Witness bool   // its node has only the coordinator role
	Fit     bool   // it may take over
	// Sync is the time of an append to its log, or 0 if that is unknown. Unless SyncSettled is set, it
	// is only an upper bound.
	Sync        time.Duration
	SyncSettled bool
}

// Choice is a handover that would be useful. The zero value means that the leader stays.
type Choice struct {
	To     Voter
	Reason Reason
	Why    string // the figures behind the reason, for the log
}

// rating says how well a voter would serve as the leader.
type rating struct {
	Voter
	reach     int           // the number of gateways that reach it
	writeTime time.Duration // of a small write, on average over those gateways
}

// Choose returns the voter that should take over. That is one which more gateways reach, or else
// one that would halve the time of a write, or else, if the leader is a witness, one that is not.
// No choice gives a reason for the opposite one.
func Choose(c Cluster) Choice {
	own, ok := c.rateLeader()
	if !ok {
		return Choice{}
	}
	var others []rating
	for _, v := range c.Voters {
		if !v.Fit || v.Node == c.Leader || !c.connects(c.Leader, v.Node) {
			continue
		}
		if r, ok := c.rate(v, own.Sync); ok && r.reach >= own.reach {
			others = append(others, r)
		}
	}
	slices.SortFunc(others, compareRatings)
	certain := own.writeTime
	if !own.SyncSettled {
		certain -= own.Sync
	}
	for _, rule := range []struct {
		reason  Reason
		applies func(rating) bool
	}{
		{Unreachable, func(r rating) bool { return r.reach > own.reach }},
		{Slow, func(r rating) bool { return isMuchFaster(r.writeTime, certain) }},
		{Witness, func(r rating) bool { return own.Witness && !r.Witness && !isMuchFaster(own.writeTime, r.writeTime) }},
	} {
		if i := slices.IndexFunc(others, rule.applies); i >= 0 {
			return Choice{others[i].Voter, rule.reason, describeChange(own, others[i])}
		}
	}
	return Choice{}
}

func describeChange(from, to rating) string {
	return fmt.Sprintf("%d gateways reach it and a write would take %v, against %d and %v",
		to.reach, to.writeTime.Round(time.Millisecond), from.reach, from.writeTime.Round(time.Millisecond))
}

func isMuchFaster(a, b time.Duration) bool { return 2*a <= b && b-a >= savingMin }

// compareRatings puts the better leader first.
func compareRatings(a, b rating) int {
	if a.reach == b.reach && a.Witness != b.Witness {
		if a.Witness {
			return 1
		}
		return -1
	}
	return cmp.Or(b.reach-a.reach, cmp.Compare(a.writeTime, b.writeTime), cmp.Compare(a.Node, b.Node))
}

func (c Cluster) rateLeader() (rating, bool) {
	for _, v := range c.Voters {
		if v.Node == c.Leader {
			return c.rate(v, v.Sync)
		}
	}
	return rating{}, false
}

// rate returns false unless v is known to reach a majority. A write goes from the gateway to the
// leader, which syncs its log, and then waits until enough followers have synced theirs. A log
// whose sync time is unknown counts with defaultSync.
func (c Cluster) rate(v Voter, defaultSync time.Duration) (rating, bool) {
	acknowledged := []time.Duration{0} // the leader's own vote
	for _, f := range c.Voters {
		if f.Node != v.Node && c.connects(v.Node, f.Node) {
			acknowledged = append(acknowledged, c.RoundTrip(v.Node, f.Node)+cmp.Or(f.Sync, defaultSync))
		}
	}
	if len(acknowledged) <= len(c.Voters)/2 {
		return rating{}, false
	}
	slices.Sort(acknowledged)
	r := rating{Voter: v, writeTime: cmp.Or(v.Sync, defaultSync) + acknowledged[len(c.Voters)/2]}
	var trips time.Duration
	for _, g := range c.Gateways {
		if g == v.Node {
			r.reach++
		} else if !c.Cut(g, v.Node) {
			r.reach++
			trips += c.RoundTrip(g, v.Node)
		}
	}
	r.writeTime += trips / time.Duration(max(1, r.reach))
	return r, true
}

// connects reports whether one node is known to reach another.
func (c Cluster) connects(from, to string) bool { return c.RoundTrip(from, to) > 0 && !c.Cut(from, to) }
