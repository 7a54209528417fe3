package collectors

import (
	"cmp"
	"context"
	"slices"
	"time"

	"minikv/coordinator"
	"minikv/internal/telemetry"
	"minikv/proto/metapb"
)

// Bounds of the metrics of buckets: each is a series of its own for whoever collects them.
const (
	bucketsShownMax = 500
	bucketsReadMax  = 10000
	usageReadMax    = 2 * time.Second
)

// usageSamples are what the largest buckets hold; empty where another coordinator leads.
func usageSamples(c *coordinator.Coordinator) (out []telemetry.Sample) {
	if c.Leads() != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), usageReadMax)
	defer cancel()
	a, err := c.Read(ctx, &metapb.Query{Q: &metapb.Query_Usage{Usage: &metapb.UsageQuery{Limit: bucketsReadMax}}})
	if err != nil {
		return nil
	}
	all := slices.DeleteFunc(a.GetUsage().GetBuckets(), func(b *metapb.BucketUsage) bool { return b.Usage == nil })
	slices.SortStableFunc(all, func(a, b *metapb.BucketUsage) int { return cmp.Compare(b.Usage.Bytes, a.Usage.Bytes) })
	for _, b := range all[:min(len(all), bucketsShownMax)] {
		out = append(out,
			telemetry.BucketObjects.Sample(float64(b.Usage.Objects), b.Bucket.Name),
			telemetry.BucketBytes.Sample(float64(b.Usage.Bytes), b.Bucket.Name))
		if b.Usage.QuotaBytes > 0 {
			out = append(out, telemetry.BucketQuotaBytes.Sample(float64(b.Usage.QuotaBytes), b.Bucket.Name))
		}
	}
	return out
}
