//go:build e2e && long

package ldap

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
)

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
