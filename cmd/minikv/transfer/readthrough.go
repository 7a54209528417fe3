package transfer

import (
	"context"
	"fmt"

	"github.com/aws/aws-sdk-go-v2/aws"
)

// Pairs returns the buckets of the transfer.
func (t *Transfer) Pairs() (all []Pair) {
	for _, p := range t.r.buckets() {
		all = append(all, Pair{p.from, p.to})
	}
	return all
}

// Prepare is the first step of a read-through migration. It creates the missing target buckets, and
// copies the users and the settings that clients need.
func (t *Transfer) Prepare(ctx context.Context) error {
	r := t.r
	r.readThrough = true
	if err := r.syncUsers(ctx); err != nil {
		return err
	}
	for _, p := range r.buckets() {
		if err := r.prepare(ctx, p); err != nil {
			return fmt.Errorf("bucket %s: %w", p.to, err)
		}
		if err := r.checkKeepsLocks(ctx, p); err != nil {
			return fmt.Errorf("bucket %s: %w", p.to, err)
		}
		p.prepared = true
	}
	for _, p := range r.buckets() {
		if err := r.syncSettings(ctx, p, beforeOrigin); err != nil {
			return fmt.Errorf("bucket %s: %w", p.to, err)
		}
	}
	return nil
}

// checkKeepsLocks refuses a target bucket in which the copies of locked objects could be deleted.
func (r *run) checkKeepsLocks(ctx context.Context, p *pair) error {
	from, server := r.from.(*S3)
	accepted := r.accepts(propertyRetention) && r.accepts(propertyLegalHold)
	if !server || p.absent || p.targetLocks || accepted {
		return nil
	}
	if lock, _ := from.setting(ctx, p.from, propertyNamed(propertyLock)); lock == "" { // prepare has reported an error.
		return nil
	}
	return fmt.Errorf("the source has object lock, and this bucket does not: import into a new bucket with --bucket %s=NEWNAME, "+
		"or pass --accept-loss %s,%s", p.from, propertyRetention, propertyLegalHold)
}

// Losses returns the losses that are known so far. After Prepare, the server copies the objects,
// and Run only adds the properties that those copies lack and compares them.
func (t *Transfer) Losses() []Loss { return t.r.losses() }

// Postponed returns the settings that Prepare has left for Run to write. They are losses if Run
// fails.
func (t *Transfer) Postponed() (all []Loss) {
	for _, p := range t.r.buckets() {
		for _, loss := range p.postponed.all {
			loss.Bucket, loss.Accepted = p.to, t.r.accepts(loss.Property)
			all = append(all, loss)
		}
	}
	return all
}

// Reached holds the endpoint, region and credentials with which another process can read a bucket.
type Reached struct {
	URL, Region string
	Keys        // empty for anonymous access
}

// Reached returns the endpoint, region and credentials that s uses for a bucket.
func (s *S3) Reached(ctx context.Context, bucket string) (Reached, error) {
	o, region := s.client.SDK.Options(), s.client.RegionOf(ctx, bucket)
	r := Reached{URL: s.client.Endpoint(region), Region: region}
	if o.Credentials == nil || aws.IsCredentialsProvider(o.Credentials, (*aws.AnonymousCredentials)(nil)) {
		return r, nil
	}
	c, err := o.Credentials.Retrieve(ctx)
	r.Keys = Keys{c.AccessKeyID, c.SecretAccessKey, c.SessionToken}
	return r, err
}
