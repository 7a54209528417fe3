package identity

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"minikv/gateway/facts"
	"minikv/gateway/iam"
	"minikv/gateway/iam/policy"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// Access is what a caller may do in a bucket, or below a prefix.
type Access struct {
	List  bool // whether the caller may list the keys
	Read  bool // whether the caller may download objects
	Write bool // whether the caller may upload objects
}

// exceeds reports whether a allows something that b does not.
func (a Access) exceeds(b Access) bool {
	return a.List && !b.List || a.Read && !b.Read || a.Write && !b.Write
}

// AccessiblePrefix is a part of a bucket where the caller may do more than in all of it.
type AccessiblePrefix struct {
	Prefix string
	Access
}

// AccessibleBucket is a bucket that the caller may use. What the caller may not know is absent.
type AccessibleBucket struct {
	Name         string
	Account      string `json:",omitempty"` // 12-digit ID, if the bucket belongs to the caller's account
	CreationDate Time   `json:",omitempty"` // requires s3:ListAllMyBuckets
	Access
	Prefixes   []AccessiblePrefix `json:",omitempty"` // where the caller may do more than in the whole bucket
	Public     *bool              `json:",omitempty"` // requires s3:GetBucketPolicyStatus
	Versioning string             `json:",omitempty"` // Enabled, Suspended or Disabled; requires s3:GetBucketVersioning
	ObjectLock *bool              `json:",omitempty"` // requires s3:GetBucketObjectLockConfiguration
	Encryption string             `json:",omitempty"` // none, AES256 or aws:kms; requires s3:GetEncryptionConfiguration
	Usage      *Holds             `json:",omitempty"` // requires usage:ListUsage or admin:DataUsageInfo
}

var listAccessibleBucketsAction = newAction("ListAccessibleBuckets", func(d *Draft, q *struct {
	Prefix string
	Paging
}) (any, error) {
	after, n, err := q.bounds()
	if err == nil {
		err = d.needsObjects()
	}
	if err != nil {
		return nil, err
	}
	answer := struct {
		Buckets []*AccessibleBucket
		Page
	}{Buckets: []*AccessibleBucket{}}
	// The scan goes on until the page is full, since a marker must not name a hidden bucket.
	for more := true; more; {
		a, err := d.dir.meta.Read(d.ctx, &metapb.Query{Q: &metapb.Query_Usage{Usage: &metapb.UsageQuery{Prefix: q.Prefix, After: after, Limit: pageMax}}})
		if err != nil {
			return nil, err
		}
		for _, row := range a.GetUsage().GetBuckets() {
			after = row.Bucket.Name
			switch b, err := d.describeAccessible(row, after == q.Prefix); {
			case errs.Is(err, errs.NoSuchBucket): // deleted meanwhile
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

func (d *Draft) needsObjects() error {
	if d.dir.objects == nil {
		return fail(NotImplemented, "%s is not implemented here.", d.action)
	}
	return nil
}

// describeAccessible describes a bucket, or returns nil if the caller is not to learn of it. named
// says that the request has its name already.
func (d *Draft) describeAccessible(u *metapb.BucketUsage, named bool) (*AccessibleBucket, error) {
	who, row := d.ask.Who, u.Bucket
	own := row.Owner == who.CanonicalID
	if !own && row.Revision == 0 { // without a policy or an ACL it is shared with nobody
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
	case own && listAll.Denied && !inOwnPolicy && !named: // a wildcard must not undo the Deny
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

// probe finds out what somebody may do in a bucket, by deciding requests that are never sent.
type probe struct {
	who    *iam.Account
	bucket *iam.Bucket
	facts  func(key string) []string
}

// anyKey stands for all keys: no policy names it in particular.
const anyKey = "\uFFFD"

// probe asks as the caller, with the condition keys of its request.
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

// allows decides an action on a key, or a listing of a prefix.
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

// places are the whole bucket and the parts of it that policies mention. named says that one of the
// caller's own policies has the bucket's name.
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

// usable reports whether the caller may list, read or write somewhere in the bucket. What everybody
// may do counts only with public: else the names of all public buckets would be given away.
func (p probe) usable(places []policy.Place, public bool) bool {
	private, stranger := p, p
	private.bucket = &iam.Bucket{Name: p.bucket.Name, Owner: p.bucket.Owner}
	stranger.who = &iam.Account{CanonicalID: "stranger", AccountID: "stranger"}
	simulated := facts.Simulation{Who: stranger.who}
	stranger.facts = func(key string) []string {
		if strings.HasPrefix(key, "aws:principal") || key == "aws:userid" || key == "aws:username" {
			return simulated.Value(key)
		}
		return p.facts(key)
	}
	return slices.ContainsFunc(places, func(at policy.Place) bool {
		has := p.access(at)
		return has != Access{} && (public || private.access(at) != Access{} || has.exceeds(stranger.access(at)))
	})
}

// prefixes are the outermost places where the caller may do more than in the whole bucket. places
// are sorted.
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
