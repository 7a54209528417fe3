//go:build e2e

package ldap

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
	"minikv/internal/testenv"
)

func minioLDAPVariables(directory *harness.Slapd) (env []string) {
	for _, v := range []string{
		"SERVER_ADDR=" + directory.Address, "SERVER_INSECURE=on",
		"LOOKUP_BIND_DN=" + harness.LDAPBindDN, "LOOKUP_BIND_PASSWORD=" + harness.LDAPBindPassword,
		"USER_DN_SEARCH_BASE_DN=" + harness.LDAPPeople, "USER_DN_SEARCH_FILTER=(uid=%s)",
		"GROUP_SEARCH_BASE_DN=" + harness.LDAPGroups, "GROUP_SEARCH_FILTER=(&(objectclass=groupOfNames)(member=%d))",
	} {
		env = append(env, "MINIO_IDENTITY_LDAP_"+v)
	}
	return env
}

// mc runs MinIO's client. The alias root has root's credentials, and ann the access key ann-key.
func (s ldapStore) mc(line string) (string, error) {
	cmd := exec.CommandContext(s.t.Context(), testenv.Need(s.t, "mc"), strings.Fields("--json "+line)...)
	alias := func(name, key, secret string) string {
		return "MC_HOST_" + name + "=" + strings.Replace(s.S3, "//", "//"+key+":"+secret+"@", 1)
	}
	cmd.Env = []string{"HOME=" + s.t.TempDir(), alias("root", harness.RootUser, harness.RootPassword), alias("ann", "ann-key", "long-secret")}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// accessOfAll returns the access of every user's session and of every access key, to several keys.
func (s ldapStore) accessOfAll() map[string]string {
	all := map[string]string{}
	for _, name := range strings.Fields("ann bob carl dora ann-key own-key bob-key carl-key narrow-key disabled-key removed-key") {
		who, err := credentials.Value{AccessKeyID: name, SecretAccessKey: "long-secret"}, error(nil)
		if !strings.HasSuffix(name, "-key") {
			who, err = s.assume(name, name+"-password")
		}
		for _, key := range []string{"k", "ann/k", "aws/ann"} {
			if err == nil {
				all[name] += s.access(who, key) + ","
			}
		}
	}
	return all
}

// TestLDAPLikeMinIO gives MinIO and minikv the same variables and the same mc commands, and then
// imports the users of each into another store. All four must give the same access.
func TestLDAPLikeMinIO(t *testing.T) {
	t.Parallel()
	directory := harness.StartSlapd(t)
	real := newLDAPStore(t, harness.StartMinIO(t, minioLDAPVariables(directory)...))
	own := newLDAPStore(t, harness.Start(t, harness.Options{Wrap: func(cmd *exec.Cmd) {
		flag := func(name string) string { return cmd.Args[slices.Index(cmd.Args, name)+1] }
		cmd.Env = append(append(cmd.Env, "MINIKV_REST="+flag("--rest")), minioLDAPVariables(directory)...)
		cmd.Args = []string{"minio", "server", flag("--data"), "--address", flag("--s3")}
	}}))
	home := writePolicy(t, `{"Effect":"Allow","Action":["s3:*"],"Resource":["arn:aws:s3:::shared/${ldap:username}/*","arn:aws:s3:::shared/aws/${aws:username}"]}`)
	narrow := writePolicy(t, `{"Effect":"Allow","Action":["s3:GetObject"],"Resource":["arn:aws:s3:::shared/k"]}`)
	const create = "idp ldap accesskey create --secret-key long-secret --access-key "
	for _, step := range []struct{ line, shows string }{
		{"admin policy create root home " + home, "success"},
		{"admin policy create root no-writes " + writePolicy(t, denyWrites), "success"},
		{"idp ldap policy attach root home readwrite --user " + strings.ToLower(harness.UserDN("ann")), `["home","readwrite"]`},
		{"idp ldap policy detach root readwrite --user ann", `"policiesDetached":["readwrite"]`},
		{"idp ldap policy attach root home --user ann", "XMinioAdminPolicyChangeAlreadyApplied"},
		{"idp ldap policy attach root home --user " + harness.UserDN("nobody"), "XMinioAdminNoSuchUser"},
		{"idp ldap policy attach root home --group cn=none," + harness.LDAPGroups, "XMinioAdminNoSuchGroup"},
		{"admin policy attach root readonly --group " + devGroup, "success"},
		{"admin policy detach root readonly --group " + devGroup, "success"},
		{"idp ldap policy attach root readwrite --group " + devGroup, "success"},
		{"idp ldap policy attach root no-writes --group " + strings.ToUpper(guestsGroup), "success"},
		{"admin policy create root consoleAdmin " + narrow, "success"}, // hides the built-in policy
		{"idp ldap policy attach root consoleAdmin --user ann", "success"},
		{"idp ldap policy entities root --policy home", `{"policy":"home","users":["` + harness.UserDN("ann") + `"]`},
		{"idp ldap policy entities root --user bob", `"memberOfMappings":[{"group":"` + devGroup + `","policies":["readwrite"]}]`},
		{create + "dora-key root dora", "XMinioAdminNoSuchUser"},
		{create + "ann-key root ann", "success"},
		{create + "own-key ann", "success"},
		{create + "stolen-key ann bob", "AccessDenied"},
		{create + "bob-key root bob", "success"},
		{create + "carl-key root carl", "success"},
		{create + "narrow-key root bob --policy " + narrow, "success"},
		{create + "disabled-key root bob", "success"},
		{create + "removed-key ann", "success"},
		{"idp ldap accesskey disable root disabled-key", "success"},
		{"idp ldap accesskey rm ann removed-key", "success"},
		{"idp ldap accesskey ls root", `"user":"` + harness.UserDN("carl") + `"`},
		{"idp ldap accesskey ls ann", "own-key"},
	} {
		want, wantErr := real.mc(step.line)
		require.Contains(t, want, step.shows, "MinIO: %s", step.line)
		got, err := own.mc(step.line)
		require.Contains(t, got, step.shows, step.line)
		require.Equal(t, wantErr == nil, err == nil, step.line)
	}
	_, err := own.mc("idp ldap ls root")
	require.Error(t, err)
	want := real.accessOfAll()
	require.Subset(t, want, map[string]string{"own-key": "r,rw,rw,", "bob": "rw,rw,rw,", "carl-key": "r,r,r,", "narrow-key": "r,,,"})
	require.Equal(t, want, own.accessOfAll())

	for _, source := range []ldapStore{real, own} {
		target := ldapStore{harness.Start(t, harness.Options{Env: directory.Env()}), t}
		importUsers := func() string {
			r := harness.Command(t, operator.TransferEnv(target.Node), "import", "--from", source.S3, "--users")
			require.Zero(t, r.Code, r.Out+r.Err)
			return r.Out
		}
		require.Contains(t, importUsers(), "made: 3 users, 2 groups, 3 policies, 6 access keys")
		require.Equal(t, want, target.accessOfAll())

		for _, line := range []string{"idp ldap accesskey rm root carl-key", "idp ldap policy detach root home --user ann"} {
			out, err := source.mc(line)
			require.NoError(t, err, out)
		}
		require.NotContains(t, importUsers(), "removed: user", "carl can still sign in")
		require.Equal(t, source.accessOfAll(), target.accessOfAll())
	}
}

func TestLDAPImportGrantsNothingMore(t *testing.T) {
	source, directory := startWithLDAP(t)
	source.must("policy", "add", "no-writes", writePolicy(t, denyWrites))
	source.must("policy", "attach", "no-writes", "--group", "ldap:"+guestsGroup)
	source.must("policy", "attach", "readwrite", "--user", "ldap:ann")
	source.must("user", "disable", "ldap:ann")
	harness.RESTAsRoot(t, source.Node, "POST", "/admin/v1/iam/PutUserPolicy",
		fmt.Sprintf(`{"UserName":"ldap:bob","PolicyName":"own","PolicyDocument":%q}`, `{"Statement":`+denyWrites+`}`))
	key := source.ownKey(source.signIn("carl"))

	r := harness.Command(t, operator.TransferEnv(harness.Start(t, harness.Options{})), "import", "--from", source.S3, "--users")
	require.Equal(t, 8, r.Code, r.Out+r.Err)
	require.Contains(t, r.Out, "not taken: group "+devGroup+": No LDAP directory is configured")

	target := ldapStore{harness.Start(t, harness.Options{Env: directory.Env()}), t}
	target.must("policy", "add", "no-writes", writePolicy(t, `{"Effect":"Allow","Action":"s3:GetObject","Resource":"*"}`))
	target.must("policy", "attach", "readonly", "--user", "ldap:bob") // the Deny must still arrive
	r = harness.Command(t, operator.TransferEnv(target.Node), "import", "--from", source.S3, "--users")
	require.Equal(t, 8, r.Code, r.Out+r.Err)
	require.Contains(t, r.Out, "blocked-by-import")
	require.Empty(t, target.access(target.signIn("carl"), "k"))
	require.Empty(t, target.access(key, "k"))
	require.Empty(t, target.access(target.signIn("ann"), "k"))
	require.Equal(t, "r", target.access(target.signIn("bob"), "k"))
}
