// Package placement computes which volumes hold the replicas of each shard. Its functions are pure.
// Begin with [Table], which maps a list of [Volume] values to a shard table. [Suggest] chooses an
// erasure code for a set of volumes.
//
// The method is weighted rendezvous hashing, also called highest random weight. Every pair of a
// shard and a volume has a fixed pseudo-random score, scaled by the volume's weight. A shard is
// placed on the volumes with the highest scores, in different failure domains as far as there are
// enough.
//
// # Invariants
//
//   - P1: The table depends only on the arguments. It depends neither on the order of the volumes
//     nor on earlier tables.
//   - P2: Adding a volume moves replicas only to that volume, and removing one moves only its own
//     replicas, unless failure domains force other moves.
//   - P3: A volume's share of the replicas is proportional to its weight.
//   - P4: No shard has the same volume twice. Two replicas share a zone only if no unused zone is
//     left, and a node only if no unused node is left.
//
// Source: Thaler and Ravishankar, "A name-based mapping scheme for rendezvous", 1996; the weighted
// form is from Schindelhauer and Schomaker, "Weighted distributed hash tables", 2005.
package placement

import (
	"cmp"
	"fmt"
	"math"
	"slices"
)

// Volume describes a volume for placement.
type Volume struct {
	Number uint32
	// Weight is the volume's relative share, in any unit, such as bytes of capacity. A volume without
	// a positive weight gets no new replicas.
	Weight float64
	Node   string // failure domain; if empty, the volume counts as a node of its own
	Zone   string // failure domain above nodes; if empty, the node is a zone of its own
}

// Table returns the volumes of the shards 0 to shards-1, each in order of preference. A shard gets
// replication volumes, or fewer if there are not that many.
func Table(shards, replication uint32, volumes []Volume) [][]uint32 {
	table := make([][]uint32, shards)
	p := newPlacer(volumes)
	for s := range table {
		table[s] = p.shard(uint32(s), int(replication))
	}
	return table
}

// Shard returns the volumes of one shard, as Table would.
func Shard(shard, replication uint32, volumes []Volume) []uint32 {
	return newPlacer(volumes).shard(shard, int(replication))
}

type candidate struct {
	Volume
	ineligible bool // the volume gets no new replicas
	score      float64
	taken      bool
}

type placer struct {
	all   []candidate
	nodes map[string]bool // the nodes that the current shard already uses
	zones map[string]bool
}

func newPlacer(volumes []Volume) *placer {
	p := &placer{nodes: make(map[string]bool), zones: make(map[string]bool)}
	for _, v := range volumes {
		closed := !(v.Weight > 0) || math.IsInf(v.Weight, 0)
		p.all = append(p.all, candidate{Volume: withDefaultDomains(v), ineligible: closed})
	}
	return p
}

// withDefaultDomains gives a volume without a node or zone a unique one.
func withDefaultDomains(v Volume) Volume {
	if v.Node == "" {
		v.Node = fmt.Sprintf("%d\x00volume", v.Number)
	}
	if v.Zone == "" {
		v.Zone = v.Node + "\x00node"
	}
	return v
}

func (p *placer) shard(shard uint32, replication int) []uint32 {
	for i := range p.all {
		c := &p.all[i]
		c.score, c.taken = 0, false
		if !c.ineligible {
			c.score = score(shard, c.Number, c.Weight)
		}
	}
	slices.SortFunc(p.all, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(b.score, a.score), cmp.Compare(a.Number, b.Number))
	})
	clear(p.nodes)
	clear(p.zones)
	out := make([]uint32, 0, replication)
	// To keep the replicas apart, take volumes in unused zones, then on unused nodes, then any.
	for _, free := range []func(*candidate) bool{
		func(c *candidate) bool { return !p.zones[c.Zone] },
		func(c *candidate) bool { return !p.nodes[c.Node] },
		func(*candidate) bool { return true },
	} {
		for i := range p.all {
			c := &p.all[i]
			if len(out) < replication && !c.taken && !c.ineligible && free(c) {
				c.taken = true
				p.nodes[c.Node], p.zones[c.Zone] = true, true
				out = append(out, c.Number)
			}
		}
	}
	return out
}

// score returns the rendezvous score of a shard and a volume. It is -weight / ln(u), where u in (0,
// 1) comes from a hash of the pair. A volume thus has the highest score with a probability that is
// proportional to its weight. Scores are never stored. They are used only to compute new tables and
// moves.
func score(shard, volume uint32, weight float64) float64 {
	u := (float64(mix(uint64(shard)<<32|uint64(volume))>>11) + 0.5) / (1 << 53)
	return -weight / math.Log(u)
}

// mix is the finalizer of SplitMix64.
func mix(x uint64) uint64 {
	x += 0x9E3779B97F4A7C15
	x = (x ^ x>>30) * 0xBF58476D1CE4E5B9
	x = (x ^ x>>27) * 0x94D049BB133111EB
	return x ^ x>>31
}
