package coordinator

import (
	"context"
	"time"

	"minikv/coordinator/upkeep"
	"minikv/proto/metapb"
)

// Buckets that were created before the store kept usage totals are counted once, in steps, while
// writes continue.
const (
	countKeys  = 1000 // keys that one command counts
	countSteps = 20   // commands in one call of countBuckets
	countEvery = time.Second
)

// countBuckets continues counting the first bucket whose usage totals are not exact yet. New
// buckets have exact totals from the start, so the work ends.
func (c *Coordinator) countBuckets(ctx context.Context, _ time.Time) error {
	if c.bucketsCounted.Load() {
		return nil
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
				count := &metapb.CountUsage{Bucket: b.Bucket.Name, Id: b.Bucket.Id, Limit: countKeys}
				r, err := upkeep.Propose(ctx, c, "coordinator.CountBuckets", &metapb.Command{Op: &metapb.Command_CountUsage{CountUsage: count}})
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
