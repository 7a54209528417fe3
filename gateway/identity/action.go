// Package identity implements the IAM and STS actions on accounts, users, groups, access keys,
// roles and policies. AWS's IAM API, the REST API, the command line and MinIO's admin API are faces
// of the same verbs.
//
// A verb reads rows, and says what is to change. The coordinator takes the change if nobody else
// has changed the account meanwhile; else the verb runs again.
package identity

import (
	"context"
	"slices"
	"strings"
	"sync"

	"google.golang.org/protobuf/proto"

	"minikv/gateway/callers"
	"minikv/gateway/iam"
	"minikv/gateway/keyring"
	"minikv/gateway/kms"
	"minikv/gateway/metadata"
	"minikv/gateway/objects"
	"minikv/gateway/oidc"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Directory does verbs. Safe for concurrent use.
type Directory struct {
	meta         metadata.Store
	ring         *keyring.Ring
	settings     *iam.Directory
	issuers      *oidc.Verifier   // nil: no web identity counts
	decider      *Decider         // nil: nobody simulates
	keys         *kms.Keys        // nil: no Vault
	objects      *objects.Objects // nil: no verb asks about buckets
	region       string           // in the ARNs of keys
	retrySlot    chan struct{}    // of verbs that others have disturbed
	fullyCounted sync.Map         // accounts of which all buckets were counted
}

// Options enable the optional features of a Directory.
type Options struct {
	Region   string           // in the ARNs of keys
	Issuers  *oidc.Verifier   // verifies web identity tokens; nil: none is accepted
	Decider  *Decider         // answers SimulatePrincipalPolicy; may be nil
	DataKeys *kms.Keys        // RotateKeyring also re-encrypts those that a Vault protects; may be nil
	Objects  *objects.Objects // for ListAccessibleBuckets, CheckPermissions and Presign; may be nil
}

// New makes a Directory of the identities in the metadata, without optional features.
func New(meta metadata.Store, ring *keyring.Ring, settings *iam.Directory) *Directory {
	return NewWithOptions(meta, ring, settings, Options{})
}

// NewWithOptions makes a Directory of the identities in the metadata.
func NewWithOptions(meta metadata.Store, ring *keyring.Ring, settings *iam.Directory, opt Options) *Directory {
	return &Directory{
		meta: meta, ring: ring, settings: settings, retrySlot: make(chan struct{}, 1),
		region: opt.Region, issuers: opt.Issuers, decider: opt.Decider, keys: opt.DataKeys, objects: opt.Objects,
	}
}

// Region sets the region in the ARNs of keys.
//
// Deprecated: Pass Options.Region to NewWithOptions.
func (x *Directory) Region(name string) *Directory {
	x.region = name
	return x
}

// Ask is a verb that somebody asks for.
type Ask struct {
	Who *iam.Account
	// Key is the access key by which the caller is known, with its secret.
	Key, Secret string
	Session     *callers.Session          // of temporary credentials; nil: Key is an access key
	Facts       func(key string) []string // what the conditions of policies ask about the request
	// Heard is told of each decision about an identity, and of the verb before all. nil: nobody is.
	Heard func(action iam.Action, arn string, d iam.Decision)
	// Decode reads the verb's request into a struct: see Fill for the form of AWS.
	Decode func(request any) error
}

// Verb is one thing that can be done.
type Verb struct {
	Name string // as AWS has it: CreateUser
	do   func(d *Draft, decode func(any) error) (answer any, err error)
}

// newAction makes a Verb of a function, which may run several times.
func newAction[Q any](name string, f func(d *Draft, q *Q) (any, error)) Verb {
	return Verb{name, func(d *Draft, decode func(any) error) (any, error) {
		q := new(Q)
		if err := decode(q); err != nil {
			return nil, err
		}
		if field := unimplementedField(q); field != "" {
			return nil, fail(NotImplemented, "%s of %s is not implemented.", field, name)
		}
		d.request = q
		return f(d, q)
	}}
}

// triesMax bounds how often a verb runs: others change the account, too.
const triesMax = 20

// Services whose verbs these are.
const (
	IAM = "iam"
	STS = "sts"
	// Usage is what buckets hold, and their quotas: this store's own.
	Usage = "usage"
	// MinIO is its admin API, whose verbs have the names of their paths.
	MinIO = "minio"
	// KMS is keys that clients name to have objects encrypted.
	KMS = "kms"
	// Keyring is the keys that seal stored secrets: this store's own.
	Keyring = "keyring"
)

// Do does a verb of a service. The answer is a struct, or nil. Errors are an *Error,
// or of internal/errs.
func (x *Directory) Do(ctx context.Context, service, name string, ask Ask) (any, error) {
	v, ok := actionsByService[service][name]
	if !ok && (service == IAM || service == STS) {
		return nil, fail(InvalidAction, "%s has no operation %s here.", strings.ToUpper(service), name)
	}
	if !ok {
		return nil, fail(NotImplemented, "%s of %s is not implemented.", name, strings.ToUpper(service))
	}
	if ask.Heard != nil {
		ask.Heard(iam.Action(service+":"+name), "", iam.Decision{})
	}
	return x.run(ctx, v, service+":"+name, ask)
}

// run does a verb until nobody disturbs it.
func (x *Directory) run(ctx context.Context, v Verb, action string, ask Ask) (any, error) {
	hasSlot := false
	for try := 1; ; try++ {
		if try > 1 && !hasSlot { // one after the other: else those who change an account at once disturb each other for long
			select {
			case x.retrySlot <- struct{}{}:
				hasSlot = true
				defer func() { <-x.retrySlot }()
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		}
		d := &Draft{dir: x, ctx: ctx, ask: &ask, rules: ask.Who.Rules(), action: action,
			rule: rule{denyOnly: adminActions(iam.Action(action))}, change: metapb.ChangeIdentity{Account: ask.Who.CanonicalID}}
		answer, err := v.do(d, ask.Decode)
		if err == nil && !hasSlot && len(x.retrySlot) > 0 && d.changes() {
			continue // queue up: a stream of first attempts would starve the verb that has the turn
		}
		if err == nil {
			err = d.commit()
		}
		switch conflicted := errs.Is(err, errs.Conflict) || errs.Is(err, errs.StaleIAM); {
		case conflicted && try == triesMax:
			return nil, fail(ConcurrentModification, "The account is being changed by concurrent requests; try again.")
		case err == nil && d.runAgain:
			try = 0
		case !conflicted:
			return answer, err
		}
	}
}

// Draft is what one run of a verb has read, and what it is to change.
type Draft struct {
	dir           *Directory
	ctx           context.Context
	ask           *Ask
	rules         *object.CallerRules
	action        string
	request       any                 // the request, for conditions
	rule          rule                // the other actions that decide about it
	resource      *metapb.IdentityRow // that is judged now, for conditions on its tags; nil: none
	attachmentARN []string            // ARN of the policy that is attached or detached; nil: none is
	hasRead       bool                // change.Any is known
	index         uint64              // of the state that was read last
	change        metapb.ChangeIdentity
	// membersIndexed: the coordinators keep the members of groups and policies; see readMembers.
	membersIndexed bool
	runAgain       bool // the verb is to run again: the rest is too much for one change
	// singleSignOn: the sessions that it makes are for the web console.
	singleSignOn bool
}

// Who asks.
func (d *Draft) Who() *iam.Account { return d.ask.Who }

// ARN names something of the account.
func (d *Draft) ARN(kind, path, name string) string {
	return iam.ARN(d.ask.Who.AccountID, kind, path, name)
}

// arnOf names a user, group, role or managed policy, or the account's root.
func (d *Draft) arnOf(row *metapb.IdentityRow) string {
	switch {
	case row.Kind == object.KindAccount:
		return "arn:aws:iam::" + d.ask.Who.AccountID + ":root"
	case strings.HasPrefix(row.Id, builtinPrefix):
		return row.Id
	case row.Kind == object.KindPolicy:
		return d.ARN("policy", row.Path, row.Name)
	}
	return d.ARN(strings.ToLower(nounOf(row)), row.Path, row.Name)
}

// authorizeRow is May for what has a row, whose tags conditions may ask for.
func (d *Draft) authorizeRow(row *metapb.IdentityRow, arn string) error {
	d.resource = row
	err := d.May(arn)
	d.resource = nil
	return err
}

// May refuses the verb on what has a name, if the caller may not do it. Ask after reading: an
// answer tells whether the caller's rights are others by now.
func (d *Draft) May(arn string) error {
	r := iam.Request{Who: d.ask.Who, Action: iam.Action(d.action), Name: arn, Facts: d.conditionValues}
	return d.report(r.Action, arn, d.rule.decide(r))
}

// report passes a decision to the audit log, and returns the refusal if it is one.
func (d *Draft) report(action iam.Action, arn string, decision iam.Decision) error {
	if d.ask.Heard != nil {
		d.ask.Heard(action, arn, decision)
	}
	if decision.Allowed {
		return nil
	}
	return fail(AccessDenied, "User: %s is not authorized to perform: %s on resource: %s", d.ask.Who.ARN(), action, arn)
}

// query reads from the one state in which the verb runs.
func (d *Draft) query(q *metapb.IdentitiesQuery) (*metapb.IdentitiesAnswer, error) {
	if d.dir.meta == nil {
		return new(metapb.IdentitiesAnswer), nil
	}
	q.Account = d.change.Account
	if q.MembersMax == nil {
		q.MembersMax = proto.Uint32(0)
	}
	a, err := d.dir.meta.Read(d.ctx, &metapb.Query{Q: &metapb.Query_Identities{Identities: q}})
	if err != nil {
		return nil, errs.Wrap("identity", err)
	}
	r := a.GetIdentities()
	d.index = a.Index
	if d.hasRead && r.GetAny() != d.change.Any {
		return nil, errs.E("identity", errs.Conflict, "the account was changed by a concurrent request")
	}
	d.hasRead, d.change.Any, d.membersIndexed = true, r.GetAny(), r.GetMembersIndexed()
	return r, nil
}

// Named finds what has a name, in any case; nil: there is none.
func (d *Draft) Named(kind uint32, name string) (*metapb.IdentityRow, error) {
	if name == "" {
		return nil, nil
	}
	a, err := d.query(&metapb.IdentitiesQuery{Kind: kind, Name: name})
	if err != nil || len(a.Rows) == 0 {
		return nil, err
	}
	return a.Rows[0], nil
}

// ByID finds identities that have ids; those that are not there are left out.
func (d *Draft) ByID(ids ...string) ([]*metapb.IdentityRow, error) {
	if len(ids) == 0 {
		return nil, nil
	}
	a, err := d.query(&metapb.IdentitiesQuery{Ids: ids})
	return a.GetRows(), err
}

// Keys reads access keys of the account.
func (d *Draft) Keys(keys ...string) ([]*metapb.AccessKeyRow, error) {
	a, err := d.query(&metapb.IdentitiesQuery{AccessKeys: keys})
	return a.GetKeys(), err
}

// Page reads identities of a kind by name, after one.
func (d *Draft) Page(kind uint32, after string, limit uint32) (rows []*metapb.IdentityRow, more bool, err error) {
	a, err := d.query(&metapb.IdentitiesQuery{Kind: kind, After: after, Limit: limit})
	return a.GetRows(), a.GetTruncated(), err
}

// Put stores an identity.
func (d *Draft) Put(row *metapb.IdentityRow) {
	row.Account = d.change.Account
	if !slices.Contains(d.change.Put, row) {
		d.change.Put = append(d.change.Put, row)
	}
}

// Delete removes an identity.
func (d *Draft) Delete(id string) { d.change.Delete = append(d.change.Delete, id) }

// PutKey stores an access key.
func (d *Draft) PutKey(row *metapb.AccessKeyRow) {
	row.Account = d.change.Account
	d.change.PutKeys = append(d.change.PutKeys, row)
}

// DeleteKey removes an access key.
func (d *Draft) DeleteKey(key string) { d.change.DeleteKeys = append(d.change.DeleteKeys, key) }

func (d *Draft) commit() error {
	if !d.changes() {
		return nil
	}
	if r := d.ask.Who.Rights(); r != nil && len(r.Limits) > 0 { // what it makes could do more than it may
		return fail(AccessDenied, "User: %s is not authorized to perform: %s with credentials that a policy limits", d.ask.Who.ARN(), d.action)
	}
	if !strings.HasPrefix(d.action, KMS+":") { // a key of the KMS gives nobody access
		if err := d.refuseOwnSession(); err != nil {
			return err
		}
	}
	if err := metadata.RaiseLevel(d.ctx, d.dir.meta, object.LevelIdentity); err != nil {
		return errs.Wrap("identity", err)
	}
	_, err := d.dir.meta.Do(d.ctx, &metapb.Command{Caller: d.rules.Ref(), Op: &metapb.Command_ChangeIdentity{ChangeIdentity: &d.change}})
	return errs.Wrap("identity", err)
}

// changes reports whether the verb has anything to commit.
func (d *Draft) changes() bool {
	c := &d.change
	return len(c.Put)+len(c.Delete)+len(c.PutKeys)+len(c.DeleteKeys) > 0
}
