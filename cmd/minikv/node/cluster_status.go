package node

import (
	"cmp"
	"context"
	"encoding/hex"
	"strconv"
	"sync"
	"time"

	"minikv/cmd/minikv/measure"
	"minikv/cmd/minikv/operate"
	"minikv/internal/config"
	"minikv/internal/errs"
	"minikv/internal/telemetry"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
	"minikv/proto/volumepb"
)

func (v *volumePart) incarnation() string {
	id := v.ID()
	return hex.EncodeToString(id[:])
}

func (v *volumePart) statsReply() *volumepb.StatsReply {
	st, doubt, load := v.Stats(), v.InDoubt(), v.Load()
	counted := int64(-1)
	if !doubt.At.IsZero() {
		counted = time.Since(doubt.At).Milliseconds()
	}
	return &volumepb.StatsReply{
		InDoubt: uint64(doubt.Blobs), InDoubtEpoch: doubt.Oldest, InDoubtSeenMs: counted,
		DiskFree: uint64(st.FreeBytes), Full: st.Full, Lacking: uint64(st.Lacking), Blobs: uint64(st.Blobs), Bytes: uint64(st.Bytes), Segments: uint64(st.Segments),
		SegmentBytes: uint64(st.SegmentBytes), IndexBytes: uint64(st.IndexBytes), Damaged: uint64(st.Damaged), Horizon: st.Horizon,
		Prepares: uint64(st.Prepares), Deletes: uint64(st.Deletes), Reads: uint64(st.Reads), ReadErrors: uint64(st.ReadErrors),
		Groups: uint64(st.Groups), Syncs: uint64(st.Syncs), BytesWritten: uint64(st.BytesWritten), WriteFailures: uint64(st.WriteFailures),
		Load: &volumepb.DiskLoad{
			OpenNs: int64(load.Open), BusyNs: int64(load.Busy),
			Reads: load.Reads.Count, ReadNs: int64(load.Reads.Time), ReadBytes: load.Reads.Bytes,
			Writes: load.Writes.Count, WriteNs: int64(load.Writes.Time), WriteBytes: load.Writes.Bytes,
		},
	}
}

// readyMax bounds the question whether this node can serve.
const readyMax = 2 * time.Second

// ready says whether a leader answers, without which nothing can be read or decided, and whether a
// gateway can check signatures.
func (c *cluster) ready(ctx context.Context) error {
	if c.cfg.Has(config.RoleGateway) {
		if err := c.member.CheckClock(); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, readyMax)
	defer cancel()
	_, err := c.Stats(ctx)
	return err
}

func (c *cluster) Stats(ctx context.Context) (*metapb.StatsAnswer, error) {
	a, err := c.leader.Read(ctx, &metapb.Query{Q: &metapb.Query_Stats{Stats: &metapb.StatsQuery{}}})
	return a.GetStats(), err
}

// status shows the cluster as it is seen from this node.
func (c *cluster) status(ctx context.Context) (map[string]any, error) {
	counts, err := c.Stats(ctx)
	if err != nil {
		return nil, errs.Wrap("status", err)
	}
	out := map[string]any{
		"node": cmp.Or(c.cfg.Node, operate.Alone), "roles": c.cfg.Roles, "counts": countsStatus(counts), "volumes": c.volumesStatus(ctx),
		"under_replicated": counts.GetMissing(),
	}
	coordinators := map[string]any{}
	var best uint64
	for _, s := range c.Coordinators(ctx) {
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
	if c.alone() { // as with one disk
		out["coordinator"] = coordinatorStatus(c.coord.Status(), c.Known())
	}
	return out, nil
}

// volumesMax bounds one question to all volumes.
const volumesMax = time.Second

func (c *cluster) volumesStatus(ctx context.Context) map[string]any {
	ctx, cancel := context.WithTimeout(ctx, volumesMax)
	defer cancel()
	rows := c.Known().GetVolumes()
	all := make([]map[string]any, len(rows))
	var wg sync.WaitGroup
	for i, row := range rows {
		wg.Go(func() {
			st, err := c.VolumeStats(ctx, row.Number)
			all[i] = map[string]any{"node": row.Node, "address": row.Address, "up": err == nil}
			if err == nil {
				all[i]["blobs"], all[i]["bytes"], all[i]["free_bytes"], all[i]["full"] = st.Blobs, st.Bytes, st.DiskFree, st.Full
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

func (c *cluster) Coordinators(ctx context.Context) []*coordpb.StatusReply {
	if c.alone() {
		return []*coordpb.StatusReply{c.coordinatorReply()}
	}
	return c.member.Coordinators(ctx)
}

func (c *cluster) Nodes(ctx context.Context) (*coordpb.NodesReply, error) {
	if c.alone() { // which need not wait for its own heartbeat
		return &coordpb.NodesReply{Nodes: []*coordpb.KnownNode{{Node: operate.Alone, Zone: c.cfg.Zone, Info: c.nodeInfo()}}}, nil
	}
	return c.leader.Nodes(ctx)
}

func (c *cluster) unresolved() int {
	if m := c.meta.Load(); m != nil {
		return m.Unresolved()
	}
	return 0
}

// samples are the numbers for metrics.
func (c *cluster) samples() []telemetry.Sample {
	out := []telemetry.Sample{
		telemetry.GatewayCommandsUnresolved.Sample(float64(c.unresolved())),
		telemetry.GatewayBadReplicas.Sample(float64(c.bad.Load())),
	}
	out = append(append(out, c.member.Samples()...), c.volumeInfo()...)
	if c.coord != nil {
		out = append(append(out, measure.Coordinator(c.coord)...), measure.Cluster(c.coord)...)
	}
	for _, v := range c.own() {
		if number := v.number.Load(); number != 0 || c.set == nil { // several would have the same label
			out = append(out, measure.Volume(v.Server, number)...)
		}
	}
	return out
}

func (c *cluster) Self() (string, []string) { return cmp.Or(c.cfg.Node, operate.Alone), c.cfg.Roles }

func (c *cluster) CurrentLayout(ctx context.Context) *metapb.Layout {
	if l, err := c.leader.Layout(ctx); err == nil {
		return l
	}
	return c.lastLayout()
}

// lastLayout is the newest one that this node has heard of.
func (c *cluster) lastLayout() *metapb.Layout {
	l := c.Known()
	if c.coord != nil {
		if own := c.coord.LastLayout(); own.GetCluster().GetLayoutIndex() > l.GetCluster().GetLayoutIndex() {
			return own
		}
	}
	return l
}

// WhySilent is why a coordinator did not answer when it was last asked.
func (c *cluster) WhySilent(addr string) error { return c.member.WhySilent(addr) }

// Certificates are those of this node.
func (c *cluster) Certificates() []*coordpb.Certificate { return c.about.certs.wire() }

// volumeInfo joins the addresses of calls with the numbers of volumes.
func (c *cluster) volumeInfo() (out []telemetry.Sample) {
	for _, v := range c.layout.Load().GetVolumes() {
		out = append(out, telemetry.VolumeInfo.Sample(1, strconv.Itoa(int(v.Number)), v.Node, v.Address))
	}
	return out
}

var _, _ operate.StatsQuerier = (*cluster)(nil), (*storage)(nil)

// QueryStats reads the counts of the metadata, after the bad replicas that reads have found here.
func (c *cluster) QueryStats(ctx context.Context, q *metapb.StatsQuery) (*metapb.StatsAnswer, error) {
	c.report.Flush(ctx)
	a, err := c.leader.Read(ctx, &metapb.Query{Q: &metapb.Query_Stats{Stats: q}})
	return a.GetStats(), err
}
