package iam

import "minikv/gateway/iam/policy"

// Request is all that a decision may look at.
type Request struct {
	Who    *Account // never nil: who has not signed is Anonymous
	Action Action
	Bucket *Bucket // nil: there is none yet, or the action is on none
	Name   string  // of the bucket that there is not yet
	Key    string  // "": the bucket itself; of an action on objects: each that the request will name
	// KeyIsPrefix makes the request one for all keys that begin with Key; see policy.Request.Prefix.
	KeyIsPrefix bool
	// Implied is policy.Request.Implied.
	Implied bool
	// Facts gives what the conditions of policies ask about the request; see policy.Request. It is
	// only asked for keys that the action has (policy.Defines). nil: nothing.
	Facts func(key string) []string
	// PartOf is the write that needs this action as a further permission, such as the PutObject
	// that sets tags or an ACL. The request has the condition keys of that write, too.
	PartOf Action
	// Missing is called with condition keys that have no value; see policy.Request. It may be nil.
	Missing func(key string)
	// ACL is that of the object, if the action is on one that was read. nil: it is
	// private, or unknown.
	ACL *ACL
	// Owner is the canonical id of who owns the object, or began the upload. "": unknown, or the
	// bucket's.
	Owner string
}

// Bucket is what a decision knows of one.
type Bucket struct {
	Name  string
	Owner string // canonical id
	Rules *Rules // nil: its documents have none
}

// Rules is what the documents of a bucket say about who may do what.
type Rules struct {
	Policy *policy.Policy // nil: none
	ACL    *ACL           // of the bucket itself. nil: private
	// Enforced: no ACL counts, neither the bucket's nor those of its objects.
	Enforced bool
	// IgnorePublic: no ACL counts that is public.
	IgnorePublic bool
	// RequesterPays: others must agree to pay for their requests, which nobody anonymous can.
	RequesterPays bool
	// Restricted: a bucket that is public allows nothing to other accounts.
	Restricted bool
	// NotPublic and NotPublicACL: no further policy, or ACL, may be public.
	NotPublic, NotPublicACL bool
}

// Decision says whether a request may be done, and which layer of rules said so.
type Decision struct {
	Allowed bool
	Denied  bool // in so many words, so that nothing else may allow it
	By      Layer
	Policy  string // the name of the user's, group's or role's policy that said so
	Sid     string // of the policy's statement that said so
	Denying int    // the position, from 1, of the statement that denied it; 0: none did
	Limited bool   // the policy of the caller's key or session does not allow it
}

// Layer is a kind of rule.
type Layer string

// The layers.
const (
	ByNobody   Layer = ""        // nothing allows it
	ByAccount  Layer = "account" // each account may list and make its own buckets
	ByOwner    Layer = "owner"   // the owner of a bucket may do everything with it; see objectOwnerActions
	ByService  Layer = "service"
	ByPolicy   Layer = "policy"   // the bucket's policy
	ByACL      Layer = "acl"      // of the bucket, or of the object
	ByIdentity Layer = "identity" // a policy of the user, its groups or its role
	BySession  Layer = "session"  // the policy of a key or session
)

