package node

import (
	"bytes"
	"context"
	"encoding/hex"
	"net"
	"slices"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"minikv/coordinator/member"
	"minikv/coordinator/rebalance"
	"minikv/gateway/objects"
	"minikv/internal/config"
	"minikv/internal/errs"
	"minikv/internal/metaclient"
	"minikv/internal/object"
	"minikv/internal/rpc"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
	"minikv/proto/volumepb"
	"minikv/volume"
)

// volumes are those of the cluster, found by the newest layout that this node has read: those
// here are called in process, the others over RPC.
type volumes struct {
	cfg     *config.Config
	log     *zap.Logger
	leader  *member.Leader
	pool    *rpc.Pool                      // nil: the process is alone
	address string                         // of this node
	local   atomic.Pointer[[]*localVolume] // the open ones of this node
	layout  atomic.Pointer[metapb.Layout]
	meta    atomic.Pointer[metaclient.Client] // of this node's gateway, which reads the layout, too; nil: none

	mu      sync.Mutex // guards clients
	clients map[uint32]cachedClient
}

// cachedClient is a way to a volume.
type cachedClient struct {
	client            *rpc.VolumeClient
	id, address, node string
}

var (
	_ member.Layout     = (*volumes)(nil)
	_ rebalance.Volumes = (*volumes)(nil)
	_ objects.Volumes   = (*volumes)(nil)
	_ objects.Volume    = (*rpc.VolumeClient)(nil)
)

// Found is the first layout that this node has read.
func (v *volumes) Found(l *metapb.Layout) { v.layout.Store(l) }

// Known is the newest layout that this node has read.
func (v *volumes) Known() *metapb.Layout {
	l := v.layout.Load()
	if m := v.meta.Load(); m != nil {
		newer := m.Layout()
		if newer.GetCluster().GetLayoutIndex() >= l.GetCluster().GetLayoutIndex() ||
			newer != nil && !bytes.Equal(newer.Cluster.GetId(), l.GetCluster().GetId()) {
			return newer
		}
	}
	return l
}

// Refresh reads the layout, also for the gateway, and forgets the way to volumes that have moved.
func (v *volumes) Refresh(ctx context.Context) error {
	const op = "node.Layout"
	if m := v.meta.Load(); m != nil {
		if err := m.RefreshLayout(ctx); err != nil {
			return errs.Wrap(op, err)
		}
	} else {
		l, err := v.leader.Layout(ctx)
		if err != nil {
			return errs.Wrap(op, err)
		}
		v.layout.Store(l)
	}
	l := v.Known()
	v.mu.Lock()
	defer v.mu.Unlock()
	for number, at := range v.clients {
		if row := volumeRow(l, number); row == nil || string(row.Id) != at.id || row.Address != at.address || row.Node != at.node {
			delete(v.clients, number)
		}
	}
	return nil
}

func volumeRow(l *metapb.Layout, number uint32) *metapb.VolumeRow {
	for _, row := range l.GetVolumes() {
		if row.Number == number {
			return row
		}
	}
	return nil
}

// own returns the open volumes of this node.
func (v *volumes) own() []*localVolume {
	if all := v.local.Load(); all != nil {
		return *all
	}
	return nil
}

// localByNumber returns the open volume of this node that has a number, or nil.
func (v *volumes) localByNumber(number uint32) *localVolume {
	for _, own := range v.own() {
		if number != 0 && own.number.Load() == number && !own.failed() {
			return own
		}
	}
	return nil
}

// members returns them for package member.
func (v *volumes) members() (all []member.Volume) {
	for _, own := range v.own() {
		all = append(all, memberVolume{v, own})
	}
	return all
}

// client is that of another node's volume.
func (v *volumes) client(number uint32) (*rpc.VolumeClient, error) {
	const op = "node.Volume"
	v.mu.Lock()
	defer v.mu.Unlock()
	if at, ok := v.clients[number]; ok {
		return at.client, nil
	}
	row := volumeRow(v.Known(), number)
	if row == nil {
		return nil, errs.E(op, errs.Unavailable, "there is no volume %d", number)
	}
	if v.pool == nil {
		return nil, errs.E(op, errs.Unavailable, "the disk of volume %d is not in use", number)
	}
	c, err := rpc.NewVolumeClient(v.pool, row.Address, row.Node, rpc.VolumeRef{Number: number, Incarnation: hex.EncodeToString(row.Id)})
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	v.clients[number] = cachedClient{c, string(row.Id), row.Address, row.Node}
	return c, nil
}

// Volume finds a volume by its number.
func (v *volumes) Volume(number uint32) (objects.Volume, bool) {
	if own := v.localByNumber(number); own != nil {
		return own.blobs(), true
	}
	c, err := v.client(number)
	return c, err == nil
}

// Delete drops blobs that the coordinator has let go.
func (v *volumes) Delete(ctx context.Context, number uint32, ids ...object.BlobID) error {
	if own := v.localByNumber(number); own != nil {
		return own.Server.Delete(ctx, ids...)
	}
	c, err := v.client(number)
	if err != nil {
		return err
	}
	return c.Delete(ctx, ids...)
}

// Fence has a volume refuse prepares of the shard by older epochs.
func (v *volumes) Fence(ctx context.Context, number, shard, shards uint32, epoch uint64) error {
	if own := v.localByNumber(number); own != nil {
		return own.Fence(ctx, shard, shards, epoch)
	}
	c, err := v.client(number)
	if err != nil {
		return err
	}
	return c.Fence(ctx, shard, shards, epoch)
}

