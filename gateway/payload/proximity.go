package payload

import (
	"cmp"
	"slices"
	"sync/atomic"

	"minikv/proto/metapb"
)

// readImbalanceMax is how many reads more than another replica a nearer one may have from this
// gateway before the other is asked first: a volume that is slow, or has more to do than its
// disk can, gives some away.
const readImbalanceMax = 16

// proximity knows how far away volumes are, and how many reads of this gateway each has.
type proximity struct {
	distance func(*metapb.VolumeRow) int // nil: all are alike
	table    atomic.Pointer[proximityTable]
	unknown  atomic.Int64 // reads of volumes that are in no table
}

// proximityTable is of one layout.
type proximityTable struct {
	layout  *metapb.Layout
	volumes map[uint32]*volumeProximity
}

type volumeProximity struct {
	distance int
	reads    *atomic.Int64 // running; the same in all tables
}

// tableFor is the table of a layout.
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

// sort puts near volumes first and keeps the order of those that are equally far.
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

// readCount is the count of the running reads of a volume.
func (n *proximity) readCount(volume uint32) *atomic.Int64 {
	if t := n.table.Load(); t != nil && t.volumes[volume] != nil {
		return t.volumes[volume].reads
	}
	return &n.unknown
}
