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

// The limits of the per-bucket metrics. They are needed because each bucket adds time series to the
// monitoring system.
const (
	bucketsShownMax = 500
	bucketsReadMax  = 10000
	usageReadMax    = 2 * time.Second
)

// usageSamples returns the usage and quotas of the largest buckets. It returns nil unless c is the
// leader.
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
