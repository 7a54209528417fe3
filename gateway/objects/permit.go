package objects

import (
	"context"
	"slices"
	"strings"
	"time"

	"minikv/gateway/auth/iam"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/policy"
	"minikv/internal/telemetry/tracing"
	"minikv/proto/metapb"
)

// A write is authorized in these steps, for which Put is the model:
//
//  1. Before the body is read, the handler calls Allow, which checks the main action and returns a
//     Permit. For a PUT or DELETE, the bucket's row may come from a cache and be up to a second old.
//  2. The operation calls requireAction to verify that the permit is for its action.
//  3. authorizeExtras checks the permissions for the request's ACL, tags, lock and preconditions,
//     and stores these checks in the permit as its rule. A refusal that is based on a cached row is
//     checked again with a fresh row (Renew).
//  4. A metadata read that happens before the proposal, as in checkConditionsEarly, also returns
//     the bucket's row. recheckOnRow checks the permit against it before anything is revealed.
//  5. cipherForWrite adds a check to the permit that the bucket's default encryption is unchanged.
//  6. The command names the bucket's ID and revision (Permit.ref) and the version of the caller's
//     cached permissions. The coordinator refuses the command if any of them is stale.
//  7. After such a refusal, propose calls reauthorize, which reads the bucket again and repeats the
//     permit's checks. If they pass, propose submits the command again with the same blobs.
//
// A GET or HEAD needs no permit. It is authorized against the rows that its own metadata query
// returns (see authorizeRead).

// Ask is an authorization request: a caller, an action and a resource.
type Ask struct {
	Who    *iam.Account // never nil; see iam.Anonymous
	Action iam.Action
	Bucket object.Bucket
	Key    object.Key // "" for the bucket itself, or if each key is authorized later
	// Version is the version ID as the client sent it, or "" for the current version. If it is set,
	// the versioned variant of Action is authorized, such as s3:GetObjectVersion.
	Version string
	// Expect, if not nil, is called with the bucket's owner, and returns an error if the client
	// expected a different one (x-amz-expected-bucket-owner).
	Expect func(owner string) error
	// Facts returns the request's values for a policy condition key. If it is nil, the request
	// supplies no values.
	Facts func(key string) []string
	// Heard, if not nil, is called with each authorization decision and the Ask that it applies to.
	Heard func(Ask, iam.Decision)
	// Accounts maps a bucket's owner to its account ID for aws:ResourceAccount. If it is nil, that key
	// has no value for an existing bucket.
	Accounts *iam.Directory

	// Terms, if not nil, carries the request's Requester Pays agreement, and receives the bucket's
	// billing and logging settings.
	Terms *Terms

	// InRESTBucket is set for the bucket of the REST API, where a time to live needs no permission of
	// its own. Elsewhere it needs s3:DeleteObject.
	InRESTBucket bool

	object *objectAccess // the object at Key; nil if it has not been read
	owner  string        // overrides the object's owner, for a new object or an upload

	partOf iam.Action // see iam.Request.PartOf
}

// Denied is the error for a refused Ask. Its kind is errs.AccessDenied, unless Ask.Expect returned
// another kind.
type Denied struct {
	Bucket   *metapb.BucketRow // nil if the request had no bucket
	Decision iam.Decision      // the policy names in it are for logs, not for clients
	Action   iam.Action        // as policies name it; "" if the refusal is not due to permissions
	Resource string            // BUCKET or BUCKET/KEY; "" if the refusal is not due to permissions
	cause    error
	final    bool // an explicit Deny or another refusal that no Allow can override
}

func (d *Denied) Error() string { return d.cause.Error() }

// Unwrap returns the cause of the refusal.
func (d *Denied) Unwrap() error { return d.cause }

// On authorizes the request against a bucket that has never had documents, or without a bucket if
// row is nil. It refuses any other bucket, because it cannot load its rules.
func (a *Ask) On(row *metapb.BucketRow) error {
	if row.GetRevision() != 0 {
		return errs.E("objects.Ask", errs.AccessDenied, "the access rules of the bucket %s are not loaded", a.Bucket)
	}
	return a.authorize(bucketAccess{BucketRow: row})
}

