package coordinator

import (
	"context"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator/meta"
	"minikv/coordinator/repair"
	"minikv/coordinator/upkeep"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// newRepair returns the repair queue for missing replicas, or nil if Config.Care is nil.
func (c *Coordinator) newRepair() *repair.Queue {
	if c.cfg.Care == nil {
		return nil
	}
	cfg := repair.Config{
		Metadata: c.metadataAfterSearch(), Volumes: c.cfg.Care, Clock: c.cfg.Clock, Log: c.cfg.Log.Named("repair"), Rate: c.cfg.RepairRate,
		Transfers: &upkeep.Transfers{ClientsIdle: c.clientsAreIdle}, Heartbeats: volumeHeartbeats{c},
	}
	if cfg.Rate == 0 {
		cfg.Rate, cfg.Clients = repair.RateDefault, &c.registry.Nodes
	}
	return repair.NewQueue(cfg)
}

func (c *Coordinator) clientsAreIdle() bool { return c.registry.Nodes.Idle(c.cfg.Clock.Now()) }

// volumeHeartbeats implements repair.Config.Heartbeats.
type volumeHeartbeats struct{ c *Coordinator }

// AnyMissed reports whether a volume that has shards misses its heartbeats.
func (h volumeHeartbeats) AnyMissed() bool {
	c := h.c
	return slices.ContainsFunc(c.volumeStatuses(c.registry.Volumes.Layout(), nil), func(v VolumeStatus) bool {
		return v.Shards > 0 && v.Health != Up
	})
}

// newComparer returns the Comparer, which finds replicas that lack blobs without having a missing
// row. It returns nil if Config.Care is nil.
func (c *Coordinator) newComparer() *repair.Comparer {
	if c.cfg.Care == nil {
		return nil
	}
	return &repair.Comparer{
		Metadata: c.metadataAfterSearch(), Volumes: c.cfg.Care, Clock: c.cfg.Clock, Log: c.cfg.Log.Named("compare"), Every: c.cfg.CompareEvery,
		Found: func() { c.repair.Nudge(false) },
	}
}

// CompareStats returns the statistics of the replica comparisons that this coordinator has run as
// the leader.
func (c *Coordinator) CompareStats() repair.CompareStats {
	if c.comparer == nil {
		return repair.CompareStats{}
	}
	return c.comparer.Stats()
}

// RepairStats returns the statistics of the repairs that this coordinator has made as the leader,
// and the state of its repair queue.
func (c *Coordinator) RepairStats() repair.Stats {
	if c.repair == nil {
		return repair.Stats{}
	}
	return c.repair.Stats()
}

// RepairNow makes this coordinator, if it is the leader, process the missing replicas immediately,
// including those whose repair has just failed.
func (c *Coordinator) RepairNow() {
	if c.repair != nil {
		c.repair.Nudge(true)
	}
}

// Report handles replicas that other nodes have found missing or damaged. It schedules a repair for
// each that belongs to a live blob. It returns errs.NotLeader unless this coordinator is the
// leader.
func (c *Coordinator) Report(ctx context.Context, r *coordpb.ReportRequest) (*coordpb.ReportReply, error) {
	const op = "coordinator.Report"
	if _, err := c.node.Ready(); err != nil {
		return nil, err
	}
	if r.Volume != 0 && len(r.Boot) > 0 && c.comparer != nil {
		c.comparer.Booted(r.Volume, r.Boot, time.Duration(r.UptimeMs)*time.Millisecond)
	}
	rows := make([]*metapb.MissingRow, len(r.Suspects))
	for i, s := range r.Suspects {
		rows[i] = &metapb.MissingRow{Blob: s.Blob, Volume: s.Volume, Reason: meta.MissingLost}
		if s.Damaged {
			rows[i].Reason = meta.MissingDamaged
		}
	}
	if len(rows) == 0 {
		return &coordpb.ReportReply{}, nil
	}
	n, err := repair.Report(ctx, c, rows)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	if n > 0 {
		c.cfg.Log.Warn("replicas were found damaged or missing", zap.Int("replicas", n), zap.Int("reported", len(rows)))
		if c.repair != nil {
			c.repair.Nudge(false)
		}
	}
	return &coordpb.ReportReply{Taken: uint32(n)}, nil
}

// Verify checks the metadata for consistency and compares it with all volumes; see repair.Verifier.
// It must be called on the leader, and returns errs.Unsupported if Config.Care is nil.
func (c *Coordinator) Verify(ctx context.Context, o repair.VerifyOptions, problem func(repair.Problem) error, progress func(repair.Verified) error) (repair.Verified, error) {
	if c.cfg.Care == nil {
		return repair.Verified{}, errs.E("coordinator.Verify", errs.Unsupported, "there are no volumes to query")
	}
	v := &repair.Verifier{Metadata: c.metadataAfterSearch(), Volumes: c.cfg.Care, Clock: c.cfg.Clock, Refused: c.repair.Refused}
	did, err := v.Verify(ctx, o, problem, progress)
	if did.Reported > 0 || (o.Repair && did.Bad > 0) {
		c.repair.Nudge(o.Repair)
	}
	return did, err
}

// Layout reads the cluster's layout linearizably. Like Read, it can return errs.NotLeader or
// errs.Unavailable.
func (c *Coordinator) Layout(ctx context.Context) (*metapb.Layout, error) { return c.layout(ctx) }

// Unreachable probes all volumes, and returns those that have shards and do not respond.
func (c *Coordinator) Unreachable(ctx context.Context, l *metapb.Layout) map[uint32]bool {
	if c.cfg.Care == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, suspectAfter)
	defer cancel()
	away := map[uint32]bool{}
	var wg sync.WaitGroup
	var mu sync.Mutex // guards away
	for _, v := range c.volumeStatuses(l, nil) {
		wg.Go(func() {
			if _, err := c.cfg.Care.Check(ctx, v.Row, object.Check{}); err != nil && v.Shards > 0 {
				mu.Lock()
				defer mu.Unlock()
				away[v.Row.Number] = true
			}
		})
	}
	wg.Wait()
	return away
}
