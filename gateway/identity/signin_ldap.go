package identity

import (
	"errors"
	"strings"

	"go.uber.org/zap"

	"minikv/gateway/auth/iam"
	"minikv/gateway/auth/signinlimit"
	"minikv/internal/client/ldap"
	"minikv/proto/metapb"
)

// WithLDAPIdentity is the name of MinIO's STS action that exchanges a directory user's password for
// temporary credentials. It needs no request signature.
const WithLDAPIdentity = "AssumeRoleWithLDAPIdentity"

// ldapInputMax limits the login and the password that are sent to the directory, in bytes.
const ldapInputMax = 1024

// LDAPSession is the response of the action WithLDAPIdentity.
type LDAPSession struct {
	Credentials *Credentials
	Arn         string // the ARN of the user
}

var ldapIdentityAction = newAction(WithLDAPIdentity, func(d *Draft, q *struct {
	LDAPUsername, LDAPPassword, Policy string
	DurationSeconds                    int
	PolicyArns                         []managedARN

	RoleArn         string `here:"no"`
	TokenRevokeType string `here:"no"`
}) (any, error) {
	life, err := d.ownSessionDuration(q.DurationSeconds, sessionDefault)
	if err != nil {
		return nil, err
	}
	user, err := d.signInWithLDAP(&SignIn{Name: strings.TrimSpace(q.LDAPUsername), Password: q.LDAPPassword})
	if err != nil {
		return nil, err
	}
	credentials, err := d.signInSession(user, life, q.Policy, q.PolicyArns)
	return &LDAPSession{credentials, iam.ARN(d.accountDigits(user), "user", user.Path, user.Name)}, err
})

// signInWithLDAP checks a password with the directory, and returns the user's row. It commits the
// user's current groups on its own, so that they also apply if the sign-in is then refused.
func (d *Draft) signInWithLDAP(q *SignIn) (user *metapb.IdentityRow, err error) {
	switch {
	case !d.dir.HasLDAP():
		return nil, errNoLDAP()
	case q.NewPassword != "":
		return nil, fail(ValidationError, "The password of a directory user is changed in the LDAP directory.")
	}
	var entry *ldap.User
	ok, err := d.limitFailures(func() (ok bool, err error) {
		entry, ok, err = d.checkLDAPPassword(q.Name, q.Password)
		return ok, err
	}, signinlimit.Name(LDAPPrefix+ldap.Fold(q.Name)), signinlimit.Address(d.ask.Address))
	if err != nil {
		return nil, err
	}
	if !ok {
		return nil, errWrongPassword()
	}
	hasPolicy := false
	err = d.dir.runAsServer(d.ctx, *d.ask, d.action, func(d *Draft) (err error) {
		var changed bool
		if user, changed, err = d.ldapUserRow(entry); err != nil {
			return err
		}
		if hasPolicy, err = d.hasAnyPolicy(user); err != nil {
			return err
		}
		// A new user without a policy is refused below, and gets no row.
		if !hasPolicy && user == d.unstored.row {
			d.unstored = unstoredRow{}
		} else if changed {
			d.Put(user)
		}
		return nil
	})
	switch {
	case err != nil:
		return nil, err
	case user.Disabled:
		return nil, errWrongPassword()
	case !hasPolicy:
		return nil, errNoPolicy(WrongPassword, user)
	}
	return user, nil
}

func (d *Draft) checkLDAPPassword(login, password string) (entry *ldap.User, ok bool, err error) {
	if login == "" || password == "" || max(len(login), len(password)) > ldapInputMax {
		return nil, false, nil
	}
	err = d.dir.askLDAP(d.ctx, func(conn *ldap.Conn) (err error) {
		if entry, err = conn.UserByLogin(login); err != nil {
			return err
		}
		// An unknown login gets the same error, which would otherwise reveal the logins that exist.
		if _, err = d.dir.checkLDAPGroups(d.ctx, conn, nil); err != nil || entry == nil {
			return err
		}
		d.auditSignIn(&metapb.IdentityRow{Account: d.dir.root().CanonicalID, Name: LDAPPrefix + entry.DN}, false)
		// Many logins can find one entry, so the entry has a limit of its own. Reaching it looks like
		// a wrong password, because the limit's error would reveal that the entry exists.
		ok, _ = d.limitFailures(func() (ok bool, _ error) {
			ok, err = conn.CheckPassword(entry.DN, password)
			return ok, err
		}, signinlimit.Name(distinctLDAPName(entry.DN)))
		return err
	})
	if err != nil && d.ctx.Err() == nil {
		d.dir.log.Warn("a sign-in with LDAP failed", zap.Error(err))
	}
	if err != nil {
		code := ldapUnavailable
		if cause, ok := errors.AsType[*Error](err); ok {
			code = cause.Code
		}
		return nil, false, fail(code, "The LDAP directory cannot be used at the moment. The server's log has the cause.")
	}
	return entry, ok, nil
}
