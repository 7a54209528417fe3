package layout

import (
	"math"
	"time"

	"minikv/proto/metapb"
)

// ZoneSilence is how long a write waits for a second zone or node that makes no progress (I38).
const ZoneSilence = 3 * time.Second

// Spread says how far apart a set of volumes is. Higher values survive larger failures.
type Spread uint8

// A node without a zone counts as a zone of its own.
const (
	OneNode      Spread = iota // also the spread of an empty set
	SeveralNodes               // of one zone
	SeveralZones
)

// SpreadOf returns the spread of those volumes for which counts returns true, or of all if counts
// is nil.
func SpreadOf(l *metapb.Layout, volumes []uint32, counts func(volume uint32) bool) Spread {
	var first *metapb.VolumeRow
	spread := OneNode
	for _, number := range volumes {
		if counts != nil && !counts(number) {
			continue
		}
		switch v := Volume(l, number); {
		case v == nil:
		case first == nil:
			first = v
		case zoneOf(v) != zoneOf(first):
			return SeveralZones
		case nodeOf(v) != nodeOf(first):
			spread = SeveralNodes
		}
	}
	return spread
}

// Spans reports whether the members for which has returns true are in two zones, or otherwise on
// two nodes, if the members for which could returns true are. A nil could selects all members.
func Spans(l *metapb.Layout, members []uint32, has, could func(volume uint32) bool) bool {
	spread := SpreadOf(l, members, has)
	return spread == SeveralZones || spread >= SpreadOf(l, members, could)
}

// QuorumSurvival returns the failures that a replicated blob survives while only a write quorum has
// it: a majority of its shard's members that spans their zones or nodes (I38).
func QuorumSurvival(l *metapb.Layout) Survival {
	least := Survival{math.MaxInt, math.MaxInt, math.MaxInt}
	for _, row := range l.GetShards() {
		nodes, zones := domainsOf(l, row)
		spare := len(row.Members) / 2
		survived := func(domains map[domain]int) int { return max(Tolerated(domains, spare), min(1, len(domains)-1)) }
		least = least.Min(Survival{spare, survived(nodes), survived(zones)})
	}
	return least
}

// AwaitedDomain returns "zone" or "node" if one of them has a majority of a shard's members, but
// not all, so that writes wait for another. Otherwise, it returns "".
func AwaitedDomain(l *metapb.Layout) (name string) {
	for _, row := range l.GetShards() {
		nodes, domains := domainsOf(l, row)
		if len(domains) == 1 {
			domains = nodes
		}
		for d, members := range domains {
			switch {
			case members <= len(row.Members)/2 || members == len(row.Members):
			case d.zone != "":
				return "zone"
			default:
				name = "node"
			}
		}
	}
	return name
}

// domainsOf counts the members of a shard on each node and in each zone.
func domainsOf(l *metapb.Layout, row *metapb.ShardRow) (nodes, zones map[domain]int) {
	nodes, zones = map[domain]int{}, map[domain]int{}
	for _, number := range row.Members {
		v := Volume(l, number)
		nodes[nodeOf(v)]++
		zones[zoneOf(v)]++
	}
	return nodes, zones
}
