package identity

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"minikv/gateway/auth/condkeys"
	"minikv/gateway/auth/iam"
	"minikv/internal/errs"
	"minikv/internal/policy"
	"minikv/proto/metapb"
)

// Access describes the caller's permissions in a bucket or below a prefix.
type Access struct {
	List  bool // whether the caller may list the keys
	Read  bool // whether the caller may download objects
	Write bool // whether the caller may upload objects
}

// exceeds reports whether a allows something that b does not.
func (a Access) exceeds(b Access) bool {
	extra := Access{List: a.List && !b.List, Read: a.Read && !b.Read, Write: a.Write && !b.Write}
	return extra != Access{}
}

// AccessiblePrefix is a key prefix below which the caller has more permissions than in the bucket
// as a whole.
type AccessiblePrefix struct {
	Prefix string
	Access
}

// AccessibleBucket is a bucket that the caller may use. Fields that the caller has no permission to
// see are omitted.
type AccessibleBucket struct {
	Name         string
	Account      string `json:",omitempty"` // 12-digit ID, if the bucket belongs to the caller's account
	CreationDate Time   `json:",omitempty"` // when the bucket was created; requires s3:ListAllMyBuckets
	Access
	Prefixes []AccessiblePrefix `json:",omitempty"` // prefixes where the caller has more access than in the whole bucket
	Public   *bool              `json:",omitempty"` // whether the bucket is public; requires s3:GetBucketPolicyStatus
	// The versioning state: Enabled, Suspended or Disabled. Requires s3:GetBucketVersioning.
	Versioning string `json:",omitempty"`
	// Whether object lock is enabled. Requires s3:GetBucketObjectLockConfiguration.
	ObjectLock *bool `json:",omitempty"`
	// Default encryption: none, AES256 or aws:kms. Requires s3:GetEncryptionConfiguration.
	Encryption string `json:",omitempty"`
	// The ARN of the default KMS key, if its use needs kms: permissions, which anonymous callers lack.
	// Requires s3:GetEncryptionConfiguration.
	KMSKey string `json:",omitempty"`
	Usage  *Holds `json:",omitempty"` // size and quotas; requires usage:ListUsage or admin:DataUsageInfo
}

var listAccessibleBucketsAction = newListing("ListAccessibleBuckets", func(d *Draft, q *struct {
	Prefix string
	Paging
}) (any, error) {
	after, n, err := q.bounds()
	if err != nil {
		return nil, err
	}
	if err := d.needsObjects(); err != nil {
		return nil, err
	}
	answer := struct {
		Buckets []*AccessibleBucket
		Page
	}{Buckets: []*AccessibleBucket{}}
	// Keep scanning until the page is full of accessible buckets, so that the marker never reveals the
	// name of a hidden bucket.
	for more := true; more; {
		a, err := d.readUsage(&metapb.UsageQuery{Prefix: q.Prefix, After: after, Limit: pageMax})
		if err != nil {
			return nil, err
		}
		for _, row := range a.GetUsage().GetBuckets() {
			after = row.Bucket.Name
			switch b, err := d.describeAccessible(row, after == q.Prefix); {
			case errs.Is(err, errs.NoSuchBucket): // the bucket was deleted during the scan
			case err != nil:
				return nil, err
			case b != nil && len(answer.Buckets) == n:
				answer.Page = Page{true, marker(answer.Buckets[n-1].Name)}
				return answer, nil
			case b != nil:
				answer.Buckets = append(answer.Buckets, b)
			}
		}
		more = a.GetUsage().GetTruncated()
	}
	return answer, nil
})

// needsObjects returns a NotImplemented error if the Directory was created without Options.Objects.
func (d *Draft) needsObjects() error {
	if d.dir.objects == nil {
		return fail(NotImplemented, "%s is not implemented here.", d.action)
	}
	return nil
}

// describeAccessible describes a bucket, or returns nil if the bucket must stay hidden from the
// caller. named is true if the request's prefix is exactly the bucket's name, so that the caller
// already knows the name.
func (d *Draft) describeAccessible(u *metapb.BucketUsage, named bool) (*AccessibleBucket, error) {
	who, row := d.ask.Who, u.Bucket
	own := row.Owner == who.CanonicalID
	// A bucket at revision 0 has never had a policy or an ACL, so other accounts have no access.
	if !own && row.Revision == 0 {
		return nil, nil
	}
	settings, err := d.dir.objects.SettingsOf(d.ctx, row)
	if err != nil {
		return nil, err
	}
	p := d.probe(settings.Bucket)
	listAll := iam.Decide(&iam.Request{Who: who, Action: iam.ListAllMyBuckets, Facts: d.conditionValues})
	places, inOwnPolicy := p.places()
	switch {
	case own && listAll.Allowed:
	// Access through a wildcard resource must not reveal a name that the Deny of s3:ListAllMyBuckets
	// hides.
	case own && listAll.Denied && !inOwnPolicy && !named:
		return nil, nil
	case !p.usable(places, named || inOwnPolicy):
		return nil, nil
	}

	b := &AccessibleBucket{Name: row.Name, Access: p.access(policy.Place{})}
	b.Prefixes = p.prefixes(places, b.Access)
	if own {
		b.Account = who.AccountID
	}
	if own && listAll.Allowed {
		b.CreationDate = Time(row.CreatedMs)
	}
	if p.allows("s3:GetBucketPolicyStatus", "") {
		b.Public = new(settings.Bucket.Rules.Public())
	}
	if p.allows("s3:GetBucketVersioning", "") {
		b.Versioning = cmp.Or(versioningNames[row.Versioning], "Disabled")
	}
	if p.allows("s3:GetBucketObjectLockConfiguration", "") {
		b.ObjectLock = new(row.ObjectLock)
	}
	if p.allows("s3:GetEncryptionConfiguration", "") {
		b.Encryption = cmp.Or(settings.Encryption, "none")
		if b.KMSKey, err = d.dir.objects.GuardedKey(d.ctx, settings); err != nil {
			return nil, err
		}
	}
	usage := iam.Request{Who: who, Action: opUsage.admin, Name: "*", Facts: d.conditionValues}
	if own && (rule{alternatives: opUsage.equivalents, denyOnly: []iam.Action{opGetQuota.admin}}).decide(usage).Allowed {
		b.Usage = new(holdsOf(u.Usage))
	}
	return b, nil
}

