package identity

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"minikv/gateway/auth/iam"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/policy"
	"minikv/proto/metapb"
)

// Check describes a hypothetical request whose authorization is to be tested.
type Check struct {
	Action   string
	Resource string              `json:",omitempty"` // BUCKET, BUCKET/KEY or an ARN; the default is *
	Context  map[string][]string `json:",omitempty"` // values of condition keys
}

// CheckResult is the outcome of a Check.
type CheckResult struct {
	Action, Resource string
	Allowed          bool
	Decision         string // one of allowed, explicitDeny or implicitDeny
	Reason           string // the decision as a sentence
	Policy           string `json:",omitempty"` // name of the identity policy that decided
	Sid              string `json:",omitempty"` // ID of the statement that decided
	Statement        *int   `json:",omitempty"` // zero-based index of the deciding statement; set only by CheckPolicy
	Line             int    `json:",omitempty"` // first line of the deciding statement; set only by CheckPolicy
	EndLine          int    `json:",omitempty"` // last line of the deciding statement; set only by CheckPolicy
	// The condition keys that a policy tested but that had no value. Set only by CheckPolicy.
	MissingContextValues []string `json:",omitempty"`
}

const s3ARNPrefix = "arn:aws:s3:::"

// request validates the check and converts it to an authorization request. For an S3 action, Name
// is the bucket's name, and the caller must still set Bucket.
func (c *Check) request(who *iam.Account) (iam.Request, error) {
	r := iam.Request{Who: who, Action: iam.Action(c.Action), Name: cmp.Or(c.Resource, "*")}
	service, name, _ := strings.Cut(c.Action, ":")
	namesOneAction := service != "" && name != "" && !strings.ContainsAny(c.Action, "*?")
	unknownToS3 := strings.EqualFold(service, "s3") && !policy.Known(c.Action)
	if !namesOneAction || unknownToS3 {
		return r, fail(InvalidInput, "The action %q is unknown. Name one action as AWS spells it, such as s3:GetObject.", c.Action)
	}
	for key := range c.Context {
		if !policy.KnownKey(policy.KeyName(key)) && (!strings.Contains(key, ":") || onS3(&r)) {
			return r, fail(InvalidInput, "The condition key %q is unknown.", key)
		}
	}
	if onS3(&r) {
		r.Name, r.Key = object.SplitPath(strings.TrimPrefix(r.Name, s3ARNPrefix))
	}
	return r, nil
}

// requestOf is like Check.request, and resolves the key as a real request would.
func (d *Draft) requestOf(c *Check, who *iam.Account) (iam.Request, error) {
	r, err := c.request(who)
	if err != nil || !onS3(&r) || !policy.OnObjects(c.Action) {
		return r, err
	}
	key, err := d.dir.objects.ResolveKey(d.ctx, object.Bucket(r.Name), object.Key(r.Key))
	r.Key = string(key)
	return r, err
}

func onS3(r *iam.Request) bool { return policy.Known(string(r.Action)) }

// facts returns a lookup function for condition keys that consults the check's Context first, and
// then fallback. For an action on a bucket, it clears r.Key and uses that value as s3:prefix.
func (c *Check) facts(r *iam.Request, fallback func(key string) []string) func(string) []string {
	prefix := ""
	if onS3(r) && !policy.OnObjects(c.Action) {
		prefix, r.Key = r.Key, ""
	}
	return func(key string) []string {
		for name, values := range c.Context {
			if strings.EqualFold(name, key) {
				return values
			}
		}
		if key == "s3:prefix" && prefix != "" {
			return []string{prefix}
		}
		return fallback(key)
	}
}

func (c *Check) result(d iam.Decision) CheckResult {
	res := CheckResult{
		Action: c.Action, Resource: cmp.Or(c.Resource, "*"),
		Allowed: d.Allowed, Decision: "implicitDeny", Policy: d.Policy, Sid: d.Sid,
	}
	by := map[iam.Layer]string{
		iam.ByIdentity: "the policy " + d.Policy, iam.ByPolicy: "the bucket policy", iam.ByACL: "an ACL",
		iam.BySession: "the policy that restricts the key or session",
		iam.ByOwner:   "the rights of the account's root user", iam.ByAccount: "the rights of the account's root user",
	}[d.By]
	if d.Sid != "" {
		by = "statement " + strconv.Quote(d.Sid) + " of " + by
	}
	switch {
	case d.Allowed:
		res.Decision, res.Reason = "allowed", "Allowed by "+by+"."
	case d.Denied:
		res.Decision, res.Reason = "explicitDeny", "Denied by "+cmp.Or(by, "a policy")+"."
	case d.By == iam.BySession:
		res.Reason = fmt.Sprintf("The policy that restricts the key or session does not allow %s on %s.", c.Action, res.Resource)
	default:
		res.Reason = fmt.Sprintf("No policy allows %s on %s.", c.Action, res.Resource)
	}
	return res
}

func checkCount(checks []Check, least int) error {
	if len(checks) < least || len(checks) > simulateMax {
		return fail(ValidationError, "Checks has %d entries; allowed are %d to %d.", len(checks), least, simulateMax)
	}
	return nil
}

// bucketCache ensures that a request reads each bucket only once. The entry of a bucket that does
// not exist is nil.
type bucketCache map[string]*iam.Bucket

func (all bucketCache) get(d *Draft, name string) (b *iam.Bucket, err error) {
	b, known := all[name]
	if !known && name != "*" {
		if b, err = d.dir.objects.Ruled(d.ctx, name); errs.Is(err, errs.NoSuchBucket) {
			err = nil
		}
		all[name] = b
	}
	return b, err
}

