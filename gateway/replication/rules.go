package replication

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"minikv/gateway/bucketconfig"
	"minikv/gateway/s3"
	"minikv/internal/errs"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

// SetRules replaces the replication configuration of a bucket, or removes it if rules is nil. It
// calls authorize before each attempt, which must authorize the caller and return the bucket row
// that the decision was based on.
func (s *Service) SetRules(ctx context.Context, authorize func() (*metapb.BucketRow, error), rules *bucketconfig.Replication) error {
	return errs.RetryIfStale(func() error {
		b, err := authorize()
		if err != nil {
			return err
		}
		if rules == nil && !b.HasRemotes {
			return nil // a bucket without remotes has no rules to remove
		}
		c, err := s.config(ctx, b.Name)
		switch {
		case err != nil:
			return err
		case string(c.bucket.Id) != string(b.Id) || c.bucket.Revision != b.Revision:
			return errs.E("replication.SetRules", errs.StaleIAM, "the bucket's configuration has changed")
		case rules == nil:
			c.rules = bucketconfig.Replication{}
		default:
			if err := s.authorizeRules(ctx, c, rules); err != nil {
				return err
			}
			if err := s.checkRules(ctx, c, rules, s.link); err != nil {
				return err
			}
		}
		return s.storeRules(ctx, c)
	})
}

// checkRules sets rules in c, and tests each remote to which the new rules send or delete more than
// the old ones, or for which they name another storage class.
func (s *Service) checkRules(ctx context.Context, c *config, rules *bucketconfig.Replication, linkTo func(context.Context, *config, *remote) (*link, error)) error {
	if c.bucket.Origin != 0 {
		return invalid("the bucket %s reads through to an origin; replicate it after minikv origin end", c.bucket.Name)
	}
	before := *c
	c.rules = *rules
	for _, rule := range rules.Rules {
		if err := c.checkDestination(rules.DestinationOf(&rule), &before); err != nil {
			return err
		}
	}
	for _, r := range c.remotes {
		was := before.rulesOf(r)
		newClasses := c.rulesOf(r).withNewClass(was)
		if len(c.rulesOf(r).widenedExports(was)) == 0 && len(newClasses) == 0 {
			continue
		}
		l, err := linkTo(ctx, c, r)
		if err != nil {
			return err
		}
		if len(was) == 0 {
			err = l.destination().check(ctx)
		} else {
			err = (&mirror{link: l}).checkWidenedRules(ctx, was)
		}
		if err != nil {
			return err
		}
		if err := l.checkClasses(ctx, newClasses); err != nil {
			return err
		}
	}
	return nil
}

// checkDestination returns an error if a rule's destination ARN names no remote, is ambiguous, or
// names the other site of a pair.
func (c *config) checkDestination(arn string, before *config) error {
	name, byBucket := strings.CutPrefix(arn, bucketconfig.BucketARNPrefix)
	r := c.remote(arn)
	switch {
	case !byBucket && !strings.HasPrefix(arn, bucketconfig.RemoteARNPrefix):
		return s3.InvalidArgument("Bucket", arn, "Invalid ARN. A destination is arn:aws:s3:::BUCKET or the ARN of a remote.")
	case r == nil:
		return invalid("the destination %.300q is not a remote of the bucket %s; add it with: minikv remote add %[2]s URL", arn, c.bucket.Name)
	case isPeer(c.bucket, r):
		return errPeerInRule(c.bucket, r)
	case byBucket && !before.uses(r) && slices.ContainsFunc(c.remotes, func(o *remote) bool { return o != r && o.RemoteBucket == name }):
		return invalid("several remotes have a bucket %s; name the destination by its ARN, which minikv remote ls shows", name)
	}
	return nil
}

