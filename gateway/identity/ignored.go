package identity

// This file refuses new restrictions that would have no effect, and finds the stored ones.

import (
	"context"
	"path"
	"slices"
	"strings"
	"sync"

	"minikv/gateway/auth/credcache"
	"minikv/internal/minio/minioadmin"
	"minikv/internal/object"
	"minikv/internal/policy"
	"minikv/proto/metapb"
)

// checkRestrictions refuses a policy that adds a restriction without an effect to its earlier
// texts. Policies from the settings, for which Ask.Facts is nil, are left to the status.
func (d *Draft) checkRestrictions(text string, earlier ...string) error {
	if d.ask.Facts == nil {
		return nil
	}
	return refuseIgnored(policy.NewReview(text, earlier...).Ignored(allActionNames))
}

func refuseIgnored(ignored *policy.Ignored) error {
	if ignored == nil {
		return nil
	}
	return fail(MalformedPolicyDocument, "%s", ignored.Message)
}

// documentsOf returns the texts of all versions of a managed policy, which may be nil.
func documentsOf(row *metapb.IdentityRow) []string {
	return each(row.GetVersions(), (*metapb.PolicyVersion).GetDocument)
}

// checkElements refuses a policy for MinIO that has an element which MinIO would drop.
func checkElements(text []byte) error {
	if name := minioadmin.UnknownElement(text); name != "" {
		return fail(malformedForMinIO, "%s", minioadmin.UnknownElementMessage(name))
	}
	return nil
}

// normalizeKnown normalizes a policy for MinIO. It leaves one with an unknown element as it is, so
// that the parser refuses it.
func normalizeKnown(text []byte) []byte {
	if checkElements(text) != nil {
		return text
	}
	return minioadmin.NormalizeUserPolicy(text)
}

// IgnoredInBucketPolicy returns a restriction without an effect that a bucket policy adds to its
// earlier texts, or nil.
func (x *Directory) IgnoredInBucketPolicy(ctx context.Context, text string, earlier ...string) (*policy.Ignored, error) {
	return x.ignoredInBucketPolicy(ctx, policy.NewReview(text, earlier...), func(string) bool { return false })
}

// IgnoredInStoredPolicy is IgnoredInBucketPolicy for a whole policy. A principal that was removed
// after the policy was stored is no mistake.
func (x *Directory) IgnoredInStoredPolicy(ctx context.Context, p *policy.Policy) (*policy.Ignored, error) {
	unbound := p.Names()
	return x.ignoredInBucketPolicy(ctx, policy.NewReview(string(p.Text())), func(name string) bool {
		return isIdentityARN(name) && !slices.Contains(unbound, name)
	})
}

func (x *Directory) ignoredInBucketPolicy(ctx context.Context, review *policy.Review, existed func(string) bool) (ignored *policy.Ignored, err error) {
	if ignored = review.Ignored(allActionNames); ignored != nil || x == nil || x.meta == nil {
		return ignored, nil
	}
	ignored = review.DeniedStranger(func(principal string) (exists bool) {
		if err != nil || existed(principal) {
			return true
		}
		exists, err = x.principalExists(ctx, principal)
		return exists
	})
	return ignored, err
}

func isIdentityARN(name string) bool {
	return ownerARN.MatchString(name) || sessionARN.MatchString(name)
}

// principalExists reports whether an ARN or an account ID names somebody in this store.
func (x *Directory) principalExists(ctx context.Context, name string) (bool, error) {
	if isIdentityARN(name) {
		if IsLDAPName(path.Base(name)) { // The store knows such a user only after a sign-in.
			return true, nil
		}
		id, err := x.idOf(ctx, name)
		return id != "", err
	}
	if x.root == nil {
		return true, nil
	}
	accounts, err := x.rootReader(ctx).allAccountIDs()
	return slices.Contains(accounts, strings.TrimSuffix(strings.TrimPrefix(name, "arn:aws:iam::"), ":root")), err
}

// IgnoredRestriction is a stored policy with a restriction that has no effect.
type IgnoredRestriction struct {
	Policy  string // such as "the policy keep"
	Message string
}

// ignoredCache has the result of IgnoredRestrictions for one revision of the account.
type ignoredCache struct {
	mu       sync.Mutex
	revision uint64
	all      []IgnoredRestriction
}

// IgnoredRestrictions returns those of the root account. It authorizes nothing.
func (x *Directory) IgnoredRestrictions(ctx context.Context) ([]IgnoredRestriction, error) {
	if x.root == nil || x.root() == nil {
		return nil, nil
	}
	d := x.rootReader(ctx)
	if _, err := d.query(new(metapb.IdentitiesQuery)); err != nil {
		return nil, err
	}
	x.ignored.mu.Lock()
	defer x.ignored.mu.Unlock()
	if x.ignored.revision == d.change.Any {
		return x.ignored.all, nil
	}
	var all []IgnoredRestriction
	err := d.eachPolicy(func(name, text string) {
		if ignored := policy.NewReview(text).Ignored(allActionNames); ignored != nil {
			all = append(all, IgnoredRestriction{name, ignored.Message})
		}
	})
	if err != nil {
		return nil, err
	}
	x.ignored.revision, x.ignored.all = d.change.Any, all
	return all, nil
}

// eachPolicy calls do with the policies that are in effect in the account.
func (d *Draft) eachPolicy(do func(name, text string)) error {
	managed, err := d.listAll(object.KindPolicy)
	if err != nil {
		return err
	}
	for _, row := range managed {
		do("the policy "+row.Name, credcache.DefaultVersion(row).GetDocument())
	}
	itself, err := d.ByID(d.change.Account)
	if err != nil {
		return err
	}
	var keys []string
	for _, row := range itself {
		keys = append(keys, row.AccessKeys...)
	}
	for _, k := range holders {
		rows, err := d.listAll(k.number)
		if err != nil {
			return err
		}
		for _, row := range rows {
			keys = append(keys, row.AccessKeys...)
			do("the trust policy of the role "+row.Name, row.Trust)
			for _, p := range row.Inline {
				do("the inline policy "+p.Name+" of the "+k.arnKind()+" "+row.Name, p.Value)
			}
		}
	}
	for some := range slices.Chunk(keys, pageMax) {
		rows, err := d.Keys(some...)
		if err != nil {
			return err
		}
		for _, row := range rows {
			do("the policy of the access key "+row.AccessKey, row.Policy)
		}
	}
	return nil
}
