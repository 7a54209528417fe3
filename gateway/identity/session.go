package identity

import (
	"cmp"
	"context"
	"strings"
	"time"

	"minikv/gateway/auth/credcache"
	"minikv/gateway/auth/iam"
	"minikv/internal/errs"
	"minikv/internal/lazyregexp"
	"minikv/internal/object"
	"minikv/internal/policy"
	"minikv/proto/metapb"
)

// These constants are durations of sessions, in seconds. An "own" session has the caller's own
// permissions instead of a role's.
const (
	sessionMin    = 900
	ownSessionMax = 129600 // 36 hours
	// the default for GetSessionToken
	ownSessionLength = 43200
)

// sessionPolicyMax is the maximum length of an inline session policy, in bytes.
const sessionPolicyMax = 2048

// Credentials are the temporary credentials of an STS session.
type Credentials struct {
	AccessKeyId, SecretAccessKey, SessionToken string
	Expiration                                 Time
}

// managedARN names a managed policy that restricts a session.
type managedARN struct {
	Arn string `xml:"arn"`
}

type assumedRole struct{ AssumedRoleId, Arn string }

type assumed struct {
	Credentials     *Credentials
	AssumedRoleUser assumedRole
	SourceIdentity  string `json:",omitempty"`
}

type assumeRequest struct {
	RoleArn, RoleSessionName, Policy, ExternalId string
	DurationSeconds                              int
	PolicyArns                                   []managedARN
	Tags                                         []Tag
	TransitiveTagKeys                            []string
	SourceIdentity                               string
	Factor

	ProvidedContexts []struct{} `here:"no"`
}

// Factor holds the parameters for multi-factor authentication (MFA). minikv has no MFA devices, and
// rejects requests that set them, because the client would rely on a check that never happens.
type Factor struct{ SerialNumber, TokenCode string }

func (f *Factor) refuse() error {
	if f.SerialNumber == "" && f.TokenCode == "" {
		return nil
	}
	return fail(AccessDenied, "MultiFactorAuthentication failed: this store has no MFA devices. Leave out SerialNumber and TokenCode.")
}

var (
	roleARN     = lazyregexp.New(`^arn:aws:iam::([0-9]{12}):role(/.*/|/)([^/]+)$`)
	sessionName = lazyregexp.New(`^[\w+=,.@-]{2,64}$`)
)

var stsActions = []Verb{
	// MinIO's clients send no role ARN, or a placeholder. They get a session with the caller's own
	// permissions.
	newAction("AssumeRole", func(d *Draft, q *assumeRequest) (any, error) {
		if err := q.refuse(); err != nil {
			return nil, err
		}
		if err := checkTags(q.Tags); err != nil {
			return nil, err
		}
		placeholder, err := d.isPlaceholderRole(q.RoleArn)
		if err != nil {
			return nil, err
		}
		if placeholder {
			if len(q.TransitiveTagKeys) > 0 || q.SourceIdentity != "" {
				return nil, fail(ValidationError, "TransitiveTagKeys and SourceIdentity need the RoleArn of a role of this store.")
			}
			c, err := d.ownSession(q.DurationSeconds, sessionDefault, q.Policy, q.PolicyArns)
			if err != nil {
				return nil, err
			}
			if err := d.checkOwnSessionNotDenied(q); err != nil {
				return nil, err
			}
			return struct{ Credentials *Credentials }{c}, nil
		}
		if !roleARN.MatchString(q.RoleArn) {
			return nil, fail(ValidationError, "%s is not the ARN of a role, which is arn:aws:iam::ACCOUNT:role/NAME.", q.RoleArn)
		}
		// A role's session would outlast the user's removal from the directory.
		if d.ask.Who.Rights().FromLDAP() {
			return nil, fail(AccessDenied, "Users of the LDAP directory cannot assume roles. Attach the role's policies to the user or to a group.")
		}
		role, digits, err := d.findRole(q.RoleArn)
		if err != nil {
			return nil, err
		}
		if err := q.inherit(d.ask.Who.Rights()); err != nil {
			return nil, err
		}
		if err := d.mayAssume(role, q); err != nil {
			return nil, err
		}
		return d.assume(role, digits, q, nil)
	}),
	newAction("GetSessionToken", func(d *Draft, q *struct {
		DurationSeconds int
		Factor
	}) (any, error) {
		if err := q.refuse(); err != nil {
			return nil, err
		}
		c, err := d.ownSession(q.DurationSeconds, ownSessionLength, "", nil)
		return struct{ Credentials *Credentials }{c}, err
	}),
	webIdentityAction,
	ldapIdentityAction,
	presignAction,
	newAction("GetCallerIdentity", func(d *Draft, _ *struct{}) (any, error) {
		// The empty query fails if the caller's credentials have been revoked.
		if _, err := d.query(&metapb.IdentitiesQuery{}); err != nil {
			return nil, err
		}
		who := d.ask.Who
		return struct{ Arn, UserId, Account string }{who.ARN(), who.UserID(), who.AccountID}, nil
	}),
}

