package gateway

import (
	"context"

	"go.uber.org/zap"

	"minikv/gateway/auth/iam"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// adoptFormerIDs makes each configured user keep the canonical ID that earlier releases read from
// the configuration file, if that ID owns buckets. See NewAccounts.
func (g *Gateway) adoptFormerIDs(ctx context.Context) error {
	accounts := g.opt.Accounts
	kept := map[string]string{}
	for _, u := range accounts.configured() {
		id := accounts.formerIDs[u.CanonicalID]
		if id == "" || accounts.directory.ByID(id) != nil { // the former ID may belong to another account
			continue
		}
		has, err := g.Objects.ListBuckets(ctx, iam.Service, &metapb.ListBucketsQuery{Owner: id, Limit: 1})
		if err != nil {
			return errs.Wrap("looking for buckets of a user", err)
		}
		if len(has.GetBuckets()) > 0 {
			kept[u.CanonicalID] = id
			g.log.Warn("a user keeps the canonical ID that owns its buckets; set canonical_id to it, in quotes",
				zap.String("access_key", u.AccessKey), zap.String("canonical_id", id))
		}
	}
	if len(kept) > 0 {
		accounts.useFormerIDs(kept)
	}
	return nil
}

// StoredBucketName returns the name in the store of a configured bucket. That is its name from
// Options.FormerBuckets if the bucket exists only under that name, and the configured name
// otherwise.
func (g *Gateway) StoredBucketName(ctx context.Context, name string) (string, error) {
	former := g.opt.FormerBuckets[name]
	if former == "" {
		return name, nil
	}
	for _, b := range []string{name, former} {
		_, err := g.Objects.Bucket(ctx, serviceAsk(iam.ListBucket, b))
		if errs.Is(err, errs.NoSuchBucket) {
			continue
		}
		if err == nil && b == former {
			g.log.Warn("a configured bucket exists under the number that earlier versions read from its name; put the name in quotes",
				zap.String("bucket", former), zap.String("written", name))
		}
		return b, errs.Wrap("looking for bucket "+b, err)
	}
	return name, nil
}
