package replication

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"minikv/gateway/auth/iam"
	"minikv/gateway/bucketconfig"
	"minikv/internal/errs"
	"minikv/internal/meta/metaquery"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// config holds the replication rules and the remotes of a bucket at one revision.
type config struct {
	bucket  *metapb.BucketRow
	rules   bucketconfig.Replication
	remotes []*remote // oldest first
}

func parseConfig(b *metapb.BucketRow, docs []*metapb.Document) (*config, error) {
	c := &config{bucket: b}
	for _, d := range docs {
		var err error
		switch d.Name {
		case object.RemotesDocument:
			err = json.Unmarshal(d.Document, &c.remotes)
		case object.ReplicationDocument:
			var rules *bucketconfig.Replication
			if rules, err = bucketconfig.ParseReplication(d.Document); err == nil {
				c.rules = *rules
			}
		}
		if err != nil {
			return nil, errs.E("replication.parseConfig", errs.Corrupt, "cannot parse the document %s of the bucket %s: %v", d.Name, b.Name, err)
		}
	}
	return c, nil
}

// config reads the replication configuration of a bucket. The caller may modify the result.
func (s *Service) config(ctx context.Context, bucket string) (*config, error) {
	if _, err := object.ParseBucket(bucket); err != nil {
		return nil, errs.E("replication.config", errs.Invalid, "%q is not a valid bucket name", bucket)
	}
	q := &metapb.GetConfigQuery{Bucket: bucket, Names: []string{object.RemotesDocument, object.ReplicationDocument}}
	a, err := metaquery.GetConfig(ctx, s.read, q)
	noRow := err == nil && a.GetBucket() == nil
	if noRow || errs.Is(err, errs.NoSuchBucket) {
		return nil, errs.E("replication.config", errs.NoSuchBucket, "there is no bucket %s", bucket)
	}
	if err != nil {
		return nil, err
	}
	return parseConfig(a.Bucket, a.Documents)
}

// pageSize is how many buckets, keys or parked changes are read at a time.
const pageSize = 1000

// configs reads the configurations of all buckets that have remotes and that the operation's caller
// may use. It returns errs.AccessDenied if the caller may use no bucket at all.
func (s *Service) configs(ctx context.Context) (all []*config, err error) {
	caller := iam.RequesterOf(ctx)
	allowed := caller == nil || caller.MayUse("*", caller.Who.CanonicalID)
	for b, err := range metaquery.Buckets(ctx, s.read, &metapb.ListBucketsQuery{Limit: pageSize}) {
		if err != nil {
			return nil, err
		}
		// A bucket without remotes matters only as proof that the caller may use some bucket.
		matters := b.HasRemotes || !allowed
		if !matters || !caller.MayUse(b.Name, b.Owner) {
			continue
		}
		allowed = true
		if !b.HasRemotes {
			continue
		}
		if c, err := s.config(ctx, b.Name); err == nil {
			all = append(all, c)
		} else if !errs.Is(err, errs.NoSuchBucket) {
			return nil, err
		}
	}
	if !allowed {
		return nil, errs.E("replication", errs.AccessDenied, "this request needs a policy that allows %s on a bucket", caller.Right)
	}
	return all, nil
}

// remote finds a remote by its name, its ARN, or the ARN of its bucket. It returns nil if there is
// no such remote.
func (c *config) remote(name string) *remote {
	if rest, ok := strings.CutPrefix(name, bucketconfig.RemoteARNPrefix); ok {
		_, rest, _ = strings.Cut(rest, ":") // the ARN's region is ignored
		name = bucketconfig.RemoteARNPrefix + ":" + rest
	}
	for _, r := range c.remotes {
		if name == r.Name || name == r.arn() || name == bucketconfig.BucketARNPrefix+r.RemoteBucket {
			return r
		}
	}
	return nil
}

// remoteOf returns the remote that a rule sends to.
func (c *config) remoteOf(rule *bucketconfig.ReplicationRule) *remote {
	return c.remote(c.rules.DestinationOf(rule))
}

// uses reports whether any rule, enabled or not, names the remote r.
func (c *config) uses(r *remote) bool {
	return slices.ContainsFunc(c.rules.Rules, func(rule bucketconfig.ReplicationRule) bool { return c.remoteOf(&rule) == r })
}

// rulesOf returns the enabled rules of a remote. For the other site of a pair, it returns
// standbyRules.
func (c *config) rulesOf(r *remote) (rules ruleSet) {
	if isPeer(c.bucket, r) {
		return standbyRules
	}
	for _, rule := range c.rules.Rules {
		if rule.Status != bucketconfig.Enabled || c.remoteOf(&rule) != r {
			continue
		}
		// A rule with a MinIO ARN sends SSE-KMS objects by default. MinIO's clients cannot set
		// SseKmsEncryptedObjects, and expect those objects to be sent.
		if rule.KMS == "" && strings.HasPrefix(c.rules.DestinationOf(&rule), bucketconfig.RemoteARNPrefix) {
			rule.KMS = bucketconfig.Enabled
		}
		rules = append(rules, &rule)
	}
	slices.SortStableFunc(rules, func(a, b *bucketconfig.ReplicationRule) int { return cmp.Compare(b.Priority, a.Priority) })
	return rules
}

