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

	"minikv/coordinator/membership"
	"minikv/coordinator/rebalance"
	"minikv/gateway/objects"
	"minikv/internal/cluster/metaclient"
	"minikv/internal/cluster/rpc"
	"minikv/internal/config"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
	"minikv/proto/volumepb"
	"minikv/volume"
)

// volumes gives access to all volumes of the cluster by number, using the newest layout that this
// node has read. It calls the volumes of this process directly, and all others over RPC.
type volumes struct {
	cfg     *config.Config
	log     *zap.Logger
	leader  *membership.Leader
	pool    *rpc.Pool                      // nil for a single process
	address string                         // this node's RPC address
	local   atomic.Pointer[[]*localVolume] // the open volumes of this node
	layout  atomic.Pointer[metapb.Layout]
	// meta is the metadata client of this node's gateway, or nil if there is none. It has its own copy
	// of the layout, which may be newer.
	meta atomic.Pointer[metaclient.Client]

	mu      sync.Mutex // guards clients
	clients map[uint32]cachedClient
}

// cachedClient is the RPC client of a remote volume, with the values from the layout that it was
// created for.
type cachedClient struct {
	client            *rpc.VolumeClient
	id, address, node string
}

var (
	_ membership.Layout = (*volumes)(nil)
	_ rebalance.Volumes = (*volumes)(nil)
	_ objects.Volumes   = (*volumes)(nil)
	_ objects.Volume    = (*rpc.VolumeClient)(nil)
)

// Found stores the first layout that this node has read.
func (v *volumes) Found(l *metapb.Layout) { v.layout.Store(l) }

// Known returns the newest layout that this node has read, or nil.
func (v *volumes) Known() *metapb.Layout {
	l := v.layout.Load()
	if m := v.meta.Load(); m != nil {
		newer := m.Layout()
		if newer.GetCluster().GetLayoutIndex() >= l.GetCluster().GetLayoutIndex() {
			return newer
		}
		// The indexes of different clusters cannot be compared.
		if newer != nil && !bytes.Equal(newer.Cluster.GetId(), l.GetCluster().GetId()) {
			return newer
		}
	}
	return l
}

// Refresh reads the layout from the leader, which also updates the gateway's copy. It drops the
// clients of volumes that are gone or whose ID, address or node has changed.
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
		if row := layout.Volume(l, number); row == nil || string(row.Id) != at.id || row.Address != at.address || row.Node != at.node {
			delete(v.clients, number)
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

// localByNumber returns this node's open volume with the given number, or nil if there is none or
// its disk has failed.
func (v *volumes) localByNumber(number uint32) *localVolume {
	for _, own := range v.own() {
		if number != 0 && own.number.Load() == number && !own.failed() {
			return own
		}
	}
	return nil
}

// members returns this node's open volumes in the form that package membership needs.
func (v *volumes) members() (all []membership.Volume) {
	for _, own := range v.own() {
		all = append(all, memberVolume{v, own})
	}
	return all
}

// client returns the RPC client for a volume of another node.
func (v *volumes) client(number uint32) (*rpc.VolumeClient, error) {
	const op = "node.Volume"
	v.mu.Lock()
	defer v.mu.Unlock()
	if at, ok := v.clients[number]; ok {
		return at.client, nil
	}
	row := layout.Volume(v.Known(), number)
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

// Volume returns the volume with the given number, and reports whether it was found.
func (v *volumes) Volume(number uint32) (objects.Volume, bool) {
	if own := v.localByNumber(number); own != nil {
		return own.blobs(), true
	}
	c, err := v.client(number)
	return c, err == nil
}

// Delete deletes blobs that the metadata no longer references from a volume.
func (v *volumes) Delete(ctx context.Context, number uint32, ids ...object.BlobID) error {
	if own := v.localByNumber(number); own != nil {
		return own.Server.DeleteForGood(ctx, ids...)
	}
	c, err := v.client(number)
	if err != nil {
		return err
	}
	return c.Delete(ctx, ids...)
}

// Fence makes a volume refuse prepares for the shard that carry an older shard epoch than the given
// one.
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

// ListShard returns a page of a volume's blobs in one shard.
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

// Fetch makes a volume copy the wanted blobs from other volumes.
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

// sourcesOf returns the addresses of the volumes from which the wanted blobs can be fetched.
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
		if row := layout.Volume(l, n); row != nil && len(row.Id) == 16 {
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

// distance returns 0 for a volume of this process, 1 for a volume on this machine, 2 for a volume
// in this zone, and otherwise 3. Gateways read from the nearest replica.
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

// isOwnAddress reports whether host is one of this machine's IP addresses.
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

// memberVolume adapts a volume of this node to membership.Volume.
type memberVolume struct {
	*volumes
	part *localVolume
}

var _ membership.Volume = memberVolume{}

func (v memberVolume) ID() object.BlobID { return v.part.ID() }

func (v memberVolume) Number() uint32 { return v.part.number.Load() }

// Told returns the volume's report for the heartbeat: its identity, capacity and usage.
func (v memberVolume) Told() *coordpb.NodeVolume {
	id, st := v.part.ID(), v.part.Stats()
	disk := v.part.diskUsage()
	if st.Room < 0 { // the leader must not take this volume for one that is as free as the others
		disk.AvailBytes = min(disk.AvailBytes, uint64(st.FreeBytes))
	}
	return &coordpb.NodeVolume{
		DiskTotal: disk.TotalBytes, DiskUsed: disk.UsedBytes, Reserve: new(v.part.Reserve(disk.TotalBytes)),
		Incarnation: id[:], Number: v.part.number.Load(), Address: v.address, DiskFree: disk.AvailBytes, Used: uint64(st.SegmentBytes),
		Blobs: uint64(st.Blobs), Full: st.Full, Weight: v.cfg.VolumeWeight, Format: v.part.Format(), Room: roomOf(st),
	}
}

// TakePart makes the volume serve under the number that the cluster has assigned to it, and starts
// its garbage collector. It is called repeatedly, and also raises the volume's format once the
// store has been migrated.
func (v memberVolume) TakePart(number uint32) {
	if v.Known().GetCluster().GetLevel() >= object.LevelFloor {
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

func (v memberVolume) Evict(ctx context.Context, p membership.Placement) (int, error) {
	p.Check = func(ctx context.Context, number uint32, c object.Check) (object.Checked, error) {
		row := layout.Volume(v.Known(), number)
		if row == nil {
			return object.Checked{}, errs.E("node.Evict", errs.Unavailable, "there is no volume %d", number)
		}
		return v.repairVolumes().Check(ctx, row, c)
	}
	p.RunStates = runResolver{v.leader}.RunStates
	return v.part.Evict(ctx, volume.Placement(p))
}
