package collectors

import (
	"context"

	"minikv/coordinator"
	"minikv/coordinator/meta"
	"minikv/internal/object"
	"minikv/internal/telemetry"
	"minikv/proto/coordpb"
)

// Redundancy returns the metrics of what the store survives, and of its erasure-coded pools. It
// returns none unless c is the leader. self describes a single process, and is nil in a cluster.
func Redundancy(ctx context.Context, c *coordinator.Coordinator, self *coordpb.KnownNode) []telemetry.Sample {
	l, r := c.Redundancy(ctx, self)
	if len(r.Pools) == 0 {
		return nil
	}
	out := []telemetry.Sample{
		telemetry.StoreSurvives.Sample(float64(r.Survives.Volumes), "disk"),
		telemetry.StoreSurvives.Sample(float64(r.Survives.Nodes), "node"),
		telemetry.StoreSurvives.Sample(float64(r.Survives.Zones), "zone"),
		telemetry.StoreRedundancy.Sample(float64(r.Factor), "replicas"),
		telemetry.StoreRedundancy.Sample(float64(r.Voters), "voters"),
		telemetry.StoreRedundancyTarget.Sample(float64(r.Target), "replicas"),
		telemetry.StoreRedundancyTarget.Sample(float64(r.VotersWanted), "voters"),
	}
	for i, row := range l.Pools[1:] {
		code, data := object.Code(row.Pool).String(), r.Pools[i+1].Data
		stats := meta.StatsOfPool(c.Counts(), row.Pool)
		out = append(out,
			telemetry.PoolStripes.Sample(float64(stats.GetStripes()), code),
			telemetry.PoolBytes.Sample(float64(stats.GetBytes()), code),
			telemetry.PoolUsableBytes.Sample(float64(c.UsableBytes(l, row.Pool)), code),
			telemetry.PoolDegradedGroups.Sample(float64(data.Degraded), code),
			telemetry.PoolToleratedFailures.Sample(float64(data.Volumes), code))
	}
	return out
}
