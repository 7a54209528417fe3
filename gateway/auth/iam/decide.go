package iam

import (
	"strings"

	"minikv/internal/policy"
)

// Request holds all inputs of an authorization decision.
type Request struct {
	Who    *Account // never nil; Anonymous for an unsigned request
	Action Action
	Bucket *Bucket // nil if the action has no bucket or the bucket does not exist yet
	Name   string  // the resource if Bucket is nil: a bucket name or an ARN
	// Key is the object's key. It is empty for an action on the bucket itself, and in the preliminary
	// check of a request whose keys are authorized one by one later.
	Key string
	// KeyIsPrefix makes the request one for all keys that begin with Key; see policy.Request.Prefix.
	KeyIsPrefix bool
	// Implied marks Action as the MinIO admin: equivalent of the real action; see
	// policy.Request.Implied.
	Implied bool
	// Facts returns the values of a condition key; see policy.Request.Values. It is called only for
	// keys that are defined for the action (policy.Defines). If Facts is nil, no key has a value.
	Facts func(key string) []string
	// PartOf is the write that needs Action as an additional permission, such as a PutObject that sets
	// tags or an ACL. The condition keys of that write are then defined for this request too.
	PartOf Action
	// Missing is called with condition keys that have no value; see policy.Request. It may be nil.
	Missing func(key string)
	// ACL is the object's ACL. It is nil if the object is private or has not been read.
	ACL *ACL
	// Owner is the canonical ID of the object's owner or the upload's initiator. If it is empty, the
	// bucket's owner is assumed.
	Owner string
}

// Bucket holds the properties of a bucket that affect authorization.
type Bucket struct {
	Name  string
	Owner string // canonical ID
	Rules *Rules // nil if the bucket has no access configuration
}

// Rules is the access configuration of a bucket, collected from its documents.
type Rules struct {
	Policy *policy.Policy // nil if the bucket has no policy
	ACL    *ACL           // the bucket's own ACL; nil if private
	// Enforced is set for the ownership BucketOwnerEnforced, which disables the ACLs of the bucket and
	// of its objects.
	Enforced bool
	// IgnorePublic is S3's IgnorePublicAcls setting, which makes public ACLs ineffective.
	IgnorePublic bool
	// RequesterPays requires other accounts to agree to pay for their requests, which rules out
	// anonymous requests.
	RequesterPays bool
	// Restricted is S3's RestrictPublicBuckets setting: if the bucket is public, other accounts get no
	// access to it.
	Restricted bool
	// NotPublic and NotPublicACL are S3's BlockPublicPolicy and BlockPublicAcls settings, which reject
	// new public policies and new public ACLs.
	NotPublic, NotPublicACL bool
}

// Decision records whether a request is allowed, and which rule decided that.
type Decision struct {
	Allowed bool
	Denied  bool // an explicit Deny, which nothing can override
	By      Layer
	Policy  string // the name of the deciding identity-based policy
	Sid     string // the Sid of the deciding statement
	Denying int    // the 1-based position of the denying statement, or 0
	Limited bool   // set by DecideIdentity if a key or session policy does not allow it
}

// Layer is the kind of rule that made a decision.
type Layer string

// These are the values of Layer.
const (
	ByNobody   Layer = ""        // no rule allows the request
	ByAccount  Layer = "account" // every account may list and create its own buckets
	ByOwner    Layer = "owner"   // the owner of the bucket or object; see objectOwnerActions
	ByService  Layer = "service"
	ByPolicy   Layer = "policy"   // the bucket's policy
	ByACL      Layer = "acl"      // the ACL of the bucket or of the object
	ByIdentity Layer = "identity" // a policy of the user, its groups or its role
	BySession  Layer = "session"  // the policy of a key or session
)