// Decide says who may do what; every port asks it and nothing else. It is pure: all that it looks
// at is in the request. What no rule allows is refused, to root as to anybody.
//
// Source of the order:
// https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_evaluation-logic.html
func Decide(r *Request) Decision {
	if r.Who == Service {
		return Decision{Allowed: serviceActions[r.Action], By: serviceLayer(r.Action)}
	}
	if r.Who == ReplicationService {
		return Decision{Allowed: r.Action == ListBucket || r.Action == GetObject || r.Action == GetObject.OnVersion() || r.Action == GetObjectTagging, By: ByService}
	}
	if r.Who == OriginService {
		return Decision{Allowed: originActions[r.Action], By: ByService}
	}
	if r.Action == "" || r.Bucket == nil && !bucketlessActions[r.Action] {
		return Decision{}
	}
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

// implicitDeny is the refusal of what nothing allows: that of the key's or session's policy, if the
// caller may do it by any other key.
func (o *identityVerdict) implicitDeny() Decision {
	if o.limited && o.Effect == policy.Allow {
		return Decision{By: BySession}
	}
	return Decision{}
}

// bucketlessActions are the actions on no bucket, or on one that there is not yet.
var bucketlessActions = map[Action]bool{
	ListAllMyBuckets: true, CreateBucket: true, TagResource: true, PutBucketOwnershipControls: true, PutBucketACL: true,
	PutBucketVersioning: true, PutBucketObjectLock: true,
}

// decideOnBucket asks the bucket's policy, who owns it, and the ACLs. Who has an account decides
// besides by own, what its own policies say: they count for its account's buckets, and without them
// a rule that names another account, or the whole of its own, gives it nothing.
//
// The policy itself is the owner's account's alone, and cannot be closed to that account's root:
// else a mistake in it would lock everybody out for good.
func (r *Request) decideOnBucket(own *identityVerdict) Decision {
	owner := r.Who != Anonymous && r.Bucket.Owner != "" && r.Bucket.Owner == r.Who.CanonicalID
	identityAllows := own.Effect == policy.Allow && !own.limited
	onPolicy := r.Action == GetBucketPolicy || r.Action == PutBucketPolicy || r.Action == DeleteBucketPolicy
	if onPolicy && !owner {
		return Decision{}
	}
	rules := r.Bucket.Rules
	grantsApply := owner || r.Who == LogService || rules == nil || !rules.Restricted || !rules.Public() // what lets others in counts
	foreignObject := r.Owner != "" && r.Owner != r.Bucket.Owner
	closedToBucketOwner := foreignObject && objectACLPermissions[r.Action] != 0 // to who has the bucket, and to whom its policy lets in
	objectOwner := foreignObject && grantsApply && r.Who != Anonymous && r.Owner == r.Who.CanonicalID && (objectOwnerActions[r.Action] || initiatorActions[r.Action])
	// counts says whether the caller gains by a rule of the bucket that names it so.
	suffices := func(named policy.Named) bool {
		switch {
		case !grantsApply || named == policy.NotNamed:
			return false
		case r.Who == Anonymous || r.Who == LogService || identityAllows:
			return true
		case !owner || closedToBucketOwner:
			return false
		}
		return named == policy.Session || named == policy.Itself && !own.limited
	}
	if rules != nil && rules.Policy != nil {
		q := r.policyRequest()
		switch v := r.evaluate(rules.Policy, q); {
		case v.Effect == policy.Deny && onPolicy && own.layer == ByOwner:
		case v.Effect == policy.Deny:
			return Decision{Denied: true, By: ByPolicy, Sid: v.Sid, Denying: q.Denying()}
		case v.Effect == policy.Allow && !closedToBucketOwner && suffices(v.Named):
			return Decision{Allowed: true, By: ByPolicy, Sid: v.Sid}
		}
	}
	switch {
	case (owner && !closedToBucketOwner || objectOwner) && identityAllows:
		return Decision{Allowed: true, By: own.layer, Policy: own.name, Sid: own.Sid}
	case suffices(r.byACL()):
		return Decision{Allowed: true, By: ByACL}
	case owner && identityAllows: // but the object is another's
		return Decision{By: ByOwner}
	case owner:
		return own.implicitDeny()
	}
	return Decision{}
}

// DecideIdentity says who may do what with identities, whose name is an ARN: an account's root, and
// whom its policies allow it.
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

// anyObject says that the request is about objects that it names later.
func (r *Request) anyObject() bool {
	return r.Key == "" && !r.KeyIsPrefix && policy.OnObjects(string(r.Action))
}

// policyRequest is the request as policies are asked.
func (r *Request) policyRequest() *policy.Request {
	x := &struct { // one allocation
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

// Anonymous is who has not signed a request. Its canonical id is AWS's.
var Anonymous = &Account{CanonicalID: "65a011a29cdf8ec533ec3d1ccaae921c", DisplayName: "anonymous"}

// LogService brings access logs into buckets whose policy or ACL lets it.
var LogService = &Account{CanonicalID: "3272ee65a908a7677109fedda345db8d9554ba26398b2ca10581de88777e2b61", DisplayName: "s3-log-service"}

// OriginService copies objects into a bucket from its origin, whatever policies say of
// those who write there.
var OriginService = &Account{DisplayName: "minikv-origin"}

var originActions = map[Action]bool{
	PutObject: true, PutObjectTagging: true, PutObjectRetention: true, PutObjectLegalHold: true, AbortMultipartUpload: true,
}

// ReplicationService reads the objects of a bucket to send them to its remotes.
var ReplicationService = &Account{DisplayName: "minikv-replication"}

// Service is the server itself, when it looks which buckets there are, makes those of its settings
// and asks which pages may use one.
var Service = &Account{DisplayName: "minikv"}

func serviceLayer(a Action) Layer {
	if serviceActions[a] {
		return ByService
	}
	return ByNobody
}

var serviceActions = map[Action]bool{ListAllMyBuckets: true, CreateBucket: true, ListBucket: true, GetBucketCORS: true, GetBucketWebsite: true}