// authorize decides the request against a bucket and its rules, and returns a *Denied if it is
// refused. Besides policies and ACLs, it enforces the restrictions of aliases, Requester Pays,
// read-only standbys and Ask.Expect.
func (a *Ask) authorize(b bucketAccess) error {
	row := b.BucketRow
	action := a.Action
	if a.Version != "" {
		action = action.OnVersion()
	}
	owner, err := a.objectOwner(b, action)
	if err != nil {
		return err
	}
	r := iam.Request{
		Who: a.Who, Action: action, PartOf: a.partOf, Name: string(a.Bucket), Key: string(a.Key),
		Facts: a.Facts, ACL: a.object.grants(), Owner: owner,
	}
	if row != nil {
		r.Bucket = &iam.Bucket{Name: row.Name, Owner: row.Owner, Rules: b.rules}
	}
	// Only policies have conditions, so other requests do without the condition keys.
	var facts *conditionKeys
	hasBucketPolicy := b.rules != nil && b.rules.Policy != nil
	if hasBucketPolicy || a.Who.Rights() != nil {
		facts = &conditionKeys{Ask: *a, bucket: b}
		r.Facts = facts.value
	}
	if row.GetAlias() != "" {
		if err := a.mayReadPast(row, r); err != nil {
			return err
		}
	}
	d := iam.Decide(&r)
	if facts != nil && facts.err != nil {
		return facts.err // the decision is void, because a condition key could not be read
	}
	if a.Heard != nil {
		a.Heard(*a, d)
	}
	termsErr := a.applyTerms(b, d.Allowed, d.By) // fills in a.Terms for a refused request too
	if !d.Allowed {
		cause := errs.E("", errs.AccessDenied, "%s is not allowed on the bucket %s", a.Action, a.Bucket)
		return &Denied{Bucket: row, Decision: d, Action: action, Resource: a.resource(), final: d.Denied, cause: cause}
	}
	// The remaining restrictions apply even though policies or ACLs allow the request.
	if termsErr != nil {
		return &Denied{Bucket: row, final: true, cause: termsErr}
	}
	if err := a.refuseDuringCut(row); err != nil {
		return err
	}
	if err := refuseWrite(a.Action, row); err != nil {
		return &Denied{Bucket: row, final: true, cause: err}
	}
	if a.Expect != nil && row != nil {
		if err := a.Expect(row.GetOwner()); err != nil {
			return &Denied{Bucket: row, final: true, cause: err}
		}
	}
	return nil
}

func (a *Ask) resource() string {
	if a.Key == "" {
		return string(a.Bucket)
	}
	return string(a.Bucket) + "/" + string(a.Key)
}

// requireAction returns errs.AccessDenied unless the request is for one of the given actions.
func (a *Ask) requireAction(actions ...iam.Action) error {
	if slices.Contains(actions, a.Action) {
		return nil
	}
	return errs.E("objects.Ask", errs.AccessDenied, "%q is no question for this", a.Action)
}

// authorizeAction authorizes another action, possibly on another key of the bucket, for the same
// caller and request.
func (a Ask) authorizeAction(action iam.Action, key object.Key, b bucketAccess) error {
	if key != a.Key {
		a.object, a.owner = nil, ""
	} else if creates := a.Action == iam.PutObject || a.Action == iam.CreateBucket; creates && setsProperty(action) {
		a.partOf = a.Action
	}
	a.Action, a.Key = action, key
	return a.authorize(b)
}

// setsProperty reports whether an action sets a property of an object or a bucket.
func setsProperty(action iam.Action) bool {
	return strings.HasPrefix(string(action), "s3:Put") || action == iam.TagResource
}

// Permit is a granted Ask, which every write requires. The write's command names the bucket ID and
// revision that the permit was granted for. If the bucket has been re-created or its rules have
// changed, the write is authorized again automatically. The zero Permit permits nothing.
type Permit struct {
	ask    Ask
	bucket bucketAccess
	// rule, if not nil, replaces ask as the check that is repeated on reauthorization. It covers all
	// permissions that the write needs.
	rule func(bucketAccess) error
	// checkEncryption, if not nil, returns errDefaultEncryptionChanged if the encryption chosen for
	// the write no longer matches the bucket's default.
	checkEncryption func(bucketAccess) error
	// cached reports that the bucket's row came from the bucket cache and may be stale.
	cached bool
	// byObject reports that the object's ACL allowed the request, so the permit is valid only for the
	// version that was read.
	byObject bool
	// callerRules is the version of the caller's cached permissions that the permit is based on. It is
	// nil for a caller that is not stored in the metadata.
	callerRules *object.CallerRules
}

