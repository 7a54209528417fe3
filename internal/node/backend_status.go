package node

import (
	"cmp"
	"context"
	"encoding/hex"
	"strconv"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"minikv/internal/config"
	"minikv/internal/errs"
	"minikv/internal/meta/metaquery"
	"minikv/internal/node/clusterops"
	"minikv/internal/node/collectors"
	"minikv/internal/telemetry"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
	"minikv/proto/volumepb"
)

func (v *localVolume) incarnation() string {
	id := v.ID()
	return hex.EncodeToString(id[:])
}

func (v *localVolume) statsReply() *volumepb.StatsReply {
	st := v.Stats()
	doubt := v.InDoubt()
	load := v.Load()
	disk := v.diskUsage()
	counted := int64(-1)
	if !doubt.At.IsZero() {
		counted = time.Since(doubt.At).Milliseconds()
	}
	return &volumepb.StatsReply{
		InDoubt: uint64(doubt.Blobs), InDoubtEpoch: doubt.Oldest, InDoubtSeenMs: counted,
		DiskTotal: disk.TotalBytes, DiskFree: disk.AvailBytes, DiskUsed: disk.UsedBytes, Full: st.Full, Lacking: uint64(st.Lacking),
		Blobs: uint64(st.Blobs), Bytes: uint64(st.Bytes), Segments: uint64(st.Segments),
		SegmentBytes: uint64(st.SegmentBytes), IndexBytes: uint64(st.IndexBytes), Damaged: uint64(st.Damaged), Horizon: st.Horizon,
		Prepares: uint64(st.Prepares), Deletes: uint64(st.Deletes), Reads: uint64(st.Reads), ReadErrors: uint64(st.ReadErrors),
		Groups: uint64(st.Groups), Syncs: uint64(st.Syncs), BytesWritten: uint64(st.BytesWritten), WriteFailures: uint64(st.WriteFailures),
		WriteError: cmp.Or(st.WriteError, v.probe.lastFailure()), Quota: st.Quota, NotFreeing: st.CompactionPaused,
		AwaitsRoom: st.AwaitsRoom,
		Load: &volumepb.DiskLoad{
			OpenNs: int64(load.Open), BusyNs: int64(load.Busy),
			Reads: load.Reads.Count, ReadNs: int64(load.Reads.Time), ReadBytes: load.Reads.Bytes,
			Writes: load.Writes.Count, WriteNs: int64(load.Writes.Time), WriteBytes: load.Writes.Bytes,
		},
	}
}

// readyMax is the timeout of the readiness check.
const readyMax = 2 * time.Second

// ready returns an error unless the node can serve requests. That needs a reachable leader, because
// all reads and writes go through it. A gateway also needs a clock that is accurate enough to
// verify signatures.
func (b *backend) ready(ctx context.Context) error {
	if b.oneDisk() {
		return b.coord.Ready()
	}
	if b.cfg.Has(config.RoleGateway) {
		if err := b.member.CheckClock(); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, b.cfg.ElectionTimeout.Scale(readyMax))
	defer cancel()
	_, err := b.Stats(ctx)
	return err
}

func (b *backend) Stats(ctx context.Context) (*metapb.StatsAnswer, error) {
	return metaquery.Stats(ctx, b.leader.Read)
}

// Read answers q at the leader.
func (b *backend) Read(ctx context.Context, q *metapb.Query) (*metapb.Answer, error) {
	return b.leader.Read(ctx, q)
}

// status returns the state of the cluster as this node sees it, for /admin/status.
func (b *backend) status(ctx context.Context) (map[string]any, error) {
	counts, err := b.Stats(ctx)
	if err != nil {
		return nil, errs.Wrap("status", err)
	}
	if b.oneDisk() {
		return map[string]any{
			"coordinator": coordinatorStatus(b.coord.Status(), b.Known()),
			"volumes":     map[string]any{"1": b.own()[0].status()},
			"counts":      countsStatus(counts),
		}, nil
	}
	out := map[string]any{
		"node": cmp.Or(b.cfg.Node, clusterops.Alone), "roles": b.cfg.Roles, "counts": countsStatus(counts), "volumes": b.volumesStatus(ctx),
		"under_replicated": counts.GetMissing(),
	}
	coordinators := map[string]any{}
	var best uint64
	for _, s := range b.Coordinators(ctx) {
		coordinators[s.Node] = map[string]any{
			"state": s.State, "term": s.Term, "applied_index": s.AppliedIndex, "last_index": s.LastIndex,
			"snapshot_index": s.SnapshotIndex, "storage_full": s.StorageFull, "incarnation": s.Incarnation,
		}
		if s.Ready && s.Term >= best {
			best = s.Term
			out["leader"], out["term"] = s.Node, s.Term
		}
	}
	out["coordinators"] = coordinators
	if b.alone() { // a single process has this field with any number of disks
		out["coordinator"] = coordinatorStatus(b.coord.Status(), b.Known())
	}
	return out, nil
}

// volumesMax is the timeout for collecting the statistics of all volumes.
const volumesMax = time.Second