// placeholderBucket returns a bucket without a policy or an ACL that belongs to owner.
func placeholderBucket(name string, owner *iam.Account) *iam.Bucket {
	return &iam.Bucket{Name: name, Owner: owner.CanonicalID}
}

var checkPermissionsAction = newAction("CheckPermissions", func(d *Draft, q *struct{ Checks []Check }) (any, error) {
	if err := checkCount(q.Checks, 1); err != nil {
		return nil, err
	}
	if err := d.needsObjects(); err != nil {
		return nil, err
	}
	// The empty query refreshes the caller's cached permissions.
	if _, err := d.query(new(metapb.IdentitiesQuery)); err != nil {
		return nil, err
	}
	results, buckets := make([]CheckResult, len(q.Checks)), bucketCache{}
	for i := range q.Checks {
		c := &q.Checks[i]
		r, err := d.requestOf(c, d.ask.Who)
		if err != nil {
			return nil, err
		}
		for key := range c.Context {
			// Overriding the global aws: keys would let the caller probe the permissions of other
			// principals.
			if k := strings.ToLower(key); strings.HasPrefix(k, "aws:") && k != "aws:tagkeys" && !strings.HasPrefix(k, "aws:requesttag/") {
				return nil, fail(InvalidInput, "The condition key %s has the value of this request; remove it from Context.", key)
			}
		}
		if !onS3(&r) {
			results[i] = d.checkOwnAction(c, r)
			continue
		}
		b, err := buckets.get(d, r.Name)
		if err != nil {
			return nil, err
		}
		results[i] = c.result(d.checkOwnS3Action(c, r, b))
	}
	return struct{ Results []CheckResult }{results}, nil
})

// checkOwnS3Action evaluates an S3 request as the caller. It hides details of the bucket policy
// from a caller who may not read that policy. If b is nil, the bucket does not exist, and is
// treated as a new bucket of the caller's account.
func (d *Draft) checkOwnS3Action(c *Check, r iam.Request, b *iam.Bucket) iam.Decision {
	bare := placeholderBucket(r.Name, r.Who)
	p := d.probe(cmp.Or(b, bare))
	r.Facts = c.facts(&r, p.facts)
	if r.Action != iam.CreateBucket && r.Action != iam.ListAllMyBuckets {
		r.Bucket = p.bucket
	}
	if r.Key == "" && policy.OnObjects(c.Action) { // no key was given, so look for a key on which the action is allowed
		places, _ := p.places()
		i := slices.IndexFunc(places, func(at policy.Place) bool { return p.allows(r.Action, at.Sample) })
		r.Key = cmp.Or(places[max(i, 0)].Sample, anyKey)
	}
	decision := iam.Decide(&r)
	if decision.By != iam.ByPolicy || p.allows(iam.GetBucketPolicy, "") {
		return decision
	}
	decision.Sid = ""
	r.Bucket = bare
	// The request would fail without the bucket policy too, so do not reveal that the bucket exists.
	if decision.Denied && !iam.Decide(&r).Allowed {
		return iam.Decision{}
	}
	return decision
}

// checkOwnAction evaluates an action of a service other than S3 as the caller.
func (d *Draft) checkOwnAction(c *Check, r iam.Request) CheckResult {
	r.Facts = c.facts(&r, d.conditionValues)
	service, name, _ := strings.Cut(c.Action, ":")
	refused := func(reason string) CheckResult {
		res := c.result(iam.Decision{})
		res.Reason = reason
		return res
	}
	// No policy can grant the actions on the key ring and on accounts.
	onAccounts := service == IAM && slices.ContainsFunc(accountActions, func(v Verb) bool { return v.Name == name })
	if service == Keyring || onAccounts {
		if !r.Who.Operator() {
			return refused(c.Action + " requires root credentials.")
		}
		return c.result(iam.Decision{Allowed: true, By: iam.ByOwner})
	}
	account := d.dir.settings.Configured(r.Who.CanonicalID)
	inRootAccount := account != nil && account.Root
	if slices.Contains(storeWideActions, c.Action) && !inRootAccount {
		return refused(c.Action + " is available only in the account of the store's root user.")
	}
	decision := simulatedRule(r.Action).decide(r)
	isVerb := slices.Contains(allActionNames, c.Action)
	if service == KMS && isVerb {
		decision = rule{denyOnly: adminActions(r.Action)}.decide(r)
	}
	// A change that the policies allow would still have to pass mayChangeIdentities at its commit.
	readPrefixes := []string{"Get", "List", "Describe", "Simulate", "Check"}
	onlyReads := slices.ContainsFunc(readPrefixes, func(p string) bool { return strings.HasPrefix(name, p) })
	changes := isVerb && (service == IAM || service == KMS) && !onlyReads
	switch x := r.Who.Rights(); {
	case !decision.Allowed || !changes:
	case x != nil && len(x.Limits) > 0:
		return refused("Credentials that a policy restricts cannot change identities or keys.")
	case service == IAM && d.refuseTemporary() != nil:
		return refused("Keys that expire, and temporary credentials that are not from a role, cannot change identities.")
	}
	return c.result(decision)
}

// storeWideActions concern the whole store, so they are available only in the account of the
// store's root.
var storeWideActions = []string{"admin:ServerInfo", "admin:ServerTrace", "admin:ConsoleLog", "admin:Prometheus"}
