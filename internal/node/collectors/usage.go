package collectors

import (
	"cmp"
	"context"
	"slices"
	"time"

	"minikv/coordinator"
	"minikv/gateway/auth/iam"
	"minikv/internal/object"
	"minikv/internal/telemetry"
	"minikv/proto/metapb"
)

// The limits of the metrics by bucket and account. They are needed because each adds time series to
// the monitoring system.
const (
	usageShownMax  = 500
	bucketsReadMax = 10000
	usageReadMax   = 2 * time.Second
	// nearQuota is the used share of a quota from which it is shown in preference to larger users.
	nearQuota = 0.8
)

// usage is that of a bucket or an account, with the values of its labels.
type usage struct {
	*metapb.UsageRow
	labels []string
}

// Usage returns the usage and quotas of buckets and accounts. configured has the accounts of the
// server's settings. It returns nil unless c is the leader.
func Usage(c *coordinator.Coordinator, configured *iam.Directory) []telemetry.Sample {
	if c.Leads() != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), usageReadMax)
	defer cancel()
	a, err := c.Read(ctx, &metapb.Query{Q: &metapb.Query_Usage{Usage: &metapb.UsageQuery{Limit: bucketsReadMax}}})
	if err != nil {
		return nil
	}
	var buckets []usage
	firstBuckets := map[string]string{} // by owner
	for _, b := range a.GetUsage().GetBuckets() {
		if b.Usage != nil {
			buckets = append(buckets, usage{b.Usage, []string{b.Bucket.Name}})
			firstBuckets[b.Bucket.Owner] = cmp.Or(firstBuckets[b.Bucket.Owner], b.Bucket.Name)
		}
	}
	var accounts []usage
	for owner, bucket := range firstBuckets {
		if u := accountUsage(ctx, c, configured, owner, bucket); u.UsageRow != nil {
			accounts = append(accounts, u)
		}
	}
	return slices.Concat(
		usageSamples(buckets, telemetry.BucketObjects, telemetry.BucketBytes, telemetry.BucketQuotaBytes, telemetry.BucketQuotaRatio),
		usageSamples(accounts, telemetry.AccountObjects, telemetry.AccountBytes, telemetry.AccountQuotaBytes, telemetry.AccountQuotaRatio))
}

// accountUsage reads the usage of an account, or returns the zero value. bucket is one of its
// buckets, which spares the coordinator the search for one.
func accountUsage(ctx context.Context, c *coordinator.Coordinator, configured *iam.Directory, id, bucket string) usage {
	totals, err := c.Read(ctx, &metapb.Query{Q: &metapb.Query_Usage{Usage: &metapb.UsageQuery{Account: id, Prefix: bucket, Limit: 1}}})
	if err != nil {
		return usage{}
	}
	stored, err := c.Read(ctx, &metapb.Query{Q: &metapb.Query_Caller{Caller: &metapb.CallerQuery{Id: id}}})
	if err != nil {
		return usage{}
	}
	account := cmp.Or(configured.ByID(id), &iam.Account{AccountID: id})
	name := cmp.Or(stored.GetCaller().GetAccount().GetName(), account.DisplayName)
	return usage{totals.GetUsage().GetAccount(), []string{name, account.AccountID}}
}

// usageSamples returns the samples of the users that are near their quotas, and of the largest.
func usageSamples(all []usage, objects, bytes, quota, ratio *telemetry.Metric) (out []telemetry.Sample) {
	urgency := func(u usage) float64 { return max(object.QuotaShare(u.UsageRow), nearQuota) }
	slices.SortStableFunc(all, func(a, b usage) int {
		return cmp.Or(cmp.Compare(urgency(b), urgency(a)), cmp.Compare(b.Bytes, a.Bytes))
	})
	for _, u := range all[:min(len(all), usageShownMax)] {
		out = append(out, objects.Sample(float64(u.Objects), u.labels...), bytes.Sample(float64(u.Bytes), u.labels...))
		if u.QuotaBytes > 0 {
			out = append(out, quota.Sample(float64(u.QuotaBytes), u.labels...))
		}
		if u.QuotaBytes > 0 || u.QuotaObjects > 0 {
			out = append(out, ratio.Sample(object.QuotaShare(u.UsageRow), u.labels...))
		}
	}
	return out
}
