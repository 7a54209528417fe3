package server

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/fakeldap"
	"minikv/e2e/internal/inproc"
	"minikv/gateway"
	"minikv/gateway/auth/iam"
	"minikv/gateway/identity"
)

const (
	firstPassword = "correct horsé"
	wrongPassword = "401 InvalidCredentials"
)

func (b *browser) signInAs(user, password string, header ...string) *response {
	return b.send("POST", "session", jsonOf(claims{"user": user, "password": password}), header...)
}

func (b *browser) createKey(request string) inproc.Caller {
	b.t.Helper()
	key := decode[struct{ AccessKey identity.AccessKey }](b.send("POST", "api/iam/CreateAccessKey", request)).AccessKey
	return inproc.Caller{Key: key.AccessKeyId, Secret: key.SecretAccessKey}
}

// withPassword creates a user with an access key, gives it firstPassword, and signs in with that.
func (s *site) withPassword(name, policy string) (b *browser, earlierKey inproc.Caller) {
	earlierKey = s.CreateUser(inproc.Root, name, policy)
	require.Empty(s.t, s.IAM(inproc.Root, nil, "CreateLoginProfile", "UserName", name, "Password", firstPassword))
	b = newBrowser(s.t, s.page)
	b.signInAs(name, firstPassword).expect("200")
	return b, earlierKey
}

func TestPasswordSessionEndsWithThePassword(t *testing.T) {
	s := start(t)
	b, key := s.withPassword("ann", inproc.Allows("*", "*"))
	require.Equal(t, "ann", b.session().User.Name)
	b.send("PUT", "s3/photos", "").expect("200")
	b.send("POST", "api/iam/CreateUser", `{"UserName":"bob"}`).expect("200")
	require.NotEmpty(t, s.IAM(inproc.Caller{Key: "ann", Secret: firstPassword}, nil, "GetUser"), "a password signs no request")
	require.NotEmpty(t, s.IAM(inproc.Caller{Key: key.Key, Secret: firstPassword}, nil, "GetUser"))

	other := newBrowser(t, open(t, s.Store).page)
	other.signInAs(" ANN ", "correct horse\u0301").expect("200")
	change := func(old, chosen string) *response {
		return b.send("POST", "api/iam/ChangePassword", jsonOf(claims{"OldPassword": old, "NewPassword": chosen}))
	}
	change("wrong password", "second password").expect(inproc.Denied)
	b.send("POST", "api/iam/UpdateLoginProfile", `{"UserName":"ann","Password":"second password"}`).expect(inproc.Denied)
	for _, invalid := range []string{"short", firstPassword, "two\nlines here", strings.Repeat("x", 129)} {
		change(firstPassword, invalid).expect("400 PasswordPolicyViolation")
	}
	other.send("GET", "s3/", "").expect("200")
	change(firstPassword, "second password").expect("200")
	other.send("GET", "s3/", "").expect(notSignedIn)
	b.signInAs("ann", firstPassword).expect(wrongPassword)
	b.signInAs("ann", "second password").expect("200")

	require.Empty(t, s.IAM(inproc.Root, nil, "UpdateLoginProfile", "UserName", "ann", "Password", "temporary", "PasswordResetRequired", "true"))
	b.send("GET", "s3/", "").expect(notSignedIn)
	b.signInAs("ann", "temporary").expect("403 PasswordResetRequired")
	b.send("POST", "session", `{"user":"ann","password":"wrong password","new_password":"third password"}`).expect(wrongPassword)
	b.send("POST", "session", `{"user":"ann","password":"temporary","new_password":"third password"}`).expect("200")
	b.send("GET", "s3/", "").expect("200")

	root, err := s.Gateway.Callers.Find(t.Context(), inproc.RootKey)
	require.NoError(t, err)
	export, err := s.Gateway.Identities.ExportMinIO(t.Context(), identity.Ask{Who: root.Account})
	require.NoError(t, err)
	require.NotContains(t, jsonOf(export), "argon2")
	require.Contains(t, jsonOf(export), "Passwords are never exported")

	require.Empty(t, s.IAM(inproc.Root, nil, "DeleteLoginProfile", "UserName", "ann"))
	b.send("GET", "s3/", "").expect(notSignedIn)
	b.signInAs("ann", "third password").expect(wrongPassword)
	b.signInAs(key.Key, key.Secret).expect("200")
}

