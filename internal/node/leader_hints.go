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

// leaderHints caches the leader's replies to heartbeats for this node's gateway, such as which
// volumes are slow, down or full. In the other direction, it tells the leader which deleted data
// the gateway's reads no longer need.
type leaderHints struct {
	objects atomic.Pointer[objects.Objects] // nil until the gateway is attached
	decided atomic.Uint64                   // a committed Raft index, from the leader's last reply
	newest  atomic.Pointer[decidedEntry]    // the highest committed index that any leader has reported
	held    atomic.Pointer[coordpb.Held]    // nil unless writes are refused for lack of space
	slow    atomic.Pointer[[]uint32]        // volumes that the leader has found to be slow
	away    atomic.Pointer[[]uint32]        // volumes that are down
	full    atomic.Pointer[[]uint32]        // volumes that are full
	claimed atomic.Pointer[[]uint32]        // volumes whose free space is needed for a rebuild
}

// decidedEntry identifies a committed entry of the Raft log. It includes the cluster's ID, because
// a different cluster may later run at the same addresses.
type decidedEntry struct {
	cluster string
	index   uint64
}

// update stores the hints from the leader's reply to a heartbeat.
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

// unread returns the value of coordpb.NodeInfo.Unread: a log index such that no read through this
// node needs data that was deleted at or before it, or 0 if none is known. A node without a gateway
// reads nothing, so it returns the maximum.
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

// attach connects the gateway of this process to the backend, once the gateway's parts exist.
func (b *backend) attach(g *gateway.Gateway) {
	b.hints.objects.Store(g.Objects)
	b.gateway.Store(g)
	b.operations.Add(g.Operations()...)
}

// held returns the disk space that deleted data and unfinished uploads occupy. It returns nil
// unless writes are being refused for lack of space.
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

// reclaimNotice returns a sentence that says how much space will be reclaimed and when, to be
// appended to 507 error messages. It returns "" if no space is about to be reclaimed.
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