// Decide authorizes an S3 request, whichever API it arrived on. The result depends only on r. A
// request that no rule allows is refused, even if the caller is the store's root.
//
// The order of evaluation follows
// https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_evaluation-logic.html
func Decide(r *Request) Decision {
	// The store's own services have fixed sets of actions, which no policy changes.
	if r.Who == Service {
		return Decision{Allowed: serviceActions[r.Action], By: serviceLayer(r.Action)}
	}
	if r.Who == ReplicationService {
		reads := r.Action == ListBucket || r.Action == GetObject || r.Action == GetObject.OnVersion() || r.Action == GetObjectTagging
		return Decision{Allowed: reads, By: ByService}
	}
	if r.Who == OriginService {
		return Decision{Allowed: originActions[r.Action], By: ByService}
	}
	if r.Who.ReadsEverything {
		reads := strings.HasPrefix(string(r.Action), "s3:Get") || strings.HasPrefix(string(r.Action), "s3:List")
		return Decision{Allowed: reads, By: ByService}
	}
	lacksBucket := r.Bucket == nil && !bucketlessActions[r.Action]
	if r.Action == "" || lacksBucket {
		return Decision{}
	}
	// A Deny in the caller's own policies is final. Otherwise they decide together with the rules of
	// the bucket, or alone if there is no bucket.
	own := r.Who.Rights().evaluate(r, r.anyObject())
	switch {
	case own.Effect == policy.Deny:
		return Decision{Denied: true, By: own.layer, Policy: own.name, Sid: own.Sid, Denying: own.denying}
	case r.Bucket != nil:
		return r.decideOnBucket(&own)
	case own.Effect != policy.Allow || own.limited:
		return own.implicitDeny()
	case own.layer == ByOwner:
		return Decision{Allowed: true, By: ByAccount}
	}
	return Decision{Allowed: true, By: own.layer, Policy: own.name, Sid: own.Sid}
}

// implicitDeny returns the refusal for a request that nothing allows. It names BySession as the
// cause if only the key or session policy stands in the way.
func (o *identityVerdict) implicitDeny() Decision {
	if o.limited && o.Effect == policy.Allow {
		return Decision{By: BySession}
	}
	return Decision{}
}

// bucketlessActions lists the actions that can be authorized without a bucket: listing buckets, and
// creating one with its initial configuration.
var bucketlessActions = map[Action]bool{
	ListAllMyBuckets: true, CreateBucket: true, TagResource: true, PutBucketOwnershipControls: true, PutBucketACL: true,
	PutBucketVersioning: true, PutBucketObjectLock: true,
}

// decideOnBucket combines own, the verdict of the caller's policies, with the bucket policy,
// ownership and ACLs. In the caller's own account, an Allow in own is enough, and so is a rule of
// the bucket that names the caller rather than only its account. Across accounts, both sides must
// allow the request.
//
// Only the owner's account can read or change the bucket policy. That policy cannot deny this to
// the account's root, because a mistake would otherwise lock everybody out permanently.
func (r *Request) decideOnBucket(own *identityVerdict) Decision {
	owner := r.Who != Anonymous && r.Bucket.Owner != "" && r.Bucket.Owner == r.Who.CanonicalID
	identityAllows := own.Effect == policy.Allow && !own.limited
	onPolicy := r.Action == GetBucketPolicy || r.Action == PutBucketPolicy || r.Action == DeleteBucketPolicy
	if onPolicy && !owner {
		return Decision{}
	}
	rules := r.Bucket.Rules
	// RestrictPublicBuckets withholds the grants of a public bucket from other accounts.
	outsider := !owner && r.Who != LogService
	grantsApply := !outsider || rules == nil || !rules.Restricted || !rules.Public()
	foreignObject := r.Owner != "" && r.Owner != r.Bucket.Owner
	closedToBucketOwner := foreignObject && objectACLPermissions[r.Action] != 0 // neither owning the bucket nor its policy gives access
	ownsObject := foreignObject && r.Who != Anonymous && r.Owner == r.Who.CanonicalID
	asObjectOwner := ownsObject && grantsApply && (objectOwnerActions[r.Action] || initiatorActions[r.Action])
	asBucketOwner := owner && !closedToBucketOwner
	// suffices reports whether a bucket policy or ACL that names the caller this specifically is
	// enough to allow the request.
	suffices := func(named policy.Named) bool {
		switch {
		case !grantsApply || named == policy.NotNamed:
			return false
		case r.Who == Anonymous || r.Who == LogService || identityAllows:
			return true
		case !asBucketOwner:
			return false
		}
		return named == policy.Session || (named == policy.Itself && !own.limited)
	}
	if rules != nil && rules.Policy != nil {
		q := r.policyRequest()
		switch v := r.evaluate(rules.Policy, q); {
		case v.Effect == policy.Deny && onPolicy && own.layer == ByOwner: // root cannot be locked out
		case v.Effect == policy.Deny:
			return Decision{Denied: true, By: ByPolicy, Sid: v.Sid, Denying: q.Denying()}
		case v.Effect == policy.Allow && !closedToBucketOwner && suffices(v.Named):
			return Decision{Allowed: true, By: ByPolicy, Sid: v.Sid}
		}
	}
	switch {
	case (asBucketOwner || asObjectOwner) && identityAllows:
		return Decision{Allowed: true, By: own.layer, Policy: own.name, Sid: own.Sid}
	case suffices(r.byACL()):
		return Decision{Allowed: true, By: ByACL}
	case owner && identityAllows: // the object belongs to another account
		return Decision{By: ByOwner}
	case owner:
		return own.implicitDeny()
	}
	return Decision{}
}