var versioningNames = map[metapb.Versioning]string{
	metapb.Versioning_ENABLED: "Enabled", metapb.Versioning_SUSPENDED: "Suspended",
}

// A probe determines a caller's permissions in a bucket by evaluating the policies for hypothetical
// requests.
type probe struct {
	who    *iam.Account
	bucket *iam.Bucket
	facts  func(key string) []string
}

// anyKey represents an arbitrary object key. It is chosen so that only wildcards in policies match
// it.
const anyKey = "\uFFFD"

// probe returns a probe of bucket b for the caller, using the condition keys of the current
// request.
func (d *Draft) probe(b *iam.Bucket) probe {
	return probe{d.ask.Who, b, func(key string) []string {
		if key == "aws:resourceaccount" || key == "s3:resourceaccount" {
			if owner := d.dir.settings.ByID(b.Owner); owner != nil {
				return []string{owner.AccountID}
			}
			return nil
		}
		return d.conditionValues(key)
	}}
}

// allows reports whether the action is allowed on key. For a listing, key is the prefix.
func (p probe) allows(action iam.Action, key string) bool {
	r := iam.Request{Who: p.who, Action: action, Bucket: p.bucket, Facts: func(name string) []string {
		switch name {
		case "s3:prefix":
			return []string{key}
		case "s3:delimiter":
			return []string{"/"}
		}
		return p.facts(name)
	}}
	if policy.OnObjects(string(action)) {
		r.Key = cmp.Or(key, anyKey)
	}
	return iam.Decide(&r).Allowed
}

func (p probe) access(at policy.Place) Access {
	return Access{p.allows(iam.ListBucket, at.Prefix), p.allows(iam.GetObject, at.Sample), p.allows(iam.PutObject, at.Sample)}
}

// places returns the whole bucket and the parts of it that policies mention, sorted by prefix.
// named reports whether one of the caller's identity policies spells out the bucket's name.
func (p probe) places() (all []policy.Place, named bool) {
	r := iam.Request{Who: p.who, Bucket: p.bucket, Facts: p.facts}
	own, granted := r.Places()
	unique := map[policy.Place]bool{{}: true}
	for _, at := range slices.Concat(own, granted) {
		unique[policy.Place{Prefix: at.Prefix, Sample: at.Sample}] = true
	}
	all = slices.SortedFunc(maps.Keys(unique), func(a, b policy.Place) int {
		return cmp.Or(strings.Compare(a.Prefix, b.Prefix), strings.Compare(a.Sample, b.Sample))
	})
	return all, slices.ContainsFunc(own, func(at policy.Place) bool { return at.Named })
}

// usable reports whether the caller may list, read or write somewhere in the bucket. Access that
// the bucket grants to everyone counts only if public is true, because the listing would otherwise
// reveal the names of all public buckets.
func (p probe) usable(places []policy.Place, public bool) bool {
	private, stranger := p, p
	private.bucket = &iam.Bucket{Name: p.bucket.Name, Owner: p.bucket.Owner}
	stranger.who = &iam.Account{CanonicalID: "stranger", AccountID: "stranger"}
	simulated := condkeys.Simulation{Who: stranger.who}
	stranger.facts = func(key string) []string {
		if condkeys.DescribesCaller(key) {
			return simulated.Value(key)
		}
		return p.facts(key)
	}
	return slices.ContainsFunc(places, func(at policy.Place) bool {
		has := p.access(at)
		return has != Access{} && (public || private.access(at) != Access{} || has.exceeds(stranger.access(at)))
	})
}

// prefixes returns the outermost prefixes below which the caller has more access than in the whole
// bucket. places must be sorted by prefix.
func (p probe) prefixes(places []policy.Place, whole Access) (all []AccessiblePrefix) {
	for _, at := range places {
		has := p.access(at)
		if at.Prefix == "" || !has.exceeds(whole) || slices.ContainsFunc(all, func(outer AccessiblePrefix) bool {
			return strings.HasPrefix(at.Prefix, outer.Prefix) && !has.exceeds(outer.Access)
		}) {
			continue
		}
		if last := len(all) - 1; last >= 0 && all[last].Prefix == at.Prefix {
			was := all[last].Access
			all[last].Access = Access{has.List || was.List, has.Read || was.Read, has.Write || was.Write}
			continue
		}
		all = append(all, AccessiblePrefix{at.Prefix, has})
	}
	return all
}