// ruleSet holds the enabled rules of one remote, highest priority first.
type ruleSet []*bucketconfig.ReplicationRule

// match returns the rule that covers an object, or nil if no rule does.
func (rules ruleSet) match(key string, row *metapb.ObjectRow) *bucketconfig.ReplicationRule {
	for _, rule := range rules {
		if !strings.HasPrefix(key, rule.Prefix) || !hasTags(row, rule) {
			continue
		}
		if rule.KMS == bucketconfig.Disabled && row.GetSeal().GetKind() == object.SealedByMaster {
			return nil
		}
		return rule
	}
	return nil
}

func hasTags(row *metapb.ObjectRow, rule *bucketconfig.ReplicationRule) bool {
	for _, t := range rule.Tags {
		if !slices.ContainsFunc(row.GetTags(), func(p *metapb.Pair) bool { return p.Name == t.Key && p.Value == t.Value }) {
			return false
		}
	}
	return true
}

// forKey returns the rules that may cover a key, depending on the tags of its object.
func (rules ruleSet) forKey(key string) (some ruleSet) {
	for _, rule := range rules {
		if strings.HasPrefix(key, rule.Prefix) {
			some = append(some, rule)
			if len(rule.Tags) == 0 {
				break
			}
		}
	}
	return some
}

// prefix returns the longest common prefix of the rules' prefixes.
func (rules ruleSet) prefix() string {
	if len(rules) == 0 {
		return ""
	}
	common := []rune(rules[0].Prefix)
	for _, rule := range rules[1:] {
		for !strings.HasPrefix(rule.Prefix, string(common)) {
			common = common[:len(common)-1]
		}
	}
	return string(common)
}

// selector returns a digest of the fields that determine which objects a rule covers. The digest is
// stored in the worker's row, so its computation must not change.
func selector(rule *bucketconfig.ReplicationRule) uint64 {
	text := fmt.Appendf(nil, "%q %q", rule.Prefix, rule.KMS)
	for _, t := range rule.Tags {
		text = fmt.Appendf(text, " %q=%q", t.Key, t.Value)
	}
	sum := sha256.Sum256(text)
	return binary.BigEndian.Uint64(sum[:])
}

// inScope reports whether a version that matches a rule must be sent, because the rule includes
// existing objects or the version was stored after the rule was added.
func inScope(w *metapb.WorkerRow, rule *bucketconfig.ReplicationRule, row *metapb.ObjectRow) bool {
	if rule.Existing == bucketconfig.Enabled {
		return true
	}
	want := selector(rule)
	return slices.ContainsFunc(w.GetReplication().GetRules(), func(r *metapb.RuleStart) bool {
		return r.Selector == want && string(object.StoredAt(row)) > string(r.Stamp)
	})
}

// storeDocument stores a bucket document and updates c.bucket. It fails if the bucket no longer has
// the revision of c.
func (s *Service) storeDocument(ctx context.Context, c *config, op *metapb.SetBucketConfig) error {
	op.Bucket = &metapb.BucketRef{Name: c.bucket.Name, Id: c.bucket.Id, Revision: c.bucket.Revision}
	cmd := &metapb.Command{By: object.ActorOf(ctx), Op: &metapb.Command_SetBucketConfig{SetBucketConfig: op}}
	res, err := s.propose(ctx, cmd)
	if err != nil {
		return err
	}
	c.bucket = res.GetBucket()
	return nil
}

func (s *Service) storeRemotes(ctx context.Context, c *config) (err error) {
	op := &metapb.SetBucketConfig{Name: object.RemotesDocument, Remotes: true}
	if len(c.remotes) > 0 {
		if op.Document, err = json.Marshal(c.remotes); err != nil {
			return err
		}
	}
	return s.storeDocument(ctx, c, op)
}

// storeRules stores the rules of c. The same command creates and removes the workers of the
// remotes.
func (s *Service) storeRules(ctx context.Context, c *config) error {
	op := &metapb.SetBucketConfig{
		Name: object.ReplicationDocument, Workers: &metapb.WorkerSet{Kind: object.Replicator}, Replication: new(metapb.ReplicationRules),
	}
	if len(c.rules.Rules) > 0 { // a command without a document removes the stored one
		op.Document = c.rules.AppendXML(nil)
	}
	// The state machine does not parse documents, so the command also lists what follows from them.
	for _, r := range c.remotes {
		// A remote that is not listed loses its worker. The other site of a pair is always listed,
		// because it has an implicit rule.
		rules := c.rulesOf(r)
		if len(rules) > 0 {
			op.Workers.Names = append(op.Workers.Names, r.Name)
		}
		if isPeer(c.bucket, r) {
			continue // its rule covers all versions, and is not part of the document
		}
		// The selectors let the state machine recognize a new rule and record when it began, which
		// inScope needs for rules that leave out existing objects.
		for _, rule := range rules {
			op.Replication.Rules = append(op.Replication.Rules, &metapb.RuleSelector{
				Remote: r.Name, Selector: selector(rule), Existing: rule.Existing == bucketconfig.Enabled,
			})
		}
	}
	return s.storeDocument(ctx, c, op)
}
