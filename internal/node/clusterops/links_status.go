package clusterops

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"minikv/internal/cluster/election"
	"minikv/internal/cluster/linkprobe"
	"minikv/internal/config"
	"minikv/internal/ops"
)

// Surveyor is an optional interface of a View. Without it, the status shows no links, sync times or
// lag.
type Surveyor interface {
	// Survey returns what the nodes have measured, as far as the coordinators respond before ctx ends.
	Survey(ctx context.Context) *linkprobe.Picture
}

func survey(ctx context.Context, v View, timeout election.Timeout) *linkprobe.Picture {
	s, ok := v.(Surveyor)
	if !ok {
		return new(linkprobe.Picture)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout.ScaleStatus(statusMax))
	defer cancel()
	return s.Survey(ctx)
}

func lagSeconds(d time.Duration) float64 { return d.Round(time.Millisecond).Seconds() }

// describeLinks adds the links, sync times and lags to a status. It also names a leader that only
// other nodes reach.
func describeLinks(a *ops.StatusAnswer, p *linkprobe.Picture) {
	for _, l := range p.Links() {
		link := ops.StatusLink{From: l.From, To: l.To, Up: !l.Failing, Broken: l.Broken, Cause: l.Cause}
		if link.Up {
			link.RoundTrip = l.RoundTrip.Seconds()
		}
		a.Links = append(a.Links, link)
	}
	for i := range a.Coordinators {
		c := &a.Coordinators[i]
		c.Node = p.NameOf(c.Node) // one that does not respond may be listed under its address
		lag, behind := p.Lag(c.Incarnation)
		c.Lag, c.Behind = lagSeconds(lag), behind
		c.Sync = p.Sync(c.Node).Seconds()
	}
	if a.Leader == "" && isBeyondBrokenLink(a, p.Leader()) {
		a.Leader = p.Leader()
	}
}

// isBeyondBrokenLink reports whether a node is running, but the answering node cannot reach it.
// judgeLinks reports that in the same words on all nodes.
func isBeyondBrokenLink(a *ops.StatusAnswer, node string) bool {
	return slices.ContainsFunc(a.Links, func(l ops.StatusLink) bool { return l.Broken && l.From == a.Node && l.To == node })
}

// judgeLinks reports each running node that others cannot reach.
func judgeLinks(a *ops.StatusAnswer, r *report) {
	broken := map[string][]ops.StatusLink{}
	for _, l := range a.Links {
		if l.Broken {
			broken[l.To] = append(broken[l.To], l)
		}
	}
	for _, to := range slices.Sorted(maps.Keys(broken)) {
		var from, gateways []string
		for _, l := range broken[to] {
			from = append(from, l.From)
			if hasRole(a, l.From, config.RoleGateway) {
				gateways = append(gateways, l.From)
			}
		}
		r.add(ops.ProblemLinkBroken, "the link from %s to %s is broken, although %s is running%s",
			strings.Join(from, ", "), to, to, causeSuffix(broken[to][0].Cause))
		if to == a.Leader && len(gateways) > 0 {
			r.add(ops.ProblemGatewayCutOff, "requests at %s fail, because the leader %s cannot be reached from there", strings.Join(gateways, ", "), to)
		}
	}
}

func hasRole(a *ops.StatusAnswer, node, role string) bool {
	return slices.ContainsFunc(a.Nodes, func(n ops.StatusNode) bool { return n.Node == node && slices.Contains(n.Roles, role) })
}

// slowSyncFrom is the sync time of the leader's log from which the status has a note about it. A
// hard disk stays below it.
const slowSyncFrom = 100 * time.Millisecond

// noteSlowLeader adds a note if the leader's disk is slow, which no quorum hides.
func noteSlowLeader(a *ops.StatusAnswer) {
	for _, c := range a.Coordinators {
		if c.Node == a.Leader && c.Sync >= slowSyncFrom.Seconds() {
			a.Notes = append(a.Notes, fmt.Sprintf("every write waits for the disk of the leader %s, which takes %.0f ms to sync the Raft log", c.Node, 1000*c.Sync))
		}
	}
}