func (b *backend) volumesStatus(ctx context.Context) map[string]any {
	ctx, cancel := context.WithTimeout(ctx, volumesMax)
	defer cancel()
	rows := b.Known().GetVolumes()
	all := make([]map[string]any, len(rows))
	var wg sync.WaitGroup
	for i, row := range rows {
		wg.Go(func() {
			st, err := b.VolumeStats(ctx, row.Number)
			all[i] = map[string]any{"node": row.Node, "address": row.Address, "up": err == nil}
			if err == nil {
				all[i]["blobs"] = st.Blobs
				all[i]["bytes"] = st.Bytes
				all[i]["free_bytes"] = st.DiskFree
				all[i]["full"] = st.Full
			}
		})
	}
	wg.Wait()
	out := map[string]any{}
	for i, row := range rows {
		out[strconv.Itoa(int(row.Number))] = all[i]
	}
	return out
}

func (b *backend) Coordinators(ctx context.Context) []*coordpb.StatusReply {
	if b.alone() {
		return []*coordpb.StatusReply{b.coordinatorReply()}
	}
	return b.member.Coordinators(ctx)
}

func (b *backend) Nodes(ctx context.Context) (*coordpb.NodesReply, error) {
	if self := b.onlyNode(); self != nil { // a single process need not wait for its own heartbeat
		return &coordpb.NodesReply{Nodes: []*coordpb.KnownNode{self}}, nil
	}
	return b.leader.Nodes(ctx)
}

// onlyNode describes a single process. It returns nil in a cluster.
func (b *backend) onlyNode() *coordpb.KnownNode {
	if !b.alone() {
		return nil
	}
	self := &coordpb.KnownNode{Node: clusterops.Alone, Info: b.heartbeatInfo()}
	if !b.oneDisk() { // with one disk, the volume has no zone, so none is shown
		self.Zone = b.cfg.Zone
	}
	return self
}

func (b *backend) unresolved() int {
	if m := b.meta.Load(); m != nil {
		return m.Unresolved()
	}
	return 0
}

// samples returns the metrics of the backend and of its roles.
func (b *backend) samples() []telemetry.Sample {
	out := []telemetry.Sample{
		telemetry.GatewayCommandsUnresolved.Sample(float64(b.unresolved())),
		telemetry.GatewayBadReplicas.Sample(float64(b.badReplicas.Load())),
	}
	if b.coord != nil {
		out = append(append(out, collectors.Coordinator(b.coord)...), b.backups.Samples()...)
		out = append(out, collectors.Usage(b.coord, accountsWithoutKeys(b.cfg))...)
		out = append(out, collectors.Redundancy(b.ctx, b.coord, b.onlyNode())...)
	}
	// These metrics come from heartbeats, which a single process with one disk does not send.
	if !b.oneDisk() {
		out = append(append(out, b.member.Samples()...), b.volumeInfo()...)
		if b.coord != nil {
			out = append(out, collectors.Cluster(b.coord)...)
		}
	}
	if !b.alone() {
		out = append(out, collectors.Links(b.links, b.cfg.Node)...)
	}
	for _, v := range b.own() {
		// With several disks, volumes that have no number yet are skipped, because they would all have
		// the same label.
		if number := v.number.Load(); number != 0 || b.diskSet == nil {
			out = append(out, collectors.Volume(v.Server, number)...)
		}
	}
	return out
}

func (b *backend) Self() (string, []string) { return cmp.Or(b.cfg.Node, clusterops.Alone), b.cfg.Roles }

func (b *backend) CurrentLayout(ctx context.Context) *metapb.Layout {
	l, err := b.leader.Layout(ctx)
	if err != nil {
		l = b.lastLayout()
	}
	if rows := l.GetVolumes(); b.oneDisk() && len(rows) == 1 && rows[0].Node == "" { // the volume of a store with one disk never registers
		l = proto.CloneOf(l)
		l.Volumes[0].Node = clusterops.Alone
	}
	return l
}

// lastLayout returns the newest layout that this node has, without contacting the leader.
func (b *backend) lastLayout() *metapb.Layout {
	l := b.Known()
	if b.coord != nil {
		if own := b.coord.LastLayout(); own.GetCluster().GetLayoutIndex() > l.GetCluster().GetLayoutIndex() {
			return own
		}
	}
	return l
}

// WhySilent returns the error of the last status request to the coordinator at addr, or nil if it
// responded.
func (b *backend) WhySilent(addr string) error { return b.member.WhySilent(addr) }

// Certificates returns the expiry dates of this node's TLS certificates.
func (b *backend) Certificates() []*coordpb.Certificate { return b.info.certs.toProto() }

// volumeInfo returns a metric that maps each volume number to its node and address, so that queries
// can join it with the RPC metrics, which are labeled by address.
func (b *backend) volumeInfo() (out []telemetry.Sample) {
	for _, v := range b.layout.Load().GetVolumes() {
		out = append(out, telemetry.VolumeInfo.Sample(1, strconv.Itoa(int(v.Number)), v.Node, v.Address))
	}
	return out
}

var _ clusterops.WorkerReader = (*backend)(nil)

// Workers returns the rows of all background workers.
func (b *backend) Workers(ctx context.Context) ([]*metapb.WorkerRow, error) {
	a, err := b.leader.Read(ctx, &metapb.Query{Q: &metapb.Query_Workers{Workers: &metapb.WorkersQuery{}}})
	return a.GetWorkers().GetWorkers(), err
}

var _ clusterops.StatsQuerier = (*backend)(nil)

// QueryStats reads the statistics of the metadata. It first sends the pending reports of bad
// replicas to the leader, so that the result includes the damage that reads on this node have
// found.
func (b *backend) QueryStats(ctx context.Context, q *metapb.StatsQuery) (*metapb.StatsAnswer, error) {
	b.reports.Flush(ctx)
	return metaquery.StatsWith(ctx, b.leader.Read, q)
}
