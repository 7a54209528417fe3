package node

import (
	"math"
	"slices"
	"sync/atomic"
	"time"

	"minikv/gateway"
	"minikv/gateway/objects"
	"minikv/internal/ops"
	"minikv/proto/coordpb"
)

// leaderHints is what the coordinators and the gateway of this process know of each other.
type leaderHints struct {
	objects atomic.Pointer[objects.Objects] // nil: none yet, or never
	decided atomic.Uint64                   // an entry that the leader says is decided
	newest  atomic.Pointer[decidedEntry]    // the newest one that any leader of the cluster said is
	held    atomic.Pointer[coordpb.Held]    // nil: there is room
	slow    atomic.Pointer[[]uint32]        // volumes that the leader has found to be slow
	away    atomic.Pointer[[]uint32]        // to be down
	full    atomic.Pointer[[]uint32]        // to have no space
	claimed atomic.Pointer[[]uint32]        // to need their free space for a rebuild
}

// decidedEntry is an entry of a cluster's log. Another cluster may answer at the same addresses
// later.
type decidedEntry struct {
	cluster string
	index   uint64
}

// update takes in what the leader says.
func (f *leaderHints) update(r *coordpb.JoinReply) {
	f.decided.Store(r.Decided)
	if was := f.newest.Load(); was == nil || was.cluster != r.Cluster || was.index < r.Decided {
		f.newest.Store(&decidedEntry{r.Cluster, r.Decided})
	}
	f.held.Store(r.Held)
	f.slow.Store(&r.Slow)
	f.away.Store(&r.Away)
	f.full.Store(&r.Full)
	f.claimed.Store(&r.Claimed)
}

// unread is what this node tells: see coordpb.NodeInfo.
func (f *leaderHints) unread(gateway bool) uint64 {
	if !gateway {
		return math.MaxUint64
	}
	return f.unreadAt(f.decided.Load())
}

func (f *leaderHints) unreadAt(decided uint64) uint64 {
	if o := f.objects.Load(); o != nil && decided > 0 {
		return o.Unread(decided)
	}
	return 0
}

// attach adds the gateway of this process, once its parts exist.
func (b *backend) attach(g *gateway.Gateway) {
	b.hints.objects.Store(g.Objects)
	b.gateway.Store(g)
	b.operations.Add(g.Operations()...)
}

// held returns what space will come back while writes are refused for lack of it, and else nil.
func (b *backend) held() *coordpb.Held {
	if b.oneDisk() {
		return b.coord.HeldIfShort()
	}
	return b.hints.held.Load()
}

func (b *backend) slow(volume uint32) bool {
	if v := b.localByNumber(volume); v != nil && v.disk != nil && v.disk.FS.Stalled() {
		return true
	}
	return containsVolume(b.hints.slow.Load(), volume)
}

func (b *backend) away(volume uint32) bool { return containsVolume(b.hints.away.Load(), volume) }
func (b *backend) full(volume uint32) bool { return containsVolume(b.hints.full.Load(), volume) }

func (b *backend) claimed(volume uint32) bool { return containsVolume(b.hints.claimed.Load(), volume) }

func containsVolume(volumes *[]uint32, volume uint32) bool {
	return volumes != nil && slices.Contains(*volumes, volume)
}

// reclaimNotice is what a client that is refused for want of space is told besides.
func (n *Node) reclaimNotice() string {
	s := n.servingBackend.Load()
	if s == nil {
		return ""
	}
	h := s.held()
	text := ops.ComesBack(h.GetDeletedBytes(), time.UnixMilli(h.GetDeletedDueMs()))
	if text == "" {
		return ""
	}
	return " " + text + "."
}