// Grant returns a permit if ask is allowed on the bucket, which must never have had documents. Use
// Objects.Allow for any other bucket.
func Grant(row *metapb.BucketRow, ask Ask) (Permit, error) {
	if row.GetRevision() != 0 {
		return Permit{}, ask.On(row)
	}
	return grant(bucketAccess{BucketRow: row}, ask)
}

func grant(b bucketAccess, ask Ask) (Permit, error) {
	if nameOf(b.BucketRow) != string(ask.Bucket) {
		return Permit{}, errs.E("objects.Grant", errs.AccessDenied, "a row of the bucket %q", b.GetName())
	}
	rules := ask.Who.Rules()
	if ask.object == nil && policy.Defines(string(ask.Action), existingTag) {
		ask.object = new(objectAccess)
	}
	if err := ask.authorize(b); err != nil {
		return Permit{}, err
	}
	return Permit{ask: ask, bucket: b, callerRules: rules}, nil
}

// Allow authorizes a write before its body is read, and returns the permit for it. It returns
// errs.NoSuchBucket if there is no such bucket, and a *Denied if the request is refused.
func (o *Objects) Allow(ctx context.Context, ask Ask) (_ Permit, err error) {
	ctx, span := tracing.Start(ctx, "authorize")
	defer func() { span.Text("minikv.action", string(ask.Action)).End(err) }()
	if ask.usesBucketCache() {
		if row := o.cachedBucket(ask.Bucket); row != nil {
			if b, err := o.loadAccess(ctx, row); err == nil {
				if p, err := grant(b, ask); err == nil { // a refusal may be stale, so it is checked below with a fresh row
					p.cached = true
					return p, nil
				}
			}
		}
	}
	b, err := o.readAccess(ctx, ask.Bucket)
	if err != nil {
		return Permit{}, err
	}
	return grant(b, ask)
}

// usesBucketCache reports whether the request is one of the frequent writes that the bucket cache
// saves a metadata read. The deletion of a version is not, because its response depends on the
// bucket's row.
func (a *Ask) usesBucketCache() bool {
	deletesKey := a.Action == iam.DeleteObject && a.Key != "" && a.Version == ""
	return deletesKey || a.Action == iam.PutObject || a.Action == iam.ReplicateObject
}

// Key returns the object key that the permit is for.
func (p *Permit) Key() object.Key { return p.ask.Key }

// Bucket returns the bucket row that the permit was granted against. Callers must not modify it.
func (p *Permit) Bucket() *metapb.BucketRow { return p.bucket.BucketRow }

// requireAction returns errs.AccessDenied unless the permit was granted for the given action.
func (p *Permit) requireAction(action iam.Action) error {
	if p.bucket.BucketRow == nil || p.ask.Action != action {
		return errs.E("", errs.AccessDenied, "a permit for %q is none for %s", p.ask.Action, action)
	}
	return nil
}

// authorizeWith checks rule against the permit's bucket, and installs it as the check to repeat on
// reauthorization. If rule fails on a cached bucket row, authorizeWith retries it with a fresh row.
func (o *Objects) authorizeWith(ctx context.Context, p *Permit, rule func(bucketAccess) error) error {
	p.rule = rule
	err := rule(p.bucket)
	if err != nil && p.cached {
		return o.Renew(ctx, p)
	}
	return err
}

// Renew authorizes the permit again with a fresh bucket row if it was granted from the bucket
// cache. Call it before refusing a request because of the bucket's settings, which may be stale.
func (o *Objects) Renew(ctx context.Context, p *Permit) error {
	if !p.cached {
		return nil
	}
	p.cached = false
	return o.reauthorize(ctx, p)
}

// hideMissingKey replaces an errs.NoSuchKey with a denial if the caller may not list the bucket, so
// that the caller cannot learn which keys exist. It returns other errors unchanged.
func (p *Permit) hideMissingKey(key object.Key, err error) error {
	if !errs.Is(err, errs.NoSuchKey) {
		return err
	}
	ask := p.ask
	ask.Key = key
	mayLearn := ask.mayLearnExistence
	if key == p.ask.Key {
		mayLearn = ask.mayLearnOwnKey
	}
	if denied := mayLearn(p.bucket); denied != nil {
		return denied
	}
	return err
}

