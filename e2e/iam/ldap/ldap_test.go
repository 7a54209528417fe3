//go:build e2e

package ldap

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	awscredentials "github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

const (
	devGroup    = "cn=Dev," + harness.LDAPGroups
	guestsGroup = "cn=Guests," + harness.LDAPGroups
	denyWrites  = `{"Effect":"Deny","Action":["s3:PutObject"],"Resource":["arn:aws:s3:::*"]}`
)

// ldapStore is a minikv or MinIO server that uses a directory, and has the bucket "shared".
type ldapStore struct {
	*harness.Node
	t *testing.T
}

func newLDAPStore(t *testing.T, n *harness.Node) ldapStore {
	_, err := n.AWS().CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: new("shared")})
	require.NoError(t, err)
	return ldapStore{n, t}
}

func startWithLDAP(t *testing.T, args ...string) (ldapStore, *harness.Slapd) {
	t.Parallel()
	directory := harness.StartSlapd(t)
	s := newLDAPStore(t, harness.Start(t, harness.Options{Env: directory.Env(), Args: args}))
	s.must("policy", "attach", "readwrite", "--group", "ldap:CN=dev, OU=groups, DC=example, DC=org")
	return s, directory
}

func (s ldapStore) must(args ...string) string {
	s.t.Helper()
	r := s.CLI(s.t, args...)
	require.Zero(s.t, r.Code, "%v: %s", args, r.Err)
	return r.Out
}

func (s ldapStore) refuses(message string, args ...string) {
	s.t.Helper()
	r := s.CLI(s.t, args...)
	require.NotZero(s.t, r.Code, args)
	require.Contains(s.t, r.Err, message)
}

func writePolicy(t *testing.T, statements string) string {
	file := filepath.Join(t.TempDir(), "policy.json")
	require.NoError(t, os.WriteFile(file, []byte(`{"Version":"2012-10-17","Statement":[`+statements+`]}`), 0o600))
	return file
}

// assume signs in with minio-go.
func (s ldapStore) assume(login, password string, options ...credentials.LDAPIdentityOpt) (credentials.Value, error) {
	provider, err := credentials.NewLDAPIdentity(s.S3, login, password, options...)
	require.NoError(s.t, err)
	return provider.GetWithContext(nil)
}

func (s ldapStore) signIn(login string, options ...credentials.LDAPIdentityOpt) credentials.Value {
	s.t.Helper()
	session, err := s.assume(login, strings.ToLower(strings.TrimSpace(login))+"-password", options...)
	require.NoError(s.t, err)
	return session
}

func (s ldapStore) as(who credentials.Value, args ...string) harness.Ran {
	return harness.Command(s.t, map[string]string{
		"MINIKV_ENDPOINT": s.REST, "MINIKV_ACCESS_KEY": who.AccessKeyID, "MINIKV_SECRET_KEY": who.SecretAccessKey, "MINIKV_SESSION_TOKEN": who.SessionToken,
	}, args...)
}

func (s ldapStore) ownKey(who credentials.Value) credentials.Value {
	s.t.Helper()
	r := s.as(who, "key", "add", "--json")
	var made struct{ AccessKey credentials.Value }
	require.NoError(s.t, json.Unmarshal([]byte(r.Out), &made), r.Err)
	require.NotEmpty(s.t, made.AccessKey.SecretAccessKey)
	return made.AccessKey
}

// access returns what the credentials can do with a key: "rw", "r", "w" or "".
func (s ldapStore) access(who credentials.Value, key string) (can string) {
	require.NoError(s.t, harness.PutKey(s.t.Context(), s.AWS(), "shared", key, nil))
	client := s.AWS(func(o *s3.Options) {
		o.Credentials = awscredentials.NewStaticCredentialsProvider(who.AccessKeyID, who.SecretAccessKey, who.SessionToken)
	})
	if _, err := client.HeadObject(s.t.Context(), &s3.HeadObjectInput{Bucket: new("shared"), Key: &key}); err == nil {
		can = "r"
	}
	if harness.PutKey(s.t.Context(), client, "shared", key, nil) == nil {
		can += "w"
	}
	return can
}

func (s ldapStore) awaitAccess(who credentials.Value, want string) {
	s.t.Helper()
	harness.Eventually(s.t, time.Minute, "the access becomes "+want, func() error {
		if got := s.access(who, "k"); got != want {
			return fmt.Errorf("it is %q", got)
		}
		return nil
	})
}

