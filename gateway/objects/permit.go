package objects

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"minikv/gateway/documents"
	"minikv/gateway/iam"
	"minikv/gateway/iam/policy"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/tracing"
	"minikv/proto/metapb"
)

// Ask is the question whether somebody may do something.
type Ask struct {
	Who    *iam.Account // never nil; see iam.Anonymous
	Action iam.Action
	Bucket object.Bucket
	Key    object.Key // "": the bucket itself, or each key that a request names
	// Version is the key's, as the client wrote it; "": the current one, for which
	// actions have other names.
	Version string
	// Expect refuses an owner of the bucket that the client did not expect. nil: any will do.
	Expect func(owner string) error
	// Facts gives what the conditions of policies ask about the request. nil: nothing.
	Facts func(key string) []string
	// Heard is told of each decision, with the ask as it was for that. nil: nobody is.
	Heard func(Ask, iam.Decision)
	// Accounts knows whose buckets are, for conditions. nil: it is not told.
	Accounts *iam.Directory

	// Terms are of the request and its bucket. nil: nobody asks for them.
	Terms *Terms

	object *objectAccess // at the key; nil: it was not read
	owner  string        // of the object that a write makes, or of the upload; "": the object's own

	partOf iam.Action // see iam.Request
}

// Denied is the refusal of an Ask, of kind errs.AccessDenied unless Expect gave another.
type Denied struct {
	Bucket   *metapb.BucketRow // nil: the ask was about none
	Decision iam.Decision      // who refuses it; names of policies are for logs, not for clients
	Action   iam.Action        // as policies name it; "": no rule refuses it
	Resource string            // the key, with the bucket in front; "": none
	cause    error
	final    bool // a policy denies it, or Expect does: nothing else may allow it
}

func (d *Denied) Error() string { return d.cause.Error() }

// Unwrap gives the reason.
func (d *Denied) Unwrap() error { return d.cause }

// On answers the ask for a bucket that has no documents, or for none (nil).
func (a *Ask) On(row *metapb.BucketRow) error {
	if row.GetRevision() != 0 {
		return errs.E("objects.Ask", errs.AccessDenied, "the access rules of the bucket %s are not loaded", a.Bucket)
	}
	return a.authorize(bucketAccess{BucketRow: row})
}