// Add adds a rule that sends all objects under a prefix to a remote, or replaces the rule with the
// same remote and prefix. If the request has an endpoint, Add also adds the remote, and creates its
// bucket if that is missing.
func (s *Service) Add(ctx context.Context, q *ops.ReplicateAddRequest) (*ops.ReplicateAdded, error) {
	a := new(ops.ReplicateAdded)
	return a, s.updateConfig(ctx, q.Bucket, func(c *config) error {
		// The caller is authorized before the server contacts the address that the caller has chosen.
		if q.Endpoint != "" {
			if err := s.authorizeExports(ctx, c.bucket, []export{{prefix: q.Prefix, kms: true, deletes: !q.NoDeletes}}); err != nil {
				return err
			}
		}
		l, err := s.linkForAdd(ctx, c, &q.RemoteAddRequest)
		if err != nil {
			return err
		}
		rules, id, err := c.withRule(l.remote, q)
		if err != nil {
			return err
		}
		if err := s.authorizeRules(ctx, c, rules); err != nil {
			return err
		}
		l.rules = (ruleSet{{Prefix: q.Prefix}})
		if q.Endpoint != "" {
			created, err := l.createBucket(ctx)
			a.Created = a.Created || created
			if err != nil {
				return err
			}
		}
		err = s.checkRules(ctx, c, rules, func(_ context.Context, c *config, r *remote) (*link, error) {
			l.rules = c.rulesOf(r)
			return l, nil
		})
		if err != nil {
			return err
		}
		if q.Endpoint != "" {
			if err := s.storeRemote(ctx, c, l.remote, q.SecretKey); err != nil {
				return err
			}
		}
		added := slices.IndexFunc(rules.Rules, func(r bucketconfig.ReplicationRule) bool { return r.ID == id })
		a.Rule = c.describeRule(&rules.Rules[added])
		return s.storeRules(ctx, c)
	})
}

func (s *Service) linkForAdd(ctx context.Context, c *config, q *ops.RemoteAddRequest) (*link, error) {
	if q.Endpoint != "" {
		return s.newRemote(ctx, c, q)
	}
	if q.Name == "" || q.SecretKey != "" || q.RemoteSettings != (ops.RemoteSettings{Name: q.Name}) {
		return nil, invalid("give either the endpoint of a remote with its settings, or only the name of an existing remote")
	}
	r, err := c.requireRemote(q.Name)
	if err != nil {
		return nil, err
	}
	return s.link(ctx, c, r)
}

// withRule returns the rules of c together with the rule that q describes, and that rule's ID.
func (c *config) withRule(r *remote, q *ops.ReplicateAddRequest) (*bucketconfig.Replication, string, error) {
	deletes := bucketconfig.SwitchOf(!q.NoDeletes)
	rule := bucketconfig.ReplicationRule{
		ID: q.ID, Status: bucketconfig.Enabled, Priority: 1, Prefix: q.Prefix, Destination: r.arn(),
		StorageClass: q.StorageClass, KMSKey: q.KMSKey,
		DeleteMarkers: deletes, DeleteVersions: deletes, Existing: bucketconfig.SwitchOf(!q.NoExisting),
		KMS: bucketconfig.Enabled, ReplicaModifications: bucketconfig.Enabled,
	}
	var rules bucketconfig.Replication
	if !strings.HasPrefix(c.rules.Role, bucketconfig.RemoteARNPrefix) {
		rules.Role = c.rules.Role
	}
	taken := map[string]bool{}
	for _, old := range c.rules.Rules {
		old.Destination = c.rules.DestinationOf(&old)
		replaced := c.remoteOf(&old) == r && old.Prefix == q.Prefix && len(old.Tags) == 0
		if !replaced {
			rules.Rules = append(rules.Rules, old)
			taken[old.ID] = true
			rule.Priority = max(rule.Priority, old.Priority+1)
		} else if rule.ID == "" {
			rule.ID = old.ID
		}
	}
	if rule.ID == "" {
		rule.ID = r.Name
		for n := 2; taken[rule.ID]; n++ {
			rule.ID = r.Name + "-" + strconv.Itoa(n)
		}
	}
	// The remote's narrower rules get higher priorities, in their existing order. They must keep
	// applying, because one of them may forbid deletions.
	var narrower []*bucketconfig.ReplicationRule
	for i := range rules.Rules {
		if old := &rules.Rules[i]; c.remote(old.Destination) == r && strings.HasPrefix(old.Prefix, q.Prefix) {
			narrower = append(narrower, old)
		}
	}
	slices.SortStableFunc(narrower, func(a, b *bucketconfig.ReplicationRule) int { return cmp.Compare(a.Priority, b.Priority) })
	for i, old := range narrower {
		old.Priority = rule.Priority + 1 + i
	}
	rules.Rules = append(rules.Rules, rule)
	parsed, err := bucketconfig.ParseReplication(rules.AppendXML(nil))
	if err != nil {
		return nil, "", invalid("the rule is not valid: %s", s3.ErrorOf(err).Message)
	}
	return parsed, parsed.Rules[len(parsed.Rules)-1].ID, nil
}

