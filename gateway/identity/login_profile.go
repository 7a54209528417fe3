package identity

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"minikv/gateway/auth/iam"
	"minikv/gateway/auth/signinlimit"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// These are the limits of a password's length, in characters. They are the defaults of AWS.
const (
	passwordMin = 8
	passwordMax = 128
)

// LoginProfile describes a user's password in API responses.
type LoginProfile struct {
	UserName              string
	CreateDate            Time
	PasswordResetRequired bool
}

func loginProfileOf(user *metapb.IdentityRow) any {
	return struct{ LoginProfile *LoginProfile }{&LoginProfile{user.Name, Time(user.Login.CreatedMs), user.Login.ResetRequired}}
}

var loginProfileActions = []Verb{
	newAction("CreateLoginProfile", func(d *Draft, q *struct {
		UserName, Password    string
		PasswordResetRequired bool
	}) (any, error) {
		user, err := d.findOrSelf(q.UserName)
		if err != nil {
			return nil, err
		}
		if err := d.mayGivePassword(user); err != nil {
			return nil, err
		}
		if err := checkLocalUser(user); err != nil {
			return nil, err
		}
		if user.Login != nil {
			return nil, fail(EntityAlreadyExists, "Login Profile for user %s already exists.", user.Name)
		}
		user.Login = &metapb.LoginProfile{CreatedMs: now(), ResetRequired: q.PasswordResetRequired}
		if !slices.Contains(user.Attached, iam.SelfService) {
			user.Attached = append(user.Attached, iam.SelfService)
			user.Login.SelfService, user.Login.EarlierKeys = true, user.AccessKeys
		}
		return loginProfileOf(user), d.setPassword(user, q.Password)
	}),
	newAction("GetLoginProfile", func(d *Draft, q *struct{ UserName string }) (any, error) {
		user, err := d.findLoginProfile(q.UserName)
		if err != nil {
			return nil, err
		}
		return loginProfileOf(user), nil
	}),
	newAction("UpdateLoginProfile", func(d *Draft, q *struct {
		UserName              string
		Password              *string
		PasswordResetRequired *bool
	}) (any, error) {
		user, err := d.findLoginProfile(q.UserName)
		if err != nil {
			return nil, err
		}
		if err := d.mayGivePassword(user); err != nil {
			return nil, err
		}
		if q.PasswordResetRequired != nil {
			user.Login.ResetRequired = *q.PasswordResetRequired
			d.Put(user)
		}
		switch {
		case q.Password == nil:
			return nil, nil
		case d.signedIn() && d.ask.Session.Of == user.Id:
			return nil, fail(AccessDenied, "Changing your own password needs the old one: use ChangePassword.")
		}
		return nil, d.setPassword(user, *q.Password)
	}),
	newAction("DeleteLoginProfile", func(d *Draft, q *struct{ UserName string }) (any, error) {
		user, err := d.findLoginProfile(q.UserName)
		if err != nil {
			return nil, err
		}
		if user.Login.SelfService {
			user.Attached = without(user.Attached, iam.SelfService)
		}
		user.Login = nil
		d.Put(user)
		return nil, nil
	}),
	newAction("ChangePassword", func(d *Draft, q *struct{ OldPassword, NewPassword string }) (any, error) {
		user, err := d.self()
		if err != nil {
			return nil, err
		}
		if err := d.mayChangeIdentities(); err != nil {
			return nil, err
		}
		if err := checkLocalUser(user); err != nil {
			return nil, err
		}
		if err := checkHasPassword(user); err != nil {
			return nil, err
		}
		ok, err := d.checkPassword(user.Name, user, q.OldPassword)
		if err != nil {
			return nil, err
		}
		if !ok {
			return nil, fail(AccessDenied, "The old password is wrong.")
		}
		return nil, d.changePassword(user, q.OldPassword, q.NewPassword)
	}),
}

// mayGivePassword refuses a caller who is denied access keys of the user, because a password gives
// the same access.
func (d *Draft) mayGivePassword(user *metapb.IdentityRow) error {
	if err := d.checkNotDenied("iam:CreateAccessKey", user); err != nil {
		return err
	}
	return d.checkNotDenied(opAddKey.admin, user)
}

func checkLocalUser(user *metapb.IdentityRow) error {
	switch {
	case user.Kind != object.KindUser:
		return fail(invalidUserType, "The root of an account has no password: it signs in with an access key.")
	case user.Ldap != nil:
		return fail(invalidUserType, "The password of %s is kept in the LDAP directory.", user.Ldap.Dn)
	}
	return nil
}

func checkHasPassword(user *metapb.IdentityRow) error {
	if user.Login == nil {
		return fail(NoSuchEntity, "Login Profile for User %s cannot be found.", user.Name)
	}
	return nil
}

// findLoginProfile finds a user who has a password, and authorizes the action on that user.
func (d *Draft) findLoginProfile(name string) (*metapb.IdentityRow, error) {
	user, err := d.findOrSelf(name)
	if err != nil {
		return nil, err
	}
	return user, checkHasPassword(user)
}

// setPassword stores a new hash, which ends the sessions that began with the previous one.
func (d *Draft) setPassword(user *metapb.IdentityRow, password string) (err error) {
	switch n := utf8.RuneCountInString(password); {
	case !utf8.ValidString(password) || strings.ContainsFunc(password, unicode.IsControl):
		return fail(passwordPolicyViolation, "A password is UTF-8 text without line breaks or other control characters.")
	case n < passwordMin || n > passwordMax:
		return fail(passwordPolicyViolation, "A password has %d to %d characters.", passwordMin, passwordMax)
	}
	d.Put(user)
	user.Login.Hash, err = d.dir.hasher.Hash(d.ctx, password)
	return err
}

// changePassword sets the password that a user has chosen, after the old one has been checked.
func (d *Draft) changePassword(user *metapb.IdentityRow, old, chosen string) error {
	if old == chosen {
		return fail(passwordPolicyViolation, "The new password must differ from the old one.")
	}
	user.Login.ResetRequired = false
	return d.setPassword(user, chosen)
}

// checkPassword reports whether an enabled user has the password, and counts a failure against the
// name. user is nil if there is no user of that name.
func (d *Draft) checkPassword(name string, user *metapb.IdentityRow, password string) (bool, error) {
	return d.limitFailures(func() (bool, error) {
		ok, err := d.dir.hasher.Matches(d.ctx, user.GetLogin().GetHash(), password)
		return ok && !user.Disabled, err
	}, signinlimit.Name(d.change.Account+"/"+strings.ToLower(name)), signinlimit.Address(d.ask.Address))
}