func TestSelfServiceGivesOtherCredentialsNothing(t *testing.T) {
	s := start(t)
	b, earlier := s.withPassword("ann", "")
	require.Empty(t, s.IAM(inproc.Root, nil, "UpdateUser", "UserName", "ann", "NewPath", "/team/"))
	own := b.createKey(`{}`)
	require.Empty(t, s.IAM(own, nil, "CreateAccessKey"))
	session, _, code := s.STS(own, "GetSessionToken")
	require.Empty(t, code)
	for name, who := range map[string]inproc.Caller{
		"a key that is older than the password": earlier,
		"a key that expires":                    b.createKey(`{"DurationSeconds":3600}`),
		"a key with a policy":                   b.createKey(jsonOf(claims{"PolicyDocument": inproc.Allows("*", "*")})),
		"the session of a key":                  session,
		"a user without a password":             s.CreateUser(inproc.Root, "joann", inproc.Allows("s3:*", "*")),
	} {
		require.Equal(t, "AccessDenied", s.IAM(who, nil, "CreateAccessKey"), name)
		require.Equal(t, "AccessDenied", s.IAM(who, nil, "ListAccessKeys"), name)
	}
	b.send("POST", "api/iam/CreateAccessKey", `{"UserName":"joann"}`).expect(inproc.Denied)

	for i, action := range []string{"iam:CreateAccessKey", "admin:CreateServiceAccount"} {
		denied, key := s.withPassword(fmt.Sprint("denied", i),
			`{"Statement":[{"Effect":"Allow","Action":"iam:*Profile","Resource":"*"},{"Effect":"Deny","Action":"`+action+`","Resource":"*"}]}`)
		denied.send("POST", "api/iam/CreateAccessKey", `{}`).expect(inproc.Denied)
		require.Equal(t, "AccessDenied", s.IAM(key, nil, "CreateLoginProfile", "UserName", "joann", "Password", firstPassword))
	}
	require.Empty(t, s.IAM(inproc.Root, nil, "DetachUserPolicy", "UserName", "ann", "PolicyArn", iam.SelfService))
	b.send("POST", "api/iam/CreateAccessKey", `{}`).expect(inproc.Denied)
}

func TestWrongPasswordsAreLimitedByNameAndAddress(t *testing.T) {
	s := start(t, func(o *gateway.Options) {
		o.TrustedProxies, o.Console.Plaintext = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}, true
	})
	b, _ := s.withPassword("ann", "")
	s.withPassword("bob", "")
	from := func(n int) []string { return []string{"X-Forwarded-For", fmt.Sprint("192.0.2.", n)} }
	for i := range 10 {
		b.signInAs([]string{"ann", "Ann", "111111111111/ann"}[i%3], "wrong", from(i)...).expect(wrongPassword)
	}
	b.signInAs("ann", firstPassword, from(50)...).expect("429 TooManyFailures")
	for range 10 {
		b.signInAs(inproc.RootKey, "wrong", from(99)...).expect(wrongPassword)
	}
	b.signInAs("bob", firstPassword, from(99)...).expect("429 TooManyFailures")
	b.signInAs("bob", firstPassword, from(50)...).expect("200")
	b.signInAs(inproc.RootKey, inproc.RootSecret, from(50)...).expect("200")
}

func TestPasswordOfAnotherAccount(t *testing.T) {
	s := start(t)
	key := decode[struct{ AccessKey identity.AccessKey }](s.signedIn(inproc.Root).send("POST", "api/iam/CreateAccount", `{"AccountName":"acme"}`)).AccessKey
	acme := inproc.Caller{Key: key.AccessKeyId, Secret: key.SecretAccessKey}
	require.Empty(t, s.IAM(acme, nil, "CreateUser", "UserName", "ann"))
	require.Empty(t, s.IAM(acme, nil, "CreateLoginProfile", "UserName", "ann", "Password", firstPassword))
	require.Equal(t, "InvalidUserType", s.IAM(acme, nil, "CreateLoginProfile", "Password", firstPassword))
	b := newBrowser(t, s.page)
	b.signInAs("ann", firstPassword).expect(wrongPassword)
	b.signInAs("acme/ann", firstPassword).expect("200")
	require.NotContains(t, b.session().User.ARN, "111111111111")

	require.Empty(t, s.IAM(acme, nil, "UpdateUserStatus", "UserName", "ann", "Status", "Inactive"))
	require.Nil(t, b.session().User)
	b.signInAs("acme/ann", firstPassword).expect(wrongPassword)
	require.Equal(t, "DeleteConflict", s.IAM(acme, nil, "DeleteUser", "UserName", "ann"))
	require.Empty(t, s.IAM(acme, nil, "DeleteLoginProfile", "UserName", "ann"))
	require.Empty(t, s.IAM(acme, nil, "DeleteUser", "UserName", "ann"), "the policy was detached with the password")
}

func TestLocalAndDirectorySignInStayApart(t *testing.T) {
	directory := fakeldap.Start(t, "ann")
	s := start(t, func(o *gateway.Options) { o.LDAP = directory.Config() })
	admin := s.signedIn(inproc.Root)
	admin.send("POST", "api/iam/AttachUserPolicy", `{"UserName":"ldap:ann","PolicyArn":"readwrite"}`).expect("200")
	admin.send("POST", "api/iam/CreateLoginProfile", `{"UserName":"ldap:ann","Password":"long enough"}`).expect("400 InvalidUserType")
	admin.send("POST", "api/iam/UpdateUser", `{"UserName":"ldap:ann","NewUserName":"other"}`).expect("400 InvalidInput")
	b, _ := s.withPassword("ann", "")
	b.send("GET", "s3/", "").expect(inproc.Denied)
	b.signInAs("ann", fakeldap.Password).expect(wrongPassword)
	require.Zero(t, directory.Binds.Load())

	b.send("POST", "session", jsonOf(claims{"user": "ann", "password": firstPassword, "ldap": true})).expect(wrongPassword)
	b.send("POST", "session", jsonOf(claims{"user": "ann", "password": fakeldap.Password, "ldap": true})).expect("200")
	require.Equal(t, "ann", b.session().User.Name)
	b.send("GET", "s3/", "").expect("200")
}
