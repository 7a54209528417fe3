package coordinator

import (
	"context"
	"time"

	"minikv/coordinator/upkeep"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Buckets from before there were counts are counted once, step by step, while writes go on.
const (
	countKeys  = 1000 // in one entry
	countSteps = 20   // entries of one turn
	countEvery = time.Second
)

// countBuckets goes on with the first bucket whose count is not exact yet. New ones are exact from
// their beginning, so there is an end.
func (c *Coordinator) countBuckets(ctx context.Context, _ time.Time) error {
	if c.bucketsCounted.Load() {
		return nil
	}
	l, err := c.layout(ctx)
	if err != nil || l.GetCluster().GetLevel() < object.LevelIdentity {
		return err
	}
	steps := countSteps
	for after := ""; ; {
		a, err := c.Read(ctx, &metapb.Query{Q: &metapb.Query_Usage{Usage: &metapb.UsageQuery{After: after, Limit: countKeys}}})
		if err != nil {
			return err
		}
		for _, b := range a.GetUsage().GetBuckets() {
			after = b.Bucket.Name
			for exact := b.Usage != nil && len(b.Usage.Since) == 0; !exact; {
				if steps--; steps < 0 {
					return nil
				}
				r, err := upkeep.Propose(ctx, c, "coordinator.CountBuckets", &metapb.Command{Op: &metapb.Command_CountUsage{CountUsage: &metapb.CountUsage{
					Bucket: b.Bucket.Name, Id: b.Bucket.Id, Limit: countKeys,
				}}})
				if err != nil {
					return err
				}
				exact = len(r.GetUsage().GetSince()) == 0
			}
		}
		if !a.GetUsage().GetTruncated() {
			c.bucketsCounted.Store(true)
			return nil
		}
	}
}