// roleSessionDuration validates the seconds that were asked for a session of a role, whose maximum
// is most. Zero selects the default.
func roleSessionDuration(asked, most int) (time.Duration, error) {
	if asked == 0 {
		asked = min(sessionDefault, most)
	}
	if asked < sessionMin || asked > most {
		return 0, fail(ValidationError, "The requested DurationSeconds exceeds the MaxSessionDuration set for this role, or is below %d: %d; allowed are %d to %d.",
			sessionMin, asked, sessionMin, most)
	}
	return time.Duration(asked) * time.Second, nil
}

// ownSessionDuration validates the seconds that were asked for a session without a role. Zero
// selects length. The key ring keeps the key of a session token no longer than ownSessionMax.
func (d *Draft) ownSessionDuration(asked, length int) (time.Duration, error) {
	asked = cmp.Or(asked, length)
	if d.dir.shortenSessions {
		asked = min(asked, ownSessionMax)
	}
	if asked < sessionMin || asked > ownSessionMax {
		return 0, fail(ValidationError, "The requested DurationSeconds is %d; allowed are %d to %d (36 hours).", asked, sessionMin, ownSessionMax)
	}
	return time.Duration(asked) * time.Second, nil
}

// ownSession issues temporary credentials with the caller's own permissions. They stop working when
// the access key that requested them does.
func (d *Draft) ownSession(asked, length int, limit string, arns []managedARN) (*Credentials, error) {
	keys, err := d.Keys(d.ask.Key) // this read also fails if the caller's key has been revoked
	if err != nil {
		return nil, err
	}
	who, r := d.ask.Who, d.ask.Who.Rights()
	if r != nil && r.Session {
		return nil, fail(AccessDenied, "Cannot call %s with session credentials", strings.TrimPrefix(d.action, "sts:"))
	}
	if d.ask.Key == "" { // a development server accepts requests without an access key
		return nil, fail(AccessDenied, "Temporary credentials with the caller's own permissions require an access key.")
	}
	life, err := d.ownSessionDuration(asked, length)
	if err != nil {
		return nil, err
	}
	life = withinLifeOf(keys, life)
	s := &credcache.Session{Of: who.CanonicalID, Account: who.CanonicalID, Base: d.ask.Key, BaseHash: credcache.HashSecret(d.ask.Secret)}
	if r != nil {
		s.Of = r.CallerRules.ID
	}
	return d.issueCredentials(s, who.AccountID, life, limit, arns)
}

// withinLifeOf shortens a session so that it does not outlast the key that has requested it.
func withinLifeOf(keys []*metapb.AccessKeyRow, life time.Duration) time.Duration {
	for _, key := range keys {
		if key.ExpiresMs != 0 {
			life = min(life, time.Until(time.UnixMilli(key.ExpiresMs)))
		}
	}
	return life
}

// checkOwnSessionNotDenied refuses AssumeRole without a role if a policy explicitly denies
// sts:AssumeRole on the caller's own ARN. No Allow is required.
func (d *Draft) checkOwnSessionNotDenied(q *assumeRequest) error {
	r := iam.Request{
		Who: d.ask.Who, Action: iam.Action(d.action), Name: d.ask.Who.ARN(),
		Facts: func(key string) []string { return d.assumeConditionValues(q, key) },
	}
	if decision := iam.DecideIdentity(&r); decision.Denied {
		return d.report(r.Action, r.Name, decision)
	}
	return nil
}