// awaitProblem waits until the status reports an LDAP problem with a text, or none if it is empty.
func (s ldapStore) awaitProblem(text string) {
	s.t.Helper()
	harness.StatusShows(s.t, s.Node, "LDAP: "+text, func(st ops.StatusAnswer) bool {
		return (text != "") == slices.ContainsFunc(st.Problems, func(p ops.Problem) bool {
			return p.Code == ops.ProblemLDAPFailing.Code && strings.Contains(p.Message, text)
		})
	})
}

func (s ldapStore) restartWith(name, value string) {
	require.NoError(s.t, s.Stop())
	s.SetEnv(name, value)
	s.Restart()
}

func TestLDAPEncryptionAndMistakes(t *testing.T) {
	t.Parallel()
	directory := harness.StartSlapd(t)
	for _, c := range []struct {
		name, problem string
		args          []string
	}{
		{"TLS", "", []string{"--ldap.tls=on", "--ldap.address", directory.TLSAddress, "--ldap.ca", directory.CertFile}},
		{"StartTLS", "", []string{"--ldap.tls=StartTLS", "--ldap.ca", directory.CertFile}},
		{"any certificate", "", []string{"--ldap.tls=starttls", "--ldap.tls-skip-verify"}},
		{"alias of the login attribute", "", []string{"--ldap.user-filter=(userid=%s)"}},
		{"OID of the login attribute", "", []string{"--ldap.user-filter=(0.9.2342.19200300.100.1.1=%s)"}},
		{"matching rule", "", []string{"--ldap.user-filter=(uid:caseExactMatch:=%s)"}},
		{"unknown CA with TLS", "unknown authority", []string{"--ldap.tls=on", "--ldap.address", directory.TLSAddress}},
		{"unknown CA with StartTLS", "unknown authority", []string{"--ldap.tls=starttls"}},
		{"TLS at the plaintext port", "check ldap.tls", []string{"--ldap.tls=on"}},
		{"wrong account", "ldap.bind-dn", []string{"--ldap.bind-dn=cn=nobody,dc=example,dc=org"}},
		{"filter without the login", "ldap.user-filter", []string{"--ldap.user-filter=(uid=ann)"}},
		{"missing group base", "ou=none", []string{"--ldap.group-base=ou=none,dc=example,dc=org"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newLDAPStore(t, harness.Start(t, harness.Options{Env: directory.Env(), Args: c.args}))
			if c.problem == "" {
				s.must("policy", "attach", "readonly", "--user", "ldap:ann")
				require.Equal(t, "r", s.access(s.signIn("ann"), "k"))
				return
			}
			s.awaitProblem(c.problem)
			_, err := s.assume("ann", "ann-password")
			require.ErrorContains(t, err, "cannot be used at the moment")
			if c.name != "TLS at the plaintext port" { // the server closes the connection, as in an outage
				refusal, _ := errors.AsType[credentials.ErrorResponse](err)
				require.Equal(t, "LDAPMisconfigured", refusal.STSError.Code)
				require.Equal(t, 5, s.CLI(t, "policy", "attach", "readonly", "--user", "ldap:ann").Code)
			}
		})
	}
}

