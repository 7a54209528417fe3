// Package identity implements the IAM and STS actions on accounts, users, groups, access keys,
// roles and policies, and the actions on quotas, KMS keys and the key ring. AWS's query APIs, the
// REST API, the command line and MinIO's admin API all run actions through this package.
//
// A [Directory] executes actions, each of which is a [Verb]. An action reads rows through a
// [Draft], authorizes the caller, and records its changes in the Draft. The coordinator commits the
// changes only if the account has not changed since the reads. Otherwise the action runs again.
//
// Begin with [Directory.Do] in action.go. action_table.go lists the actions of each service, and
// user.go has simple examples.
package identity

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"

	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"minikv/gateway/auth/credcache"
	"minikv/gateway/auth/iam"
	"minikv/gateway/auth/oidc"
	"minikv/gateway/auth/password"
	"minikv/gateway/auth/signinlimit"
	"minikv/gateway/keyring"
	"minikv/gateway/kms"
	"minikv/gateway/metadata"
	"minikv/gateway/objects"
	"minikv/internal/client/ldap"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Directory executes IAM and STS actions. It is safe for concurrent use.
type Directory struct {
	meta metadata.Store
	ring *keyring.Ring
	// settings has the accounts that are defined in the settings instead of the metadata.
	settings     *iam.Directory
	issuers      *oidc.Verifier     // if nil, web identity tokens are rejected
	decider      *Decider           // if nil, policy simulation is unavailable
	keys         *kms.Keys          // if nil, RotateKeyring does not re-encrypt Vault's data keys
	objects      *objects.Objects   // if nil, the actions that inspect buckets are unavailable
	callers      *credcache.Callers // if nil, the last use of access keys is unknown
	region       string             // used in the ARNs of KMS keys and in presigned URLs
	retrySlot    chan struct{}      // a lock that serializes actions that retry after a conflict
	fullyCounted sync.Map           // set of accounts whose initial usage count is complete

	shortenSessions bool // see Options
	ignored         ignoredCache

	root      func() *iam.Account // if nil, nobody can sign in with a password
	hasher    *password.Hasher
	failures  signinlimit.Limiter
	ldap      ldap.Config
	ldapConns chan struct{} // has an element for each open connection of a request
	log       *zap.Logger
}

// Options enable the optional features of a Directory.
type Options struct {
	Region   string             // used in the ARNs of KMS keys and in presigned URLs
	Issuers  *oidc.Verifier     // verifies web identity tokens; if nil, all are rejected
	Decider  *Decider           // enables policy simulation; may be nil
	DataKeys *kms.Keys          // lets RotateKeyring re-encrypt Vault's data keys; may be nil
	Objects  *objects.Objects   // enables ListAccessibleBuckets, CheckPermissions and Presign; may be nil
	SignIn   *SignInOptions     // enables sign-in with a password or LDAP; may be nil
	Callers  *credcache.Callers // knows when access keys were last used; may be nil

	// ShortenSessions grants the longest possible session without a role to a client that asks for a
	// longer one, which MinIO would grant.
	ShortenSessions bool
}

// SignInOptions configure sign-in with a password or an LDAP directory.
type SignInOptions struct {
	Root func() *iam.Account // returns the store's root
	LDAP ldap.Config
	Log  *zap.Logger // may be nil
}

// New returns a Directory for the identities in meta, with the features that opt enables.
func New(meta metadata.Store, ring *keyring.Ring, settings *iam.Directory, opt Options) *Directory {
	signIn := cmp.Or(opt.SignIn, new(SignInOptions))
	return &Directory{
		meta: meta, ring: ring, settings: settings, retrySlot: make(chan struct{}, 1), shortenSessions: opt.ShortenSessions,
		region: opt.Region, issuers: opt.Issuers, decider: opt.Decider, keys: opt.DataKeys, objects: opt.Objects, callers: opt.Callers,
		root: signIn.Root, hasher: password.NewHasher(),
		ldap: signIn.LDAP, ldapConns: make(chan struct{}, ldapConnsMax),
		log: cmp.Or(signIn.Log, zap.NewNop()),
	}
}

func (x *Directory) hasLevel(level uint32) bool {
	return x.meta.Layout().GetCluster().GetLevel() >= level
}

// Ask is a request to execute an action: the caller, its credentials and the action's parameters.
type Ask struct {
	Who *iam.Account
	// Key and Secret are the credentials with which the caller authenticated.
	Key, Secret string
	Session     *credcache.Session        // nil unless the caller uses temporary credentials
	Facts       func(key string) []string // returns the request's values for a policy condition key
	Address     string                    // the client's IP address, by which wrong passwords are limited
	// Heard, if not nil, is called with each authorization decision, for the audit log. Do also calls
	// it once before the action runs, with an empty ARN and a zero Decision.
	Heard func(action iam.Action, arn string, d iam.Decision)
	// Decode decodes the action's parameters into a struct, for example with Fill or FillJSON.
	Decode func(request any) error
}