// refuseTemporary returns an error if the caller uses an access key that expires, or temporary
// credentials that come from an access key instead of a role or a sign-in. If such credentials
// could change identities or read secrets, their holder could keep access after they expire.
func (d *Draft) refuseTemporary() error {
	switch r := d.ask.Who.Rights(); {
	case r == nil || r.Role != "" || d.signedIn():
	case r.Session:
		return fail(AccessDenied, "User: %s is not authorized to perform: %s with temporary credentials that are not from a role. Use an access key, or assume a role.",
			d.ask.Who.ARN(), d.action)
	case r.KeyExpires:
		return fail(AccessDenied, "User: %s is not authorized to perform: %s with an access key that expires. Use a permanent one, or assume a role.",
			d.ask.Who.ARN(), d.action)
	}
	return nil
}

// inAccount returns a Draft for reading the account with the given 12-digit ID. That Draft is never
// committed.
func (d *Draft) inAccount(digits string) *Draft {
	of := &Draft{dir: d.dir, ctx: d.ctx, ask: d.ask}
	of.change.Account = d.dir.settings.ByDigits(digits).CanonicalID
	return of
}

// findRole finds a role in any account by its ARN, which must match roleARN. It returns a nil row
// if there is no such role, and the account's 12-digit ID in either case.
func (d *Draft) findRole(arn string) (row *metapb.IdentityRow, digits string, err error) {
	m := roleARN.FindStringSubmatch(arn)
	of := d.inAccount(m[1])
	row, err = of.Named(object.KindRole, m[3])
	d.index = of.index
	// Require the exact path and case, because policies are matched against the ARN in the request.
	if err == nil && (row == nil || row.Path != m[2] || row.Name != m[3]) {
		row = nil
	}
	return row, m[1], err
}

// mayAssume authorizes AssumeRole. The role's trust policy must allow it, and no policy of the
// caller, its key or its session may rule it out. The caller's identity policies must also allow it
// if the role is in another account or trusts a whole account. A nil role gets the same error as a
// denial, so that the error does not reveal whether the role exists.
func (d *Draft) mayAssume(role *metapb.IdentityRow, q *assumeRequest) (err error) {
	var own iam.Decision
	defer func() { // record the role and the decision in the audit log
		if err != nil && !own.Denied {
			own = iam.Decision{}
		}
		own.Allowed = err == nil
		if d.ask.Heard != nil {
			d.ask.Heard(iam.Action(d.action), q.RoleArn, own)
		}
	}()
	who := d.ask.Who
	denied := fail(AccessDenied, "User: %s is not authorized to perform: sts:AssumeRole on resource: %s", who.ARN(), q.RoleArn)
	if role == nil {
		return denied
	}
	trust, err := trustOf(role)
	if err != nil {
		return denied
	}
	d.resource = role
	defer func() { d.resource = nil }()
	actions := []string{"sts:AssumeRole"}
	if len(q.Tags) > 0 { // session tags can affect the session's permissions
		actions = append(actions, "sts:TagSession")
	}
	if q.SourceIdentity != "" {
		actions = append(actions, "sts:SetSourceIdentity")
	}
	facts := func(key string) []string { return d.assumeConditionValues(q, key) }
	for _, action := range actions {
		v := trust.Decide(&policy.Request{Who: who.Principal(), Action: action, Values: facts})
		own = iam.DecideIdentity(&iam.Request{Who: who, Action: iam.Action(action), Name: q.RoleArn, Facts: facts})
		needsOwnAllow := role.Account != who.CanonicalID || v.Named == policy.Account || own.Limited
		if v.Effect != policy.Allow || own.Denied || (needsOwnAllow && !own.Allowed) {
			return denied
		}
	}
	return nil
}

// assumeConditionValues is like conditionValues, but adds the condition keys of an AssumeRole
// request.
func (d *Draft) assumeConditionValues(q *assumeRequest, key string) []string {
	switch key {
	case "sts:externalid":
		return oneOrNone(q.ExternalId)
	case "sts:rolesessionname":
		return oneOrNone(q.RoleSessionName)
	case "sts:sourceidentity":
		return oneOrNone(q.SourceIdentity)
	case "sts:transitivetagkeys":
		return q.TransitiveTagKeys
	}
	return d.conditionValues(key)
}

