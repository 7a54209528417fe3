package gateway

import (
	"context"
	"fmt"
	"time"

	"minikv/gateway/identity"
	"minikv/gateway/takeover"
	"minikv/internal/errs"
	"minikv/internal/meta/metaquery"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

const (
	ignoredRestrictionsTimeout = 3 * time.Second
	ignoredRestrictionsMax     = 50 // keeps the status readable
	reviewedBucketsPage        = 1000
)

// reportIgnoredRestrictions degrades the status for each stored policy of root's account that a
// request could no longer write.
func (g *Gateway) reportIgnoredRestrictions(ctx context.Context, st *ops.StatusAnswer) {
	for _, message := range g.opt.IgnoredRestrictions {
		addIgnoredRestriction(st, message)
	}
	if g.Identities == nil || st.Counts == nil { // the status reports unavailable metadata by itself
		return
	}
	ctx, cancel := context.WithTimeout(object.WithCaller(ctx, nil), ignoredRestrictionsTimeout)
	defer cancel()
	all, err := g.ignoredInPolicies(ctx)
	if err != nil {
		st.Notes = append(st.Notes, "the policies were not checked for restrictions without an effect: "+errs.Plain(err))
	}
	for _, r := range all[:min(len(all), ignoredRestrictionsMax)] {
		addIgnoredRestriction(st, fmt.Sprintf("%s allows more than it says: %s", r.Policy, r.Message))
	}
}

func addIgnoredRestriction(st *ops.StatusAnswer, message string) {
	st.AddProblem(ops.Problem{Code: ops.ProblemRestrictionIgnored.Code, Health: ops.ProblemRestrictionIgnored.Health, Message: message})
}

func (g *Gateway) ignoredInPolicies(ctx context.Context) (all []identity.IgnoredRestriction, _ error) {
	ofIdentities, err := g.Identities.IgnoredRestrictions(ctx)
	if err != nil {
		return nil, err
	}
	all = append(all, ofIdentities...)
	q := &metapb.ListBucketsQuery{Owner: g.opt.Accounts.Root().CanonicalID, Limit: reviewedBucketsPage}
	for row, err := range metaquery.Buckets(ctx, g.Origins.Read, q) {
		if err != nil {
			return all, err
		}
		message, err := g.ignoredInBucket(ctx, row)
		if err != nil && !errs.Is(err, errs.NoSuchBucket) {
			return all, err
		}
		if err == nil && message != "" {
			all = append(all, identity.IgnoredRestriction{Policy: "the policy of the bucket " + row.Name, Message: message})
		}
	}
	return all, nil
}

func (g *Gateway) ignoredInBucket(ctx context.Context, row *metapb.BucketRow) (message string, _ error) {
	if revision, _ := g.soundPolicies.Load(row.Name); row.Revision == 0 || revision == row.Revision {
		return "", nil
	}
	settings, err := g.Objects.SettingsOf(ctx, row)
	if err != nil {
		return "", err
	}
	if rules := settings.Bucket.Rules; rules != nil && rules.Policy != nil {
		ignored, err := g.Identities.IgnoredInStoredPolicy(ctx, rules.Policy)
		if err != nil {
			return "", err
		}
		if ignored != nil {
			return ignored.Message, nil
		}
		if isNarrowed, err := g.takeover().HasNarrowedDeny(ctx, rules.Policy.Text()); isNarrowed || err != nil {
			return takeover.NarrowedDeny, err
		}
	}
	g.soundPolicies.Store(row.Name, row.Revision)
	return "", nil
}
