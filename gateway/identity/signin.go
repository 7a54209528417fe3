package identity

import (
	"context"
	"strings"
	"time"

	"minikv/gateway/auth/credcache"
	"minikv/gateway/auth/iam"
	"minikv/gateway/auth/signinlimit"
	"minikv/gateway/ratelimit"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// SignIn is a request for a session of the web console, by name and password.
type SignIn struct {
	// Name is a user of root's account, ACCOUNT/USER for another account, or an LDAP login.
	Name, Password string
	LDAP           bool   // check the password with the LDAP directory, and only there
	NewPassword    string // replaces a password that must be reset
	Duration       time.Duration
}

// SignIn checks a password, and returns temporary credentials with the user's permissions. It uses
// only the Address and Heard fields of ask. An unknown name, a wrong password and a disabled user
// all give the same error, with the code WrongPassword.
func (x *Directory) SignIn(ctx context.Context, ask Ask, q SignIn) (credentials *Credentials, err error) {
	q.Name = strings.TrimSpace(q.Name)
	err = x.runAsServer(ctx, ask, "sts:SignIn", func(d *Draft) error {
		check := d.signInLocally
		if q.LDAP {
			check, q.Duration = d.signInWithLDAP, min(q.Duration, ownSessionMax*time.Second)
		}
		user, err := check(&q)
		if err != nil {
			return err
		}
		d.singleSignOn = true
		credentials, err = d.signInSession(user, q.Duration, "", nil)
		return err
	})
	return credentials, err
}

// runAsServer runs f as an action on root's account that needs no authorization.
func (x *Directory) runAsServer(ctx context.Context, ask Ask, action string, f func(d *Draft) error) error {
	if x.root == nil {
		return fail(NotImplemented, "Signing in with a password is not available here.")
	}
	verb := Verb{do: func(d *Draft, _ func(any) error) (any, error) { return nil, f(d) }}
	_, err := x.run(object.WithCaller(ctx, nil), verb, action, Ask{Who: x.root(), Address: ask.Address, Heard: ask.Heard})
	return err
}

// WrongPasswordMessage is the message of every sign-in whose credentials are not valid.
const WrongPasswordMessage = "The name or the password is wrong, or the user or access key is disabled."

func errWrongPassword() error { return fail(WrongPassword, WrongPasswordMessage) }

func (d *Draft) signInLocally(q *SignIn) (*metapb.IdentityRow, error) {
	name := q.Name
	if account, user, ok := strings.Cut(name, "/"); ok {
		row, err := d.accountsDraft().Named(object.KindAccount, account)
		if err != nil {
			return nil, err
		}
		if row != nil {
			name, d.change.Account = user, row.Id
		} else if len(account) == 12 {
			name, d.change.Account = user, d.dir.settings.ByDigits(account).CanonicalID
		}
	}
	user, err := d.Named(object.KindUser, name)
	if err != nil {
		return nil, err
	}
	if user != nil {
		d.auditSignIn(user, false)
	}
	switch ok, err := d.checkPassword(name, user, q.Password); {
	case err != nil:
		return nil, err
	case !ok:
		return nil, errWrongPassword()
	case !user.Login.ResetRequired && q.NewPassword != "":
		return nil, fail(ValidationError, "The password need not be reset. Sign in, and change it afterward.")
	case !user.Login.ResetRequired:
		return user, nil
	case q.NewPassword == "":
		return nil, fail(passwordResetRequired, "Choose a new password to sign in.")
	}
	return user, d.changePassword(user, q.Password, q.NewPassword)
}

// limitFailures runs check, unless too many checks have failed for one of the keys.
func (d *Draft) limitFailures(check func() (bool, error), keys ...signinlimit.Key) (bool, error) {
	attempt, wait, err := d.dir.failures.Begin(d.ctx, keys...)
	if err != nil {
		return false, err
	}
	if wait > 0 {
		return false, fail(tooManyFailures, "Too many sign-ins have failed for this name or from this address. Try again in %s seconds.", ratelimit.RetryAfter(wait))
	}
	defer attempt.End()
	ok, err := check()
	// An attempt that the client abandoned stays counted, because its timing may reveal the result.
	couldNotCheck := err != nil && d.ctx.Err() == nil
	if ok || couldNotCheck {
		attempt.Excuse()
	}
	return ok, err
}

// accountDigits returns the 12-digit ID of an identity's account, or "" if the account is gone.
func (d *Draft) accountDigits(row *metapb.IdentityRow) string {
	if account := d.dir.settings.ByID(row.Account); account != nil {
		return account.AccountID
	}
	return ""
}

// auditSignIn names the user in the audit record. The name that was typed is never logged, because
// people type their password there by mistake.
func (d *Draft) auditSignIn(user *metapb.IdentityRow, allowed bool) {
	if d.ask.Heard != nil {
		d.ask.Heard(iam.Action(d.action), iam.ARN(d.accountDigits(user), "user", user.Path, user.Name), iam.Decision{Allowed: allowed})
	}
}

// signInSession issues temporary credentials for a user whose password has been checked.
func (d *Draft) signInSession(user *metapb.IdentityRow, life time.Duration, limit string, arns []managedARN) (*Credentials, error) {
	s := &credcache.Session{Of: user.Id, Account: user.Account, SignIn: credcache.SignInProof(user), SingleSignOn: d.singleSignOn}
	credentials, err := d.issueCredentials(s, d.accountDigits(user), life, limit, arns)
	d.auditSignIn(user, err == nil)
	return credentials, err
}

// signedIn reports whether the caller's session began with a password.
func (d *Draft) signedIn() bool { return d.ask.Session != nil && d.ask.Session.SignIn != nil }
