package layout

import (
	"slices"

	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Crowded counts the shards and groups that depend on a zone or node more than they need to, given
// the volumes for which takes is true. Replicas are crowded if they could be in more zones, or on
// more nodes. Pieces are crowded if a zone or node holds more than m of them, and there are enough
// volumes elsewhere.
func Crowded(l *metapb.Layout, takes func(*metapb.VolumeRow) bool) (n int) {
	rows, zones, nodes := map[uint32]*metapb.VolumeRow{}, map[domain]int{}, map[domain]int{}
	for _, v := range l.GetVolumes() {
		rows[v.Number] = v
		if takes(v) {
			zones[zoneOf(v)]++
			nodes[nodeOf(v)]++
		}
	}
	// fit is how many members have a place if no domain takes more than most.
	fit := func(volumes map[domain]int, most int) (members int) {
		for _, count := range volumes {
			members += min(count, most)
		}
		return members
	}
	spread := func(group []*metapb.ShardRow, of func(*metapb.VolumeRow) domain, most int) int {
		held := map[domain]int{}
		for _, row := range group {
			for _, v := range row.Members {
				held[of(rows[v])]++
			}
		}
		return fit(held, most)
	}
	for shard := range slices.Chunk(l.GetShards(), 1) {
		width := len(shard[0].Members)
		if spread(shard, zoneOf, 1) < min(width, len(zones)) || spread(shard, nodeOf, 1) < min(width, len(nodes)) {
			n++
		}
	}
	for _, p := range Coded(l) {
		code, of, volumes := object.Code(p.Pool), zoneOf, zones
		if len(zones) == 1 { // with several zones, the planner puts them before nodes
			of, volumes = nodeOf, nodes
		}
		if fit(volumes, code.Parity()) < code.Pieces() {
			continue
		}
		for group := range GroupsOf(l, p.Pool) {
			if spread(group, of, code.Parity()) < code.Pieces() {
				n++
			}
		}
	}
	return n
}