// authorizeExtras authorizes what a write does besides its main action: the additional actions on
// its key, and setting acl if that is not nil. These checks become part of the permit's rule.
func (o *Objects) authorizeExtras(ctx context.Context, p *Permit, acl *iam.ACL, actions ...iam.Action) error {
	if acl == nil && len(actions) == 0 {
		return nil
	}
	ask := p.ask
	return o.authorizeWith(ctx, p, func(b bucketAccess) error {
		if err := ask.authorize(b); err != nil {
			return err
		}
		if err := ask.mayGiveACL(acl, b); err != nil {
			return err
		}
		if slices.Contains(actions, iam.PutObjectRetention) || slices.Contains(actions, iam.PutObjectLegalHold) {
			if err := requireObjectLock(b); err != nil {
				return err
			}
		}
		for _, action := range actions {
			if err := ask.authorizeAction(action, ask.Key, b); err != nil {
				return err
			}
		}
		return nil
	})
}

// extraActions returns the additional actions that a write needs for its preconditions and tags. A
// precondition on an ETag, revision, size or time reveals information about the object, so it
// requires s3:GetObject.
func extraActions(c *metapb.Conditions, tags []*metapb.Pair) (too []iam.Action) {
	if comparesObject(c) {
		too = append(too, iam.GetObject)
	}
	if len(tags) > 0 {
		too = append(too, iam.PutObjectTagging)
	}
	return too
}

func comparesObject(c *metapb.Conditions) bool {
	if c == nil {
		return false
	}
	comparesETag := len(c.IfMatch)+len(c.IfNoneMatch) > 0
	comparesTime := c.IfMatchModifiedS != nil || c.IfModifiedSinceS != nil || c.IfUnmodifiedSinceS != nil
	return comparesETag || comparesTime || c.IfMatchSize != nil || len(c.IfRevision) > 0
}

// needsObject reports whether the preconditions include If-Match or a revision, which make a write
// fail with errs.NoSuchKey if its key has no object.
func needsObject(c *metapb.Conditions) bool {
	return c.GetIfMatchAny() || len(c.GetIfMatch()) > 0 || len(c.GetIfRevision()) > 0
}

// deletesByTTL reports whether a put with this time to live needs s3:DeleteObject.
func (a *Ask) deletesByTTL(ttl time.Duration) bool { return ttl > 0 && !a.InRESTBucket }

// ref returns a command's reference to the bucket, with the ID and revision that the permit was
// granted for.
func (p *Permit) ref() *metapb.BucketRef {
	return &metapb.BucketRef{Name: p.bucket.Name, Id: p.bucket.Id, Revision: p.bucket.Revision, Alias: p.bucket.Alias}
}

// reauthorize reads the bucket again, and the object too if it had been read, and repeats the
// permit's checks against the new state.
func (o *Objects) reauthorize(ctx context.Context, p *Permit) error {
	b, err := o.readAccess(ctx, p.ask.Bucket)
	if err != nil {
		return err
	}
	p.bucket, p.callerRules = b, p.ask.Who.Rules()
	if l := p.ask.object; l != nil && l.read {
		if err := b.readObject(l, p.ask.Key, p.ask.Version); err != nil {
			return err
		}
	}
	return p.recheck(b)
}

// recheckOnRow repeats the permit's checks against a bucket row that a later read returned. The
// name may belong to another account's bucket by then, and the response must reveal nothing about
// that bucket.
func (o *Objects) recheckOnRow(ctx context.Context, p *Permit, row *metapb.BucketRow) error {
	b, err := o.loadAccess(ctx, row)
	if err != nil {
		return err
	}
	return p.recheck(b)
}

// recheck repeats the permit's authorization and encryption checks against b.
func (p *Permit) recheck(b bucketAccess) error {
	rule := p.rule
	if rule == nil {
		rule = p.ask.authorize
	}
	if err := rule(b); err != nil || p.checkEncryption == nil {
		return err
	}
	return p.checkEncryption(b)
}