// Verb is an API action, such as CreateUser, together with its handler.
type Verb struct {
	Name  string // such as "CreateUser"
	do    func(d *Draft, decode func(any) error) (answer any, err error)
	lists bool // see newListing
}

// newAction returns a Verb that decodes its parameters into a Q and calls f. f may run several
// times for one request, because an action is retried after a conflict.
func newAction[Q any](name string, f func(d *Draft, q *Q) (any, error)) Verb {
	return Verb{Name: name, do: func(d *Draft, decode func(any) error) (any, error) {
		q := new(Q)
		if err := decode(q); err != nil {
			return nil, err
		}
		if field := unimplementedField(q); field != "" {
			return nil, fail(NotImplemented, "%s of %s is not implemented.", field, name)
		}
		if err := checkLabels(q); err != nil {
			return nil, err
		}
		d.request = q
		return f(d, q)
	}}
}

// triesMax is the maximum number of attempts of an action that conflicts with concurrent changes to
// the account.
const triesMax = 20

// These are the services that actions belong to.
const (
	IAM = "iam"
	STS = "sts"
	// Usage has the actions on bucket usage and quotas. It is a minikv extension.
	Usage = "usage"
	// MinIO is MinIO's admin API. Its actions are named after their URL paths.
	MinIO = "minio"
	// KMS has the actions on SSE-KMS keys.
	KMS = "kms"
	// Keyring has the actions on the key ring, which encrypts stored secrets. It is a minikv
	// extension.
	Keyring = "keyring"
)

// Do executes the named action of a service. It returns the action's response, which is nil if the
// action has none. An error is an *Error or an error of package errs.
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

