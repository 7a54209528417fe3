package layout

import (
	"maps"
	"math"
	"slices"

	"minikv/internal/object"
	"minikv/proto/metapb"
)

// domain identifies a failure domain: a zone, a node, or a volume that has neither.
type domain struct {
	zone, node string
	volume     uint32
}

// nodeOf returns the node of a volume. A volume without a node counts as a node of its own.
func nodeOf(v *metapb.VolumeRow) domain {
	if v.GetNode() == "" {
		return domain{volume: v.GetNumber()}
	}
	return domain{node: v.Node}
}

// zoneOf returns the zone of a volume. A node without a zone counts as a zone of its own.
func zoneOf(v *metapb.VolumeRow) domain {
	if v.GetZone() == "" {
		return nodeOf(v)
	}
	return domain{zone: v.Zone}
}

// SameZone reports whether two volumes are in the same zone. A node without a zone counts as a zone
// of its own.
func SameZone(a, b *metapb.VolumeRow) bool { return zoneOf(a) == zoneOf(b) }

// Survival is the fault tolerance of a pool: how many volumes, or nodes, or zones can fail in the
// worst case while all data stays readable. The numbers are negative if some data is already
// unreadable.
type Survival struct{ Volumes, Nodes, Zones int }

// Min returns the field-wise minimum of s and o.
func (s Survival) Min(o Survival) Survival {
	return Survival{min(s.Volumes, o.Volumes), min(s.Nodes, o.Nodes), min(s.Zones, o.Zones)}
}

// Health is the state of a pool's groups. The shards of pool 0 count as groups.
type Health struct {
	Survival
	Degraded   int // groups with a member that is unavailable or lacks blobs
	Unreadable int // groups with too few available members
}

// HealthOf computes the health of a pool. available reports whether a volume serves reads; if it is
// nil, all volumes do. lacks reports whether a member of a shard is known to lack blobs; if it is
// nil, no member does.
func HealthOf(l *metapb.Layout, pool uint32, available func(volume uint32) bool, lacks func(shard, volume uint32) bool) Health {
	rows := map[uint32]*metapb.VolumeRow{}
	for _, v := range l.GetVolumes() {
		rows[v.Number] = v
	}
	groups, need := slices.Chunk(l.GetShards(), 1), 1
	if pool != 0 {
		groups, need = GroupsOf(l, pool), object.Code(pool).Data()
	}
	h := Health{Survival: Survival{math.MaxInt, math.MaxInt, math.MaxInt}}
	nodes, zones := map[domain]int{}, map[domain]int{}
	for group := range groups {
		clear(nodes)
		clear(zones)
		spare := -need // the available members beyond those that a read needs
		away := false
		incomplete := 0
		for _, row := range group {
			for _, v := range row.Members {
				if available != nil && !available(v) {
					away = true
					continue
				}
				spare++
				nodes[nodeOf(rows[v])]++
				zones[zoneOf(rows[v])]++
				if lacks != nil && lacks(row.Shard, v) {
					incomplete++
				}
			}
		}
		if away || incomplete > 0 {
			h.Degraded++
		}
		if spare < 0 {
			h.Unreadable++
		} else { // at worst, all incomplete members lack the same blob or stripe
			spare = max(0, spare-incomplete)
		}
		h.Survival = h.Min(Survival{spare, Tolerated(nodes, spare), Tolerated(zones, spare)})
	}
	return h
}

// Tolerated returns how many failure domains can be lost, largest first, without losing more than
// spare members. It returns -1 if spare is negative.
func Tolerated[D comparable](members map[D]int, spare int) (n int) {
	if spare < 0 {
		return -1
	}
	for _, count := range slices.Backward(slices.Sorted(maps.Values(members))) {
		if spare -= count; spare < 0 {
			break
		}
		n++
	}
	return n
}

// Usable estimates how many bytes of data fit into a pool before its first volume is full, with the
// current placement of the shards. free returns the space that a volume has for data, and whether
// that is known.
func Usable(l *metapb.Layout, pool uint32, free func(volume uint32) (int64, bool)) uint64 {
	held, whole := map[uint32]int{}, len(l.GetShards())
	if pool != 0 {
		whole = object.Groups * object.Code(pool).Data()
	}
	for _, row := range All(l) {
		if PoolOf(row.Shard) == pool {
			for _, v := range row.Members {
				held[v]++
			}
		}
	}
	usable := math.Inf(1)
	for v, shards := range held {
		if bytes, known := free(v); known {
			usable = min(usable, float64(max(0, bytes))*float64(whole)/float64(shards))
		}
	}
	if usable > math.MaxInt64 {
		return 0
	}
	return uint64(usable)
}

// Overhead returns the number of raw bytes that a pool stores for each byte of data.
func Overhead(p *metapb.PoolRow) float64 {
	if code, ok := object.CodeOf(p.GetPool()); ok {
		return float64(code.Pieces()) / float64(code.Data())
	}
	return float64(max(1, p.GetReplication()))
}