// ListShard lists a page of what a volume has of a shard.
func (v *volumes) ListShard(ctx context.Context, number, shard, shards uint32, after object.BlobID, limit int) ([]object.BlobInfo, error) {
	if own := v.localByNumber(number); own != nil {
		return own.ListShard(int(shard), int(shards), after, limit)
	}
	c, err := v.client(number)
	if err != nil {
		return nil, err
	}
	return c.ListShard(ctx, shard, shards, after, limit)
}

// Fetch has a volume get blobs from others.
func (v *volumes) Fetch(ctx context.Context, number uint32, wants []object.Want) ([]object.Fetched, error) {
	sources := sourcesOf(v.Known(), wants)
	if own := v.localByNumber(number); own != nil {
		return (&localRepairVolume{own, v.repairVolumes()}).Fetch(ctx, wants, sources)
	}
	c, err := v.client(number)
	if err != nil {
		return nil, err
	}
	return c.Fetch(ctx, wants, sources)
}

// sourcesOf says where the volumes are that blobs are got from.
func sourcesOf(l *metapb.Layout, wants []object.Want) (out []rpc.VolumeAt) {
	var numbers []uint32
	for i := range wants {
		for _, n := range slices.Concat(wants[i].From, wants[i].Siblings) {
			if !slices.Contains(numbers, n) {
				numbers = append(numbers, n)
			}
		}
	}
	for _, n := range numbers {
		if row := volumeRow(l, n); row != nil && len(row.Id) == 16 {
			out = append(out, rpc.VolumeAt{Number: n, Incarnation: [16]byte(row.Id), Node: row.Node, Address: row.Address})
		}
	}
	return out
}

func (v *volumes) VolumeStats(ctx context.Context, number uint32) (*volumepb.StatsReply, error) {
	if own := v.localByNumber(number); own != nil {
		return own.statsReply(), nil
	}
	c, err := v.client(number)
	if err != nil {
		return nil, err
	}
	return c.Stats(ctx)
}

// distance is 0 for a volume of this process, 1 on this machine, 2 in this zone, else 3. Gateways
// read from the nearest.
func (v *volumes) distance(row *metapb.VolumeRow) int {
	if volumeWithID(v.own(), row.Id) != nil {
		return 0
	}
	host, _, _ := net.SplitHostPort(row.Address)
	own, _, _ := net.SplitHostPort(v.address)
	switch {
	case host != "" && (host == own || isOwnAddress(host)):
		return 1
	case row.Zone != "" && row.Zone == v.cfg.Zone:
		return 2
	}
	return 3
}

// isOwnAddress says that an IP address is one of this machine's.
func isOwnAddress(host string) bool {
	ip := net.ParseIP(host)
	if ip == nil {
		return false
	}
	all, err := net.InterfaceAddrs()
	if err != nil {
		return false
	}
	for _, a := range all {
		if n, ok := a.(*net.IPNet); ok && n.IP.Equal(ip) {
			return true
		}
	}
	return false
}

// memberVolume is a volume of this node as the cluster's member.
type memberVolume struct {
	*volumes
	part *localVolume
}

var _ member.Volume = memberVolume{}

func (v memberVolume) ID() object.BlobID { return v.part.ID() }

func (v memberVolume) Number() uint32 { return v.part.number.Load() }

// Told is the volume as the leader is told.
func (v memberVolume) Told() *coordpb.NodeVolume {
	id, st := v.part.ID(), v.part.Stats()
	disk := v.part.diskUsage()
	return &coordpb.NodeVolume{
		DiskTotal: disk.TotalBytes, DiskUsed: disk.UsedBytes, Reserve: new(v.part.Reserve(disk.TotalBytes)),
		Incarnation: id[:], Number: v.part.number.Load(), Address: v.address, DiskFree: disk.AvailBytes, Used: uint64(st.SegmentBytes),
		Blobs: uint64(st.Blobs), Full: st.Full, Weight: v.cfg.VolumeWeight, Format: v.part.Format(),
	}
}

// TakePart lets the volume serve under its number, and settle what it does not know.
func (v memberVolume) TakePart(number uint32) {
	if v.Known().GetCluster().GetLevel() >= object.LevelPools {
		if err := v.part.RaiseFormat(); err != nil {
			v.log.Debug("the volume cannot accept erasure-coded pieces yet", zap.Error(err))
		}
	}
	if v.part.number.Swap(number) == number {
		return
	}
	if p := v.Known().GetPools(); len(p) > 0 {
		if err := v.part.Shards(p[0].Shards); err != nil {
			v.log.Error("the volume cannot serve requests", zap.Error(err))
			return
		}
	}
	v.log.Info("the volume has joined the cluster", zap.Uint32("volume", number), zap.String("id", v.part.incarnation()))
	v.part.start(v.leader)
}

func (v memberVolume) Evict(ctx context.Context, p member.Placement) (int, error) {
	p.Check = func(ctx context.Context, number uint32, c object.Check) (object.Checked, error) {
		row := volumeRow(v.Known(), number)
		if row == nil {
			return object.Checked{}, errs.E("node.Evict", errs.Unavailable, "there is no volume %d", number)
		}
		return v.repairVolumes().Check(ctx, row, c)
	}
	p.RunStates = runResolver{v.leader}.RunStates
	return v.part.Evict(ctx, volume.Placement(p))
}