func oneOrNone(s string) []string {
	if s == "" {
		return nil
	}
	return []string{s}
}

// assume creates a session of a role, after the caller has been authorized. claims holds the claims
// of a web identity token by condition key, or is nil.
func (d *Draft) assume(role *metapb.IdentityRow, digits string, q *assumeRequest, claims map[string][]string) (*assumed, error) {
	if !sessionName.MatchString(q.RoleSessionName) {
		return nil, fail(ValidationError, `Value at 'roleSessionName' must have 2 to 64 characters of [\w+=,.@-].`)
	}
	life, err := roleSessionDuration(q.DurationSeconds, int(role.SessionMaxS))
	if err != nil {
		return nil, err
	}
	if claims == nil && d.ask.Key != "" {
		keys, err := d.Keys(d.ask.Key)
		if err != nil {
			return nil, err
		}
		life = withinLifeOf(keys, life)
	}
	s := &credcache.Session{Of: role.Id, Account: role.Account, Name: q.RoleSessionName, Said: claims, SingleSignOn: d.singleSignOn}
	q.describe(s)
	c, err := d.issueCredentials(s, digits, life, q.Policy, q.PolicyArns)
	user := assumedRole{role.Id + ":" + s.Name, "arn:aws:sts::" + digits + ":assumed-role/" + role.Name + "/" + s.Name}
	return &assumed{c, user, q.SourceIdentity}, err
}

// managedPolicyText returns the current text of a managed policy that is to restrict a session. The
// policy must be built in, or belong to the account with the ID digits.
func (d *Draft) managedPolicyText(arn, digits string) (string, error) {
	if text, ok := iam.Managed[arn]; ok {
		return text, nil
	}
	name, ok := strings.CutPrefix(arn, "arn:aws:iam::"+digits+":policy/")
	if !ok {
		return "", fail(ValidationError, "ARN %s is not a policy of the session's account.", arn)
	}
	row, err := d.inAccount(digits).Named(object.KindPolicy, name[strings.LastIndexByte(name, '/')+1:])
	if err == nil && (row == nil || !strings.EqualFold(iam.ARN(digits, "policy", row.Path, row.Name), arn)) {
		err = noPolicy(arn)
	}
	if err != nil {
		return "", err
	}
	return credcache.DefaultVersion(row).GetDocument(), nil
}

// checkSessionPolicy validates the inline policy of a session, and returns the text that applies.
func (d *Draft) checkSessionPolicy(text string, ofRole bool) (_ string, err error) {
	if len(text) > sessionPolicyMax {
		return "", fail(ValidationError, "A session's policy has at most %d characters; this one has %d.", sessionPolicyMax, len(text))
	}
	if !ofRole {
		if text, err = d.sessionPolicy(text); err != nil {
			return "", err
		}
	}
	if err := d.checkNewPolicy(text); err != nil {
		return "", err
	}
	return text, d.checkRestrictions(text)
}

// issueCredentials completes the session s and encrypts it into a session token. The inline policy
// limit and the managed policies arns restrict the session.
func (d *Draft) issueCredentials(s *credcache.Session, digits string, life time.Duration, limit string, arns []managedARN) (*Credentials, error) {
	if err := d.refuseSuspended(s.Account); err != nil {
		return nil, err
	}
	for _, p := range arns {
		text, err := d.managedPolicyText(p.Arn, digits)
		if err != nil {
			return nil, err
		}
		s.Policies = append(s.Policies, text)
	}
	if limit != "" {
		text, err := d.checkSessionPolicy(limit, s.Name != "")
		if err != nil {
			return nil, err
		}
		s.Policies = append(s.Policies, text)
	}
	begins := time.Now()
	ends := begins.Add(life)
	s.AccessKey, s.Secret = newID("ASIA"), iam.NewSecretKey()
	s.Issued, s.Expires = begins.Unix(), ends.Unix()
	s.Began = d.index
	token, err := s.Token(context.WithoutCancel(d.ctx), d.dir.ring)
	if errs.Is(err, errs.EntityTooLarge) {
		return nil, fail(PackedPolicyTooLarge, "The session's policies and tags are too long together.")
	}
	if err != nil {
		return nil, err
	}
	return &Credentials{s.AccessKey, s.Secret, token, Time(ends.UnixMilli())}, nil
}