// DecideIdentity authorizes a request from the caller's own policies alone, as for IAM, KMS and
// admin actions. The resource is r.Name. An account's root is allowed everything that its key or
// session policy permits.
func DecideIdentity(r *Request) Decision {
	own := r.Who.Rights().evaluate(r, false)
	allowed := own.Effect == policy.Allow && !own.limited
	if !allowed && own.Effect != policy.Deny {
		d := own.implicitDeny()
		d.Limited = own.limited
		return d
	}
	return Decision{Allowed: allowed, Denied: !allowed, By: own.layer, Policy: own.name, Sid: own.Sid, Denying: own.denying}
}

func (r *Request) byACL() policy.Named {
	rules := r.Bucket.Rules
	named := rules.Counting(r.ACL).grantsTo(r.Who, objectACLPermissions[r.Action])
	if rules != nil {
		named = max(named, rules.Counting(rules.ACL).grantsTo(r.Who, bucketACLPermissions[r.Action]))
	}
	return named
}

// LetsAnyoneWrite reports whether the bucket's ACL allows anonymous uploads. r may be nil.
func (r *Rules) LetsAnyoneWrite() bool {
	return r != nil && r.Counting(r.ACL).grantsTo(Anonymous, Write) != policy.NotNamed
}

// anyObject reports whether the request is the preliminary check of an object action, whose keys
// are authorized individually later.
func (r *Request) anyObject() bool {
	return r.Key == "" && !r.KeyIsPrefix && policy.OnObjects(string(r.Action))
}

// policyRequest converts the request to the input of a policy evaluation.
func (r *Request) policyRequest() *policy.Request {
	x := &struct { // allocates the request and its principal together
		policy.Request
		who policy.Principal
	}{who: r.Who.principal()}
	q := &x.Request
	*q = policy.Request{Who: &x.who, Action: string(r.Action), Resource: r.Name, Prefix: r.KeyIsPrefix, Implied: r.Implied, Missing: r.Missing}
	if facts, partOf := r.Facts, string(r.PartOf); facts != nil {
		q.Values = func(key string) []string {
			if !policy.Defines(q.Action, key) && (partOf == "" || !policy.Defines(partOf, key)) {
				return nil
			}
			return facts(key)
		}
	}
	if r.Bucket != nil {
		q.Resource = r.Bucket.Name
	}
	if r.Key != "" || r.KeyIsPrefix {
		q.Resource += "/" + r.Key
	}
	return q
}

func (r *Request) evaluate(p *policy.Policy, q *policy.Request) policy.Verdict {
	if r.anyObject() {
		return p.Some(q)
	}
	return p.Decide(q)
}

// Anonymous is the caller of an unsigned request. It has the canonical ID that AWS uses for
// anonymous users.
var Anonymous = &Account{CanonicalID: "65a011a29cdf8ec533ec3d1ccaae921c", DisplayName: "anonymous"}

// LogService is the caller that delivers access logs. The target bucket's policy or ACL must allow
// its writes.
var LogService = &Account{CanonicalID: "3272ee65a908a7677109fedda345db8d9554ba26398b2ca10581de88777e2b61", DisplayName: "s3-log-service"}

// OriginService is the caller that copies objects into a bucket from its origin. Policies and ACLs
// do not apply to it.
var OriginService = &Account{DisplayName: "minikv-origin"}

var originActions = map[Action]bool{
	PutObject: true, PutObjectTagging: true, PutObjectRetention: true, PutObjectLegalHold: true, AbortMultipartUpload: true,
}

// ReplicationService is the caller that reads a bucket's objects to send them to replication
// targets.
var ReplicationService = &Account{DisplayName: "minikv-replication"}

// Service is the server itself as a caller. It may list buckets and their keys, create buckets, and
// read CORS and website configurations.
var Service = &Account{DisplayName: "minikv"}

func serviceLayer(a Action) Layer {
	if serviceActions[a] {
		return ByService
	}
	return ByNobody
}

var serviceActions = map[Action]bool{ListAllMyBuckets: true, CreateBucket: true, ListBucket: true, GetBucketCORS: true, GetBucketWebsite: true}