// run executes an action and commits its changes. It retries the action after a conflict, and
// repeats it as long as it sets Draft.runAgain.
func (x *Directory) run(ctx context.Context, v Verb, action string, ask Ask) (any, error) {
	hasSlot := false
	for try := 1; ; try++ {
		// Retries run one at a time, because concurrent changes to an account would otherwise keep
		// conflicting with each other.
		if try > 1 && !hasSlot {
			select {
			case x.retrySlot <- struct{}{}:
				hasSlot = true
				defer func() { <-x.retrySlot }()
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		}
		d := &Draft{dir: x, ctx: ctx, ask: &ask, rules: ask.Who.Rules(), action: action, viaMinIO: strings.HasPrefix(action, MinIO+":"),
			rule: rule{denyOnly: adminActions(iam.Action(action))}, change: metapb.ChangeIdentity{Account: ask.Who.CanonicalID}}
		answer, err := v.do(d, ask.Decode)
		switch {
		case err != nil: // nothing is committed, but a conflict of a read is retried below
		case !hasSlot && len(x.retrySlot) > 0 && d.changes():
			// Wait for the slot instead of committing, because a stream of first attempts would starve the
			// action that holds it.
			continue
		default:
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

// Draft is the transaction of one attempt of an action. It reads from a single state of the account
// and collects the changes to commit. A read returns errs.Conflict if the account has changed since
// the first read.
type Draft struct {
	dir *Directory
	ctx context.Context
	ask *Ask
	// rules identifies the caller's permissions at the start of the attempt, for the commit to check.
	rules *object.CallerRules
	// action is the action to authorize, such as "iam:CreateUser".
	action        string
	viaMinIO      bool                // whether the action is a call of MinIO's admin API
	request       any                 // the decoded parameters, for policy conditions
	rule          rule                // further actions that affect the authorization
	resource      *metapb.IdentityRow // the row being authorized, for conditions on its tags; may be nil
	attachmentARN []string            // value of iam:PolicyARN while a policy is attached or detached
	hasRead       bool                // whether a read has set change.Any, the account's revision
	index         uint64              // Raft index of the last read
	change        metapb.ChangeIdentity
	runAgain      bool // set by an action whose work does not fit into one commit
	// singleSignOn marks the sessions that the action creates as single sign-on sessions of the web
	// console.
	singleSignOn bool
	unstored     unstoredRow
}

// Who returns the caller.
func (d *Draft) Who() *iam.Account { return d.ask.Who }

// ARN returns the ARN of an IAM resource in the caller's account.
func (d *Draft) ARN(kind, path, name string) string {
	return iam.ARN(d.ask.Who.AccountID, kind, path, name)
}

// arnOf returns the ARN of a user, group, role or managed policy, or of the account's root.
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

// authorizeRow is like May, but lets policy conditions see the tags of row, which may be nil.
func (d *Draft) authorizeRow(row *metapb.IdentityRow, arn string) error {
	d.resource = row
	err := d.May(arn)
	d.resource = nil
	return err
}

// May returns an AccessDenied error unless the caller may perform the action on the resource arn.
// Call it after reading from the metadata, because a read refreshes the caller's cached
// permissions.
func (d *Draft) May(arn string) error {
	r := iam.Request{Who: d.ask.Who, Action: iam.Action(d.action), Name: arn, Facts: d.conditionValues}
	return d.report(r.Action, arn, d.rule.decide(r))
}

// report passes a decision to the audit log, and returns an AccessDenied error unless it allows the
// action.
func (d *Draft) report(action iam.Action, arn string, decision iam.Decision) error {
	if d.ask.Heard != nil {
		d.ask.Heard(action, arn, decision)
	}
	if decision.Allowed {
		return nil
	}
	return fail(AccessDenied, "User: %s is not authorized to perform: %s on resource: %s", d.ask.Who.ARN(), action, arn)
}

// query reads identities of the Draft's account. It returns errs.Conflict if the account has
// changed since the Draft's first read. Like every metadata read, it also refreshes the caller's
// cached permissions.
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
	d.hasRead = true
	d.change.Any = r.GetAny()
	return r, nil
}

// Named returns the identity of a kind with the given name, ignoring case. It returns nil if there
// is none.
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

// ByID returns the identities with the given IDs. IDs that do not exist are skipped.
func (d *Draft) ByID(ids ...string) ([]*metapb.IdentityRow, error) {
	if len(ids) == 0 {
		return nil, nil
	}
	a, err := d.query(&metapb.IdentitiesQuery{Ids: ids})
	return a.GetRows(), err
}

// Keys returns the rows of the given access keys of the account. Keys that do not exist are
// skipped.
func (d *Draft) Keys(keys ...string) ([]*metapb.AccessKeyRow, error) {
	a, err := d.query(&metapb.IdentitiesQuery{AccessKeys: keys})
	return a.GetKeys(), err
}

// Page returns up to limit identities of a kind in name order, starting after the name after. more
// reports whether others follow.
func (d *Draft) Page(kind uint32, after string, limit uint32) (rows []*metapb.IdentityRow, more bool, err error) {
	a, err := d.query(&metapb.IdentitiesQuery{Kind: kind, After: after, Limit: limit})
	return a.GetRows(), a.GetTruncated(), err
}

// Put adds a new or changed identity to the changes to commit.
func (d *Draft) Put(row *metapb.IdentityRow) {
	if row == d.unstored.row {
		if d.unstored.replaces != nil {
			d.Put(d.unstored.replaces)
		}
		d.unstored = unstoredRow{}
	}
	row.Account = d.change.Account
	if !slices.Contains(d.change.Put, row) {
		d.change.Put = append(d.change.Put, row)
	}
}

// Delete adds the deletion of an identity to the changes to commit.
func (d *Draft) Delete(id string) { d.change.Delete = append(d.change.Delete, id) }

// PutKey adds a new or changed access key to the changes to commit.
func (d *Draft) PutKey(row *metapb.AccessKeyRow) {
	row.Account = d.change.Account
	d.change.PutKeys = append(d.change.PutKeys, row)
}

// DeleteKey adds the deletion of an access key to the changes to commit.
func (d *Draft) DeleteKey(key string) { d.change.DeleteKeys = append(d.change.DeleteKeys, key) }

// commit applies the Draft's changes atomically. It fails with errs.Conflict if the account has
// changed since it was read, and with errs.StaleIAM if the caller's permissions have changed.
func (d *Draft) commit() error {
	if row := d.unstored.row; row != nil {
		return fail(NoSuchEntity, "%s is in the LDAP directory, but has not signed in here and has no policy of its own.", row.Ldap.Dn)
	}
	if !d.changes() {
		return nil
	}
	if err := d.mayChangeIdentities(); err != nil {
		return err
	}
	_, err := d.dir.meta.Do(d.ctx, &metapb.Command{Caller: d.rules.Ref(), Op: &metapb.Command_ChangeIdentity{ChangeIdentity: &d.change}})
	return errs.Wrap("identity", err)
}

// mayChangeIdentities refuses credentials that must not change identities, whatever their policies
// allow.
func (d *Draft) mayChangeIdentities() error {
	// Restricted credentials could create a key or user without their restrictions.
	if r := d.ask.Who.Rights(); r != nil && len(r.Limits) > 0 {
		return fail(AccessDenied, "User: %s is not authorized to perform: %s with credentials that a policy limits", d.ask.Who.ARN(), d.action)
	}
	if strings.HasPrefix(d.action, KMS+":") { // changing a KMS key cannot grant access
		return nil
	}
	return d.refuseTemporary()
}

// changes reports whether the Draft has anything to commit.
func (d *Draft) changes() bool {
	c := &d.change
	return len(c.Put)+len(c.Delete)+len(c.PutKeys)+len(c.DeleteKeys) > 0
}
