package layout

import (
	"slices"

	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Crowded returns the number of shards and groups that are concentrated in fewer zones or nodes
// than the available volumes allow. takes reports whether a volume is available for shards. A
// replicated shard is crowded if its replicas could be in more zones, or on more nodes. A group is
// crowded if a zone or node holds more than m of its pieces, and there are enough volumes
// elsewhere.
func Crowded(l *metapb.Layout, takes func(*metapb.VolumeRow) bool) (n int) {
	rows := map[uint32]*metapb.VolumeRow{}
	zones, nodes := map[domain]int{}, map[domain]int{} // the number of available volumes in each
	for _, v := range l.GetVolumes() {
		rows[v.Number] = v
		if takes(v) {
			zones[zoneOf(v)]++
			nodes[nodeOf(v)]++
		}
	}
	// fit returns how many members can be placed if each failure domain takes at most most of them,
	// and at most one for each of its volumes.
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
		code := object.Code(p.Pool)
		of, volumes := zoneOf, zones
		if len(zones) == 1 { // with several zones, placement spreads over zones before nodes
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