func TestLDAPSignIn(t *testing.T) {
	audit := filepath.Join(t.TempDir(), "audit")
	s, directory := startWithLDAP(t, "--audit.file", audit, "--log-level", "debug")
	_, err := s.assume("ann", "ann-password")
	require.ErrorContains(t, err, "No policy is attached")
	require.NotContains(t, s.must("user", "list"), "ann")
	s.refuses("has not signed in", "user", "show", "ldap:ann")

	_, wrong := s.assume("bob", "wrong-password")
	require.ErrorContains(t, wrong, "password is wrong")
	for login, password := range map[string]string{"bob": "", "*": "bob-password", "b*": "bob-password", "bob)(uid=*": "bob-password", "nobody": "x"} {
		_, err := s.assume(login, password)
		require.EqualError(t, err, wrong.Error(), login)
	}

	// Directory users who are named like root or a local user get only their own policies.
	s.must("user", "add", "local", "--policy", "readwrite")
	for _, login := range []string{harness.RootUser, "local", "müller, jo (ext)"} {
		directory.AddUser(login)
		s.must("policy", "attach", "readonly", "--user", "ldap:"+strings.ToUpper(harness.UserDN(login)))
		require.Equal(t, "r", s.access(s.signIn(login), "k"), login)
	}

	s.must("policy", "add", "home", writePolicy(t, `{"Effect":"Allow","Action":"s3:*","Resource":"arn:aws:s3:::shared/${aws:username}/*"}`))
	s.must("policy", "attach", "home", "--user", "ldap:ann")
	ann := s.signIn("ann")
	require.Equal(t, "rw", s.access(ann, "ann/k"))
	s.must("user", "add", "ann")
	require.Empty(t, s.access(ann, "ann/k"), "the folder of the local user")

	bob := s.signIn("bob")
	key := s.ownKey(bob)
	require.Equal(t, "rw", s.access(key, "k"))
	require.Contains(t, s.must("group", "show", "ldap:"+devGroup), "ldap~bob-")
	require.Equal(t, 6, s.as(bob, "key", "add", "local").Code)
	restricted := s.signIn("bob", credentials.LDAPIdentityPolicyOpt(`{"Statement":{"Effect":"Allow","Action":"*","Resource":"*"}}`))
	require.Equal(t, 6, s.as(restricted, "key", "add").Code)
	require.Equal(t, 6, s.as(restricted, "key", "list").Code)
	require.Contains(t, s.as(key, "role", "assume", "any").Err, "cannot assume roles")
	s.refuses("come from the LDAP directory", "group", "join", "ldap:"+devGroup, "local")
	s.refuses("come from the LDAP directory", "group", "leave", "ldap:"+devGroup, "ldap:bob")
	s.refuses("invalid", "user", "add", "ldap~bob")
	_, err = s.assume("bob", "bob-password", credentials.LDAPIdentityExpiryOpt(37*time.Hour))
	require.ErrorContains(t, err, "129600")

	// An entry that takes another's login makes that login ambiguous.
	directory.Set(harness.UserDN("dora"), "uid", "dora", "bob")
	_, err = s.assume("bob", "bob-password")
	require.EqualError(t, err, wrong.Error())
	directory.Set(harness.UserDN("dora"), "uid", "dora")

	response, err := http.Post(s.S3+"/?Action=AssumeRoleWithLDAPIdentity&LDAPUsername=bob&LDAPPassword=bob-password", "", nil)
	require.NoError(t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	require.Contains(t, string(body), "<SessionToken>")
	for range 10 {
		_, err = s.assume("carl", "wrong-password")
	}
	require.ErrorContains(t, err, "Too many sign-ins")

	require.NoError(t, s.Stop())
	records, err := os.ReadFile(audit)
	require.NoError(t, err)
	require.Contains(t, string(records), harness.UserDN("bob"))
	for _, secret := range []string{"bob-password", "wrong-password", harness.LDAPBindPassword} {
		require.NotContains(t, s.Log()+string(records), secret)
	}
	s.Restart()
	require.Equal(t, "rw", s.access(bob, "k"))
}

func TestLDAPDeniesApply(t *testing.T) {
	s, directory := startWithLDAP(t, "--ldap.sync-interval=1h")
	bob, carl := s.signIn(" BOB "), s.ownKey(s.signIn("carl"))
	require.Equal(t, "rw", s.access(carl, "k"))
	denyIf := func(folder, condition string) string {
		return `{"Effect":"Deny","Action":"s3:*","Resource":"arn:aws:s3:::shared/` + folder + `/*","Condition":{` + condition + `}}`
	}
	s.must("policy", "add", "conditions", writePolicy(t, strings.Join([]string{
		denyIf("by-login", `"StringEquals":{"ldap:username":"Bob"}`),
		denyIf("by-dn", `"StringEquals":{"ldap:user":"UID=bob, ou=people, dc=example, dc=org"}`),
		denyIf("by-group", `"ForAllValues:StringNotLike":{"ldap:groups":"cn=guests,*"}`),
		`{"Effect":"Deny","Action":"s3:*","Resource":"arn:aws:s3:::shared/${ldap:username}/*"}`,
	}, ",")))
	s.must("policy", "attach", "conditions", "--group", "ldap:"+devGroup)
	for _, key := range []string{"by-login/k", "by-dn/k", "by-group/k", "bob/k"} {
		require.Empty(t, s.access(bob, key), key)
		require.Equal(t, "rw", s.access(carl, key), key)
		require.Equal(t, 6, s.CLI(t, "user", "can", "ldap:bob", "s3:GetObject", "shared/"+key).Code)
	}

	s.must("policy", "add", "no-writes", writePolicy(t, denyWrites))
	s.must("policy", "attach", "no-writes", "--group", "ldap:"+guestsGroup)
	require.Equal(t, "r", s.access(carl, "k"), "the first policy of a group applies at once")

	// A sign-in updates the groups, also if it is refused for lack of a policy.
	directory.Set(devGroup, "member", harness.UserDN("carl"))
	_, err := s.assume("bob", "bob-password")
	require.ErrorContains(t, err, "No policy is attached")
	require.Empty(t, s.access(bob, "k"))
}

func TestLDAPUsersLeaveAndReturn(t *testing.T) {
	s, directory := startWithLDAP(t)
	s.must("policy", "attach", "readwrite", "--user", "ldap:ann")
	session := s.signIn("bob")
	ann, bob, carl := s.ownKey(s.signIn("ann")), s.ownKey(session), s.ownKey(s.signIn("carl"))

	s.must("user", "disable", "ldap:carl")
	directory.Set(harness.UserDN("carl"), "description", "locked")
	directory.Set(harness.UserDN("bob"), "description", "locked")
	s.awaitAccess(bob, "")
	require.Empty(t, s.access(session, "k"))
	require.Contains(t, s.must("user", "show", "ldap:bob"), "not-in-directory")
	enabled := s.CLI(t, "user", "enable", "ldap:bob")
	require.Zero(t, enabled.Code)
	require.Contains(t, enabled.Err, "stays locked out")
	require.Empty(t, s.CLI(t, "user", "enable", "ldap:ann").Err)
	directory.Set(harness.UserDN("carl"), "description")
	directory.Set(harness.UserDN("bob"), "description")
	s.awaitAccess(bob, "rw")
	require.Empty(t, s.access(session, "k"), "a session does not return")
	require.Empty(t, s.access(carl, "k"), "an administrator has disabled this user")
	_, err := s.assume("carl", "carl-password")
	require.ErrorContains(t, err, "disabled")

	// A new entry with the same DN inherits nothing.
	directory.Delete(harness.UserDN("ann"))
	directory.AddUser("ann")
	_, err = s.assume("ann", "ann-password")
	require.ErrorContains(t, err, "No policy is attached")
	s.awaitAccess(ann, "")
	s.must("policy", "attach", "readonly", "--user", "ldap:ann")
	require.Equal(t, "r", s.access(s.signIn("ann"), "k"))
	require.Empty(t, s.access(ann, "k"))
	require.Equal(t, 2, strings.Count(s.must("user", "list"), "ldap~ann-"))
}

// TestLDAPRestrictionsFollowThePerson changes entries between two rounds of the worker.
func TestLDAPRestrictionsFollowThePerson(t *testing.T) {
	t.Parallel()
	arnOf := func(s ldapStore, login string) string {
		var shown struct{ User struct{ Arn string } }
		require.NoError(s.t, json.Unmarshal([]byte(s.must("user", "show", "ldap:"+login, "--json")), &shown))
		return shown.User.Arn
	}
	deny := func(s ldapStore, arn string) error {
		_, err := s.AWS().PutBucketPolicy(s.t.Context(), &s3.PutBucketPolicyInput{Bucket: new("shared"), Policy: new(
			`{"Statement":{"Effect":"Deny","Principal":{"AWS":"` + arn + `"},"Action":"s3:PutObject","Resource":"arn:aws:s3:::shared/*"}}`)})
		return err
	}
	for name, test := range map[string]func(s ldapStore, directory *harness.Slapd, arn string){
		"a new entry has a new ARN, and commands reach it": func(s ldapStore, directory *harness.Slapd, arn string) {
			directory.Delete(harness.UserDN("bob"))
			directory.AddUser("bob")
			s.must("user", "disable", "ldap:bob")
			_, err := s.assume("bob", "bob-password")
			require.ErrorContains(s.t, err, "disabled")
			require.NotEqual(s.t, arn, arnOf(s, "bob"))
		},
		"a disabled user stays disabled under another DN": func(s ldapStore, directory *harness.Slapd, _ string) {
			s.must("user", "disable", "ldap:bob")
			directory.Rename(harness.UserDN("bob"), "uid=robert")
			directory.Set(devGroup, "member", harness.UserDN("robert"))
			_, err := s.assume("robert", "bob-password")
			require.ErrorContains(s.t, err, "disabled")
			s.must("user", "enable", "ldap:robert")
			_, err = s.assume("robert", "bob-password")
			require.NoError(s.t, err)
		},
		"a disabled user stays disabled under an earlier DN": func(s ldapStore, directory *harness.Slapd, _ string) {
			key, carl := s.ownKey(s.signIn("bob")), s.signIn("carl")
			directory.Rename(harness.UserDN("bob"), "uid=robert")
			s.must("user", "disable", "ldap:robert")
			directory.Rename(harness.UserDN("robert"), "uid=bob")
			_, err := s.assume("bob", "bob-password")
			require.ErrorContains(s.t, err, "disabled")
			require.Empty(s.t, s.access(key, "k"))
			require.Equal(s.t, "rw", s.access(carl, "k"))
			s.must("user", "enable", "ldap:bob")
			require.NotContains(s.t, s.must("user", "list"), "disabled")
		},
		"the Deny of a bucket survives user remove": func(s ldapStore, _ *harness.Slapd, arn string) {
			require.NoError(s.t, deny(s, arn))
			old := s.signIn("bob")
			s.must("user", "remove", "ldap:bob")
			require.Equal(s.t, "r", s.access(s.signIn("bob"), "k"))
			require.Empty(s.t, s.access(old, "k"))
		},
		"a principal that cannot exist is refused": func(s ldapStore, _ *harness.Slapd, arn string) {
			for _, name := range []string{"/ldap:bob", "/ldap~bob"} {
				require.ErrorContains(s.t, deny(s, path.Dir(arn)+name), "ldap:username")
			}
		},
		"an organizational unit is not a group": func(s ldapStore, _ *harness.Slapd, _ string) {
			s.refuses("cannot be found", "policy", "attach", "readonly", "--group", "ldap:"+harness.LDAPGroups)
		},
	} {
		t.Run(name, func(t *testing.T) {
			s, directory := startWithLDAP(t, "--ldap.sync-interval=1h")
			s.signIn("bob")
			test(s, directory, arnOf(s, "bob"))
		})
	}
}

func TestLDAPNamesSelectChangesToRestore(t *testing.T) {
	s, directory := startWithLDAP(t)
	bob, carl := s.signIn("bob"), s.signIn("carl")
	for key, who := range map[string]credentials.Value{"by-bob": bob, "by-carl": carl} {
		require.Equal(t, "rw", s.access(who, key))
		require.Zero(t, s.as(who, "rm", "shared/"+key, "--endpoint", s.S3).Code)
	}
	require.Contains(t, s.must("undo", "restore", "shared", "--to", "1h", "--partial", "--user", "ldap:"+harness.UserDN("carl")), "by-carl")
	directory.Delete(harness.UserDN("bob"))
	s.awaitAccess(bob, "")
	s.must("undelete", "shared", "--user", "ldap:bob", "--yes")
	listed := s.must("find", "shared")
	require.Contains(t, listed, "by-bob")
	require.NotContains(t, listed, "by-carl")
	s.refuses("cannot be found", "undelete", "shared", "--user", "ldap:nobody")
	// This is NAME:ACCOUNT, for a local user who is called ldap.
	s.refuses("no change", "undelete", "shared", "--user", "ldap:123456789012")
}

func TestLDAPOutageChangesNothing(t *testing.T) {
	s, directory := startWithLDAP(t)
	s.must("policy", "add", "no-writes", writePolicy(t, denyWrites))
	s.must("policy", "attach", "no-writes", "--group", "ldap:"+guestsGroup)
	bob, carl := s.signIn("bob"), s.ownKey(s.signIn("carl"))
	unchanged := func(problem string) {
		t.Helper()
		s.awaitProblem(problem)
		require.Equal(t, "rw", s.access(bob, "k"))
		require.Equal(t, "r", s.access(carl, "k"))
	}
	directory.Stop()
	unchanged("LDAP")
	s.must("user", "disable", "ldap:carl")
	s.must("user", "enable", "ldap:carl")
	directory.Start()
	unchanged("")

	settings := directory.Env()
	for _, mistake := range [][3]string{
		{"MINIKV_LDAP_GROUP_BASE", "ou=none,dc=example,dc=org", "ou=none"},
		{"MINIKV_LDAP_USER_FILTER", "(cn=%s)", "none of the 2 known users"},
	} {
		s.restartWith(mistake[0], mistake[1])
		unchanged(mistake[2])
		s.SetEnv(mistake[0], settings[mistake[0]])
	}
	s.SetEnv("MINIKV_LDAP_USER_BASE", "")
	s.restartWith("MINIKV_LDAP_ADDRESS", "")
	unchanged("2 directory users keep their access")
	s.SetEnv("MINIKV_LDAP_USER_BASE", harness.LDAPPeople)
	s.restartWith("MINIKV_LDAP_ADDRESS", directory.Address)
	unchanged("")

	directory.Delete(guestsGroup)
	s.awaitAccess(carl, "rw")
}