func (c *config) describeRule(rule *bucketconfig.ReplicationRule) ops.ReplicationRule {
	r := c.remoteOf(rule)
	d := ops.ReplicationRule{
		Bucket: c.bucket.Name, ID: rule.ID, Enabled: rule.Status == bucketconfig.Enabled, Priority: rule.Priority, Remote: r.Name, URL: r.url(),
		Prefix: rule.Prefix, Tags: map[string]string{}, StorageClass: rule.StorageClass,
		Deletes: rule.Deletes(), DeleteVersions: rule.DeleteVersions == bucketconfig.Enabled, Existing: rule.Existing == bucketconfig.Enabled,
	}
	for _, t := range rule.Tags {
		d.Tags[t.Key] = t.Value
	}
	return d
}

// Rules lists the replication rules of the buckets and remotes that q selects.
func (s *Service) Rules(ctx context.Context, q *ops.ReplicationScope) (*ops.ReplicationRules, error) {
	a := &ops.ReplicationRules{Rules: []ops.ReplicationRule{}}
	return a, s.eachRemote(ctx, q, func(c *config, r *remote) error {
		for _, rule := range c.rules.Rules {
			if c.remoteOf(&rule) == r {
				a.Rules = append(a.Rules, c.describeRule(&rule))
			}
		}
		return nil
	})
}

// Remove removes rules, and those of their remotes that no other rule uses. It returns the removed
// rules, and deletes nothing at the remotes.
func (s *Service) Remove(ctx context.Context, q *ops.ReplicateRemoveRequest) (*ops.ReplicationRules, error) {
	a := new(ops.ReplicationRules)
	err := s.updateConfig(ctx, q.Bucket, func(c *config) error {
		a.Rules = nil
		left := c.rules
		left.Rules = slices.DeleteFunc(slices.Clone(left.Rules), func(rule bucketconfig.ReplicationRule) bool {
			otherID := q.ID != "" && rule.ID != q.ID
			otherRemote := q.Remote != "" && c.remoteOf(&rule) != c.remote(q.Remote)
			if otherID || otherRemote {
				return false
			}
			a.Rules = append(a.Rules, c.describeRule(&rule))
			return true
		})
		if len(a.Rules) == 0 {
			return errs.E("replication.Remove", errs.NoSuchKey, "the bucket %s has no such replication rule; minikv replicate ls lists them", q.Bucket)
		}
		if err := s.authorizeRules(ctx, c, &left); err != nil {
			return err
		}
		c.rules = left
		return s.storeRules(ctx, c)
	})
	if err != nil {
		return nil, err
	}
	return a, s.updateConfig(ctx, q.Bucket, func(c *config) error {
		c.remotes = slices.DeleteFunc(slices.Clone(c.remotes), func(r *remote) bool {
			return !c.uses(r) && slices.ContainsFunc(a.Rules, func(rule ops.ReplicationRule) bool { return rule.Remote == r.Name })
		})
		return s.storeRemotes(ctx, c)
	})
}
