package payload

import (
	"cmp"
	"slices"
	"sync/atomic"

	"minikv/proto/metapb"
)

// readImbalanceMax is how many more of this gateway's reads a volume may have in flight than the
// least busy replica, before it loses its preference as the nearest. A slow or overloaded volume
// thus sheds load to farther ones.
const readImbalanceMax = 16

// proximity tracks the distance of each volume, and the number of reads that this gateway has in
// flight on it.
type proximity struct {
	distance func(*metapb.VolumeRow) int // nil if all volumes are equally near
	table    atomic.Pointer[proximityTable]
	unknown  atomic.Int64 // counts the reads of volumes that are not in the table
}

// proximityTable holds the distances and read counters of the volumes in one version of the layout.
type proximityTable struct {
	layout  *metapb.Layout
	volumes map[uint32]*volumeProximity
}

type volumeProximity struct {
	distance int
	reads    *atomic.Int64 // reads in flight; the counter carries over to newer tables
}

// tableFor returns the table for a layout, and builds it if the layout has changed.
func (n *proximity) tableFor(l *metapb.Layout) *proximityTable {
	for {
		old := n.table.Load()
		if old != nil && old.layout == l {
			return old
		}
		next := &proximityTable{layout: l, volumes: make(map[uint32]*volumeProximity, len(l.GetVolumes()))}
		for _, row := range l.GetVolumes() {
			v := &volumeProximity{distance: n.distance(row)}
			if old != nil && old.volumes[row.Number] != nil {
				v.reads = old.volumes[row.Number].reads
			} else {
				v.reads = new(atomic.Int64)
			}
			next.volumes[row.Number] = v
		}
		if n.table.CompareAndSwap(old, next) {
			return next
		}
	}
}

// sort orders volumes from near to far, with overloaded ones last. It keeps the order of volumes
// that are equally near.
func (n *proximity) sort(l *metapb.Layout, volumes []uint32) {
	if n.distance == nil || len(volumes) < 2 {
		return
	}
	t := n.tableFor(l)
	least := int64(1 << 62)
	for _, v := range volumes {
		if at := t.volumes[v]; at != nil {
			least = min(least, at.reads.Load())
		}
	}
	far := func(v uint32) int {
		at := t.volumes[v]
		if at == nil || at.reads.Load() > least+readImbalanceMax {
			return 1 << 30
		}
		return at.distance
	}
	slices.SortStableFunc(volumes, func(a, b uint32) int { return cmp.Compare(far(a), far(b)) })
}

// distanceOf returns the distance of a volume, or 0 if all are equally near.
func (n *proximity) distanceOf(l *metapb.Layout, volume uint32) int {
	if n.distance == nil {
		return 0
	}
	if at := n.tableFor(l).volumes[volume]; at != nil {
		return at.distance
	}
	return 0
}

// readCount returns the counter of a volume's reads in flight.
func (n *proximity) readCount(volume uint32) *atomic.Int64 {
	if t := n.table.Load(); t != nil && t.volumes[volume] != nil {
		return t.volumes[volume].reads
	}
	return &n.unknown
}
