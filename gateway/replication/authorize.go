package replication

import (
	"context"
	"errors"
	"slices"
	"strings"

	"minikv/gateway/auth/iam"
	"minikv/gateway/bucketconfig"
	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

// A worker reads a bucket regardless of the bucket's policy, and acts at the remote with stored
// credentials. A caller whose request makes a worker send or delete more therefore needs
// admin:SetBucketTarget, and must be allowed to read everything that the worker will send. Stored
// rules are never authorized again.

// export describes a part of a bucket that a worker may send, for authorization.
type export struct {
	prefix  string
	kms     bool // includes objects that are encrypted with SSE-KMS
	deletes bool // the worker also deletes at the remote
	history bool // includes noncurrent versions
}

func exportOf(prefix string, rule *bucketconfig.ReplicationRule) export {
	return export{
		prefix:  prefix,
		kms:     rule.KMS != bucketconfig.Disabled,
		deletes: rule.Deletes() || deletesVersions(rule),
		history: rule == standbyRules[0],
	}
}

// exports returns the parts of the bucket that the rules send, without their deletions.
func (rules ruleSet) exports() (all []export) {
	for _, rule := range rules {
		e := exportOf(rule.Prefix, rule)
		e.deletes = false
		all = append(all, e)
	}
	return all
}

// standbyEffects are the actions that a primary performs on its standby. Either bucket of a pair
// can become the standby.
var standbyEffects = []iam.Action{iam.PutObject, iam.DeleteObject, iam.DeleteObject.OnVersion()}

// widenedExports returns the parts of a bucket in which rules send or delete more than the rules in
// before did. Removing a rule can also have that effect, if a rule with a lower priority then
// applies.
func (rules ruleSet) widenedExports(before ruleSet) (more []export) {
	// Keys with the same longest matching prefix have the same candidate rules, so it is enough to
	// examine the prefixes.
	var prefixes []string
	for _, rule := range slices.Concat(rules, before) {
		prefixes = append(prefixes, rule.Prefix)
	}
	slices.Sort(prefixes)
	for _, prefix := range slices.Compact(prefixes) {
		now, was := rules.forKey(prefix), before.forKey(prefix)
		for i, rule := range now {
			if e := exportOf(prefix, rule); !slices.Contains(more, e) && !was.subsume(rule, now[:i]) {
				more = append(more, e)
			}
		}
	}
	return more
}

// subsume reports whether rules, the candidate rules of one key, send and delete at least as much
// as rule does for every object that rule applies to. Those are the objects that have the tags of
// rule and match none of the rules in higher.
func (rules ruleSet) subsume(rule *bucketconfig.ReplicationRule, higher ruleSet) bool {
	reaches := func(tags []s3.Tag) bool {
		return !slices.ContainsFunc(higher, func(h *bucketconfig.ReplicationRule) bool { return includes(tags, h.Tags) })
	}
	if !reaches(rule.Tags) {
		return true
	}
	for _, old := range rules {
		if doesMore(rule, old) && reaches(slices.Concat(rule.Tags, old.Tags)) {
			return false
		}
		if includes(rule.Tags, old.Tags) {
			return true
		}
	}
	return false
}

func includes(tags, some []s3.Tag) bool {
	return !slices.ContainsFunc(some, func(t s3.Tag) bool { return !slices.Contains(tags, t) })
}

// doesMore reports whether rule sends or deletes something that old does not.
func doesMore(rule, old *bucketconfig.ReplicationRule) bool {
	addsDeletes := rule.Deletes() && !old.Deletes()
	addsVersionDeletes := rule.DeleteVersions == bucketconfig.Enabled && old.DeleteVersions != bucketconfig.Enabled
	addsExisting := rule.Existing == bucketconfig.Enabled && old.Existing != bucketconfig.Enabled
	// An unset KMS switch ranks between Disabled and Enabled.
	addsKMS := rule.KMS != old.KMS && rule.KMS != bucketconfig.Disabled && old.KMS != bucketconfig.Enabled
	return addsDeletes || addsVersionDeletes || addsExisting || addsKMS
}

// authorizeRules authorizes the caller to replace the replication rules of c with rules.
func (s *Service) authorizeRules(ctx context.Context, c *config, rules *bucketconfig.Replication) error {
	after := config{bucket: c.bucket, rules: *rules, remotes: c.remotes}
	var more []export
	for _, r := range c.remotes {
		more = append(more, after.rulesOf(r).widenedExports(c.rulesOf(r))...)
	}
	if len(more) > 0 && !iam.RequesterOf(ctx).MayUse(c.bucket.Name, c.bucket.Owner) {
		return errs.E("replication", errs.AccessDenied, "these rules would send or delete more of %q than the present ones, which needs %s on the bucket",
			c.bucket.Name+"/"+more[0].prefix+"*", ops.RightSetBucketTarget)
	}
	return s.authorizeExports(ctx, c.bucket, more)
}

// authorizeExports returns an error unless the caller may read the given parts of a bucket, and no
// policy denies the caller the actions in effects.
func (s *Service) authorizeExports(ctx context.Context, b *metapb.BucketRow, parts []export, effects ...iam.Action) error {
	caller := iam.RequesterOf(ctx)
	if caller == nil || len(parts) == 0 {
		return nil
	}
	bucket, set, err := s.accessRulesOf(ctx, b)
	if err != nil {
		return err
	}
	var encrypted []string
	for _, part := range parts {
		work := iam.Work{
			Bucket: bucket, Keys: iam.Keys{Prefix: part.prefix}, Needs: []iam.Action{iam.GetObject},
			Effects: append([]iam.Action{iam.GetObject.OnVersion(), iam.GetObjectTagging, iam.ListBucket}, effects...),
		}
		if part.history {
			work.Needs = append(work.Needs, iam.GetObject.OnVersion())
		}
		if part.deletes {
			work.Effects = append(work.Effects, iam.DeleteObject)
		}
		if err := caller.Authorize(work); err != nil {
			return err
		}
		if part.kms {
			encrypted = append(encrypted, part.prefix)
		}
	}
	return s.authorizeDecryption(ctx, caller, b, set, encrypted)
}

// accessRulesOf reads a bucket's documents, and returns them together with the access rules that
// they define.
func (s *Service) accessRulesOf(ctx context.Context, b *metapb.BucketRow) (_ *iam.Bucket, set bucketconfig.Set, err error) {
	// A bucket with revision 0 has no documents, or does not exist yet.
	if b.Revision != 0 {
		ask := objects.Ask{Who: iam.Service, Action: iam.ListBucket, Bucket: object.Bucket(b.Name)}
		set, err = s.objects.Documents(object.WithCaller(ctx, nil), ask)
	}
	return &iam.Bucket{Name: b.Name, Owner: b.Owner, Rules: bucketconfig.RulesOf(set)}, set, err
}

// keyScanMax limits the number of versions whose KMS keys one request checks, so that the scan
// takes only a few seconds.
const keyScanMax = 200_000

// authorizeDecryption returns an error unless the caller may decrypt with the bucket's default KMS
// key, and with the KMS keys of all versions under the prefixes.
func (s *Service) authorizeDecryption(ctx context.Context, caller *iam.Requester, b *metapb.BucketRow, set bucketconfig.Set, prefixes []string) error {
	const op, decrypt = "replication", "kms:Decrypt"
	arnPrefix := "arn:aws:kms:" + s.region + ":" + caller.Who.AccountID + ":key"
	allKeys := iam.Request{Who: caller.Who, Action: decrypt, Name: arnPrefix, KeyIsPrefix: true, Facts: caller.Facts}
	if len(prefixes) == 0 || len(b.Id) == 0 || iam.DecideIdentity(&allKeys).Allowed {
		return nil
	}
	checked := map[string]bool{"": true} // the store's own key needs no permission
	check := func(name string) error {
		if checked[name] {
			return nil
		}
		checked[name] = true
		_, err := s.keys.Master(ctx, &objects.Ask{Who: caller.Who, Facts: caller.Facts}, b.Owner, name, true)
		if errs.Is(err, errs.AccessDenied) {
			return errs.E(op, errs.AccessDenied, "this request would send objects that are encrypted with the KMS key %s, which needs %s on that key", name, decrypt)
		}
		// Any other S3 error means that the key is unusable, for example disabled. The caller will be
		// allowed to use it once it is enabled.
		if _, unusable := errors.AsType[*s3.Error](err); unusable {
			return nil
		}
		return err
	}
	if e, ok := set[bucketconfig.EncryptionName].(bucketconfig.Encryption); ok {
		if err := check(e.Master); err != nil {
			return err
		}
	}
	slices.Sort(prefixes)
	left := keyScanMax
	for i, prefix := range prefixes {
		if slices.ContainsFunc(prefixes[:i], func(shorter string) bool { return strings.HasPrefix(prefix, shorter) }) {
			continue
		}
		for q, more := (&metapb.ListVersionsQuery{Bucket: b.Name, Prefix: prefix, Limit: pageSize}), true; more; {
			if left <= 0 {
				return errs.E(op, errs.AccessDenied, "the bucket %s has too many objects to check their KMS keys, so this request needs %s on all keys of the account", b.Name, decrypt)
			}
			a, err := s.read(ctx, &metapb.Query{Q: &metapb.Query_ListVersions{ListVersions: q}})
			if err != nil {
				return err
			}
			for _, e := range a.GetListVersions().GetEntries() {
				if err := check(e.Row.GetSeal().GetMaster()); err != nil {
					return err
				}
				q.After, q.AfterVersion = e.Key, e.Row.Version
				left--
			}
			more = a.GetListVersions().GetTruncated()
		}
	}
	return nil
}
