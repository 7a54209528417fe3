package replication

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"minikv/gateway/bucketconfig"
	"minikv/gateway/replication/standbyrpc/standbypb"
	"minikv/internal/meta/lifecycle"
	"minikv/internal/meta/metaquery"
	"minikv/internal/policy"
	"minikv/proto/metapb"
)

// A pair copies no settings. This file finds out whether the standby protects the bucket less than
// the primary, so that a switch does not open it unnoticed.

// protection has what restricts the access to a bucket and its data, what makes it public, and
// what deletes its objects.
type protection struct {
	bucket       *metapb.BucketRow
	restrictions map[string]string // the name of each, by fingerprint
	publicGrants [][]byte
	expirations  [][]byte
}

func (p *protection) restrictIf(holds bool, name string, details ...any) {
	if holds {
		p.restrictions[string(fingerprint(p.bucket, name, fmt.Sprint(details...)))] = name
	}
}

func (p *protection) fingerprints() *standbypb.Protection {
	all := &standbypb.Protection{PublicGrants: p.publicGrants, Expirations: p.expirations}
	for f := range p.restrictions {
		all.Restrictions = append(all.Restrictions, []byte(f))
	}
	return all
}

func (s *Service) protectionOf(ctx context.Context, b *metapb.BucketRow) (*protection, error) {
	stored, err := metaquery.GetConfig(ctx, s.read, &metapb.GetConfigQuery{Bucket: b.Name})
	if err != nil {
		return nil, err
	}
	set := bucketconfig.Set{}
	for _, d := range stored.GetDocuments() {
		if err := set.Stored(d.Name, d.Document); err != nil {
			return nil, err
		}
	}
	p := &protection{bucket: b, restrictions: map[string]string{}}
	rules, neutral := bucketconfig.RulesOf(set), s.neutralizer(b)
	if rules != nil {
		p.restrictIf(rules.Enforced, "the ownership BucketOwnerEnforced")
		p.restrictIf(rules.NotPublicACL, "BlockPublicAcls")
		p.restrictIf(rules.IgnorePublic, "IgnorePublicAcls")
		p.restrictIf(rules.NotPublic, "BlockPublicPolicy")
		p.restrictIf(rules.Restricted, "RestrictPublicBuckets")
		if rules.Counting(rules.ACL).Public() {
			p.publicGrants = append(p.publicGrants, fingerprint(b, "acl", neutral.Replace(string(set["acl"].AppendXML(nil)))))
		}
	}
	if rules != nil && rules.Policy != nil {
		text := neutral.Replace(string(set["policy"].AppendXML(nil)))
		for _, statement := range policy.Denials(text) {
			p.restrictIf(true, "a Deny of the bucket policy", statement)
		}
		if rules.Policy.Public() {
			p.publicGrants = append(p.publicGrants, fingerprint(b, "policy", canonical([]byte(text))))
		}
	}
	encryption, encrypts := set[bucketconfig.EncryptionName].(bucketconfig.Encryption)
	p.restrictIf(encrypts || s.objects.EncryptsByDefault(), "default encryption")
	p.restrictIf(encryption.Master != "", "a default KMS key")
	row := stored.GetBucket()
	lock := row.GetLock()
	p.restrictIf(row.GetObjectLock(), "object lock")
	p.restrictIf(lock.GetMode() != 0, "the default retention", []uint32{lock.GetMode(), lock.GetDays(), lock.GetYears()})
	p.restrictIf(*cmp.Or(row.KeepS, new(s.meta.Layout().GetCluster().GetKeepS())) > 0, "soft delete")
	if rules, ok := set["lifecycle"].(bucketconfig.Lifecycle); ok {
		return p, p.addExpirations(rules.Rules.Rules)
	}
	return p, nil
}

func (p *protection) addExpirations(rules []lifecycle.Rule) error {
	for _, r := range rules {
		deletes := r.Expiration != nil || r.Noncurrent != nil
		if r.Status != "Enabled" || !deletes {
			continue
		}
		text, err := json.Marshal([]any{r.Prefix, r.Filter, r.Expiration, r.Noncurrent})
		if err != nil {
			return err
		}
		p.expirations = append(p.expirations, fingerprint(p.bucket, "expiration", string(text)))
	}
	return nil
}

// checkProtection refuses a switch to a standby that protects the bucket less than this site.
func (s *standby) checkProtection(ctx context.Context) error {
	here, err := s.protectionOf(ctx, s.bucket)
	if err != nil {
		return err
	}
	settings, err := s.settingFingerprints(ctx, s.bucket)
	if err != nil {
		return err
	}
	a, err := s.compareWithPeer(ctx, nil)
	if err != nil {
		return invalid("cannot compare the protection of the bucket %s with that at the standby: %s", s.bucket.Name, errorText(err))
	}
	if a.Protection == nil && maps.EqualFunc(settings, a.Settings, bytes.Equal) { // a site of 0.6.0 reports only its settings
		return nil
	}
	weakness := here.weaknessOf(a.Protection)
	if weakness == "" {
		return nil
	}
	return invalid("the bucket %s would be less protected after the switch: %s %s. Give it the same settings, or add --accept-loss",
		s.bucket.Name, s.remote.url(), weakness)
}

// weaknessOf says how the other site's protection is weaker than p, or returns "".
func (p *protection) weaknessOf(there *standbypb.Protection) string {
	lacking := maps.Clone(p.restrictions)
	for _, f := range there.GetRestrictions() {
		delete(lacking, string(f))
	}
	if len(lacking) > 0 {
		return "lacks " + listNames(slices.Compact(slices.Sorted(maps.Values(lacking))))
	}
	if !containsAll(p.publicGrants, there.GetPublicGrants()) {
		return "has a public policy or ACL that this bucket does not have"
	}
	if !containsAll(p.expirations, there.GetExpirations()) {
		return "has an expiration rule that this bucket does not have"
	}
	return ""
}

func containsAll(own, others [][]byte) bool {
	return !slices.ContainsFunc(others, func(other []byte) bool {
		return !slices.ContainsFunc(own, func(f []byte) bool { return bytes.Equal(f, other) })
	})
}
