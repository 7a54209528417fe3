package layout

import (
	"slices"
	"strings"

	"minikv/proto/metapb"
)

// TakesShards reports whether shards may be moved to the volume. It must be neither draining, out
// nor removed, and its weight must not be 0.
func TakesShards(v *metapb.VolumeRow) bool {
	return v.State == 0 && (v.Weight == nil || *v.Weight > 0)
}

// FullZone describes a store that refuses writes, because full volumes leave no shard that spans
// two zones, or otherwise two nodes (I38). It is the cause of that refusal.
type FullZone struct {
	Volumes []uint32 // the full volumes; space on one of them ends the refusal
	Names   []string // their zones or nodes, such as "zone b" and "node n3"
}

func (z *FullZone) Error() string {
	if len(z.Names) > 1 {
		return strings.Join(z.Names, " and ") + " are full, so new data would not survive the loss of the rest: " +
			"add or free space in one of them, or drain them"
	}
	return z.Names[0] + " is full, so new data would not survive the loss of the rest: add or free space there, or drain it"
}

// FullZoneOf returns nil unless full volumes leave no shard that spans two zones, or otherwise two
// nodes. down reports whether a volume is down, silent or failing, and takes precedence over full.
//
// Writes go on without a zone whose volumes are all down or take no shards, as during a drain. The
// result is also nil with one replica, and if no shard has a majority of writable members, because
// writes then fail anyway.
func FullZoneOf(l *metapb.Layout, full, down func(volume uint32) bool) *FullZone {
	if Pool(l, 0).GetReplication() < 2 {
		return nil
	}
	var takers, fullVolumes, writableVolumes []uint32
	for _, v := range l.Volumes {
		if down(v.Number) {
			continue
		}
		if TakesShards(v) {
			takers = append(takers, v.Number)
		}
		if full(v.Number) {
			fullVolumes = append(fullVolumes, v.Number)
		} else {
			writableVolumes = append(writableVolumes, v.Number)
		}
	}
	if len(fullVolumes) == 0 {
		return nil
	}
	writable := func(v uint32) bool { return slices.Contains(writableVolumes, v) }
	replicas, reached := widestShard(l, writable)
	wanted := SpreadOf(l, takers, nil)
	if replicas == nil || reached >= wanted {
		return nil
	}
	// A shard can also be in one zone for another reason, such as a move that has yet to begin.
	_, withSpace := widestShard(l, func(v uint32) bool { return writable(v) || slices.Contains(fullVolumes, v) })
	if withSpace == reached && SpreadOf(l, takers, writable) == wanted {
		return nil
	}
	z := new(FullZone)
	for _, v := range fullVolumes {
		if spread := SpreadOf(l, append(replicas, v), nil); spread > reached {
			z.add(Volume(l, v), spread)
		}
	}
	if len(z.Volumes) == 0 {
		return nil
	}
	return z
}

// add records a volume that would give a shard the spread if it had space.
func (z *FullZone) add(v *metapb.VolumeRow, spread Spread) {
	z.Volumes = append(z.Volumes, v.Number)
	name := "node " + v.Node
	if spread == SeveralZones && v.Zone != "" {
		name = "zone " + v.Zone
	}
	if !slices.Contains(z.Names, name) {
		z.Names = append(z.Names, name)
	}
}

// widestShard finds the shard whose writable replicas are furthest apart, among those with a
// majority of writable members. It returns these replicas and their spread, or nil.
func widestShard(l *metapb.Layout, writable func(volume uint32) bool) (widest []uint32, spread Spread) {
	var replicas []uint32
	unwritable := func(v uint32) bool { return !writable(v) }
	for _, row := range l.GetShards() {
		replicas = slices.DeleteFunc(append(replicas[:0], row.Members...), unwritable)
		if len(replicas) <= len(row.Members)/2 {
			continue
		}
		replicas = slices.DeleteFunc(append(replicas, row.Joining...), unwritable)
		if s := SpreadOf(l, replicas, nil); widest == nil || s > spread {
			widest, spread = slices.Clone(replicas), s
		}
		if spread == SeveralZones {
			break
		}
	}
	return widest, spread
}
