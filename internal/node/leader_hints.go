package node

import (
	"math"
	"slices"
	"sync/atomic"
	"time"

	"minikv/gateway"
	"minikv/gateway/objects"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/storage/space"
	"minikv/proto/coordpb"
)

// leaderHints caches the leader's replies to heartbeats for this node's gateway, such as which
// volumes are slow, down or full. In the other direction, it tells the leader which deleted data
// the gateway's reads no longer need.
type leaderHints struct {
	objects atomic.Pointer[objects.Objects]      // nil until the gateway is attached
	decided atomic.Uint64                        // a committed Raft index, from the leader's last reply
	newest  atomic.Pointer[decidedEntry]         // the highest committed index that any leader has reported
	held    atomic.Pointer[coordpb.Held]         // nil unless writes are refused for lack of space
	outlook atomic.Pointer[coordpb.SpaceOutlook] // nil unless space is low
	slow    atomic.Pointer[[]uint32]             // volumes that the leader has found to be slow
	away    atomic.Pointer[[]uint32]             // volumes that are down
	full    atomic.Pointer[[]uint32]             // volumes that are full
	claimed atomic.Pointer[[]uint32]             // volumes whose free space is needed for a rebuild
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
	f.outlook.Store(r.Outlook)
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

func (f *leaderHints) openReadsAt(decided uint64) object.OpenReads {
	if o := f.objects.Load(); o != nil && decided > 0 {
		return o.OpenReads(decided)
	}
	return object.OpenReads{}
}

// openReads returns the value of coordpb.NodeInfo.Reads.
func (f *leaderHints) openReads() *coordpb.OpenReads {
	reads := f.openReadsAt(f.decided.Load())
	message := &coordpb.OpenReads{Unread: reads.Unread}
	for id := range reads.Data {
		message.Data = append(message.Data, id[:])
	}
	return message
}

// attach connects the gateway of this process to the backend, once the gateway's parts exist.
func (b *backend) attach(g *gateway.Gateway) {
	b.hints.objects.Store(g.Objects)
	g.Objects.UseSpace(gatewaySpace{b})
	b.gateway.Store(g)
	b.operations.Add(g.Operations()...)
	b.operations.Add(ops.Handle(ops.RepoRestore, b.objectRestorer(g).Restore))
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

func (b *backend) outOfSpace(volume uint32) bool { return containsVolume(b.hints.full.Load(), volume) }

func (b *backend) claimed(volume uint32) bool { return containsVolume(b.hints.claimed.Load(), volume) }

func containsVolume(volumes *[]uint32, volume uint32) bool {
	return volumes != nil && slices.Contains(*volumes, volume)
}

// reclaimNotice returns the sentences that are appended to 507 error messages: how much space is
// lacking, and how much will be reclaimed and when.
func (n *Node) reclaimNotice() string {
	s := n.servingBackend.Load()
	if s == nil {
		return ""
	}
	if !s.oneDisk() {
		s.member.Refresh()
	}
	h := s.held()
	notice := " The setting volume.reserve keeps some space free; see minikv status."
	if lacking := h.GetLackingBytes(); lacking > 0 {
		notice = " A disk needs " + ops.BytesText(lacking) + " more free space to accept any write, or a lower volume.reserve."
	}
	if h.GetQuota() {
		notice = " On the server, " + space.QuotaIsUsedUp + "."
	}
	if h.GetNotFreeing() {
		return notice + " On the server, " + space.NotFreeing + "."
	}
	text := ops.ComesBack(h.GetDeletedBytes(), time.UnixMilli(h.GetDeletedDueMs()))
	if text == "" {
		return notice
	}
	return notice + " " + text + "."
}