// authorize answers the ask for a bucket and its rules.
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
	r := iam.Request{Who: a.Who, Action: action, PartOf: a.partOf, Name: string(a.Bucket), Key: string(a.Key), Facts: a.Facts, ACL: a.object.grants(), Owner: owner}
	if row != nil {
		r.Bucket = &iam.Bucket{Name: row.Name, Owner: row.Owner, Rules: b.rules}
	}
	var facts *conditionKeys
	if b.rules != nil && b.rules.Policy != nil || a.Who.Rights() != nil {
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
		return facts.err
	}
	if a.Heard != nil {
		a.Heard(*a, d)
	}
	terms := a.applyTerms(b, d.Allowed, d.By)
	if !d.Allowed {
		return &Denied{Bucket: row, Decision: d, Action: action, Resource: a.resource(), final: d.Denied, cause: errs.E("", errs.AccessDenied, "%s is not allowed on the bucket %s", a.Action, a.Bucket)}
	}
	if terms = cmp.Or(terms, refuseWrite(a.Action, row)); terms != nil {
		return &Denied{Bucket: row, final: true, cause: terms}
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

// requireAction refuses an ask for another action than those that it is for.
func (a *Ask) requireAction(actions ...iam.Action) error {
	if slices.Contains(actions, a.Action) {
		return nil
	}
	return errs.E("objects.Ask", errs.AccessDenied, "%q is no question for this", a.Action)
}

// authorizeAction is on for another action, or on another key of the bucket.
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

// Permit is an ask that was granted. Writes take one, and name in their decision the bucket as it
// was then. If it was made anew or has other rules meanwhile, they ask again by themselves. The
// zero Permit permits nothing.
type Permit struct {
	ask    Ask
	bucket bucketAccess
	// rule decides in place of the ask what the write needs. nil: what was asked for.
	rule func(bucketAccess) error
	// checkEncryption says whether bytes that were written already are still sealed as the bucket has
	// it. nil: any will do.
	checkEncryption func(bucketAccess) error
	// cached: the row was not read for it.
	cached bool
	// byObject: the ACL of the object allowed it, so it must be the version that was read.
	byObject bool
	// callerRules is the copy of what the asker may do by which it was decided. nil: the settings have
	// it.
	callerRules *object.CallerRules
}

// Grant gives the permit for an ask, if a bucket without documents allows it.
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

// Allow asks for a write, before its body is read. errs.NoSuchBucket, *Denied.
func (o *Objects) Allow(ctx context.Context, ask Ask) (_ Permit, err error) {
	ctx, span := tracing.Start(ctx, "authorize")
	defer func() { span.Text("minikv.action", string(ask.Action)).End(err) }()
	if ask.Action == iam.PutObject || ask.Action == iam.ReplicateObject { // spares the most frequent write its metadata read
		if row := o.buckets.get(ask.Bucket); row != nil {
			if b, err := o.loadAccess(ctx, row); err == nil {
				if p, err := grant(b, ask); err == nil { // a refusal may be as old as the row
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

// Key is the key that the permit is for.
func (p *Permit) Key() object.Key { return p.ask.Key }

// Bucket is the bucket as it was when the permit was given. Callers do not change it.
func (p *Permit) Bucket() *metapb.BucketRow { return p.bucket.BucketRow }

// requireAction refuses a permit for another action.
func (p *Permit) requireAction(action iam.Action) error {
	if p.bucket.BucketRow == nil || p.ask.Action != action {
		return errs.E("", errs.AccessDenied, "a permit for %q is none for %s", p.ask.Action, action)
	}
	return nil
}

// authorizeWith says what the write needs, now and whenever it asks again.
func (o *Objects) authorizeWith(ctx context.Context, p *Permit, rule func(bucketAccess) error) error {
	p.rule = rule
	err := rule(p.bucket)
	if err != nil && p.cached {
		return o.Renew(ctx, p)
	}
	return err
}

// Renew asks anew if the bucket's row was not read for the permit: what it refuses may be as old as
// that.
func (o *Objects) Renew(ctx context.Context, p *Permit) error {
	if !p.cached {
		return nil
	}
	p.cached = false
	return o.reauthorize(ctx, p)
}

// hideMissingKey is what a write is told that found no object at a key of the bucket: err, which
// says so, if the asker may list the bucket. Other errors stay.
func (p *Permit) hideMissingKey(key object.Key, err error) error {
	if !errs.Is(err, errs.NoSuchKey) {
		return err
	}
	ask := p.ask
	ask.Key = key
	if denied := ask.mayLearnExistence(p.bucket); denied != nil {
		return denied
	}
	return err
}

// authorizeExtras: the write also does other things with the key, and gives its object an ACL. nil:
// none.
func (o *Objects) authorizeExtras(ctx context.Context, p *Permit, acl *iam.ACL, actions ...iam.Action) error {
	if acl == nil && len(actions) == 0 {
		return nil
	}
	ask := p.ask
	return o.authorizeWith(ctx, p, func(b bucketAccess) error {
		err := ask.authorize(b)
		owner, gets := ask.ownerAndACL(b, acl)
		if err == nil {
			err = documents.AllowedACL(gets, b.rules)
		}
		if err == nil && gets != nil {
			err = ask.mayWriteWithACL(owner, b)
		}
		if err == nil && (slices.Contains(actions, iam.PutObjectRetention) || slices.Contains(actions, iam.PutObjectLegalHold)) {
			err = requireObjectLock(b)
		}
		for i := 0; i < len(actions) && err == nil; i++ {
			err = ask.authorizeAction(actions[i], ask.Key, b)
		}
		return err
	})
}

// extraActions is what a write does besides: to learn whether an ETag, a size or a time is that of
// an object takes the right to read it.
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
	return c != nil && (len(c.IfMatch)+len(c.IfNoneMatch) > 0 || c.IfMatchSize != nil || c.IfMatchModifiedS != nil ||
		c.IfModifiedSinceS != nil || c.IfUnmodifiedSinceS != nil)
}

// needsObject: the key must have an object, and a write that finds none says so.
func needsObject(c *metapb.Conditions) bool { return c.GetIfMatchAny() || len(c.GetIfMatch()) > 0 }

// ref names the bucket as it was when the permit was given.
func (p *Permit) ref() *metapb.BucketRef {
	return &metapb.BucketRef{Name: p.bucket.Name, Id: p.bucket.Id, Revision: p.bucket.Revision, Alias: p.bucket.Alias}
}

// reauthorize asks anew.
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

// recheckOnRow asks anew for the bucket as a read on the way has found it: the name may be
// another's since the permit was given, and nothing of that bucket may be told.
func (o *Objects) recheckOnRow(ctx context.Context, p *Permit, row *metapb.BucketRow) error {
	b, err := o.loadAccess(ctx, row)
	if err != nil {
		return err
	}
	return p.recheck(b)
}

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
