//go:build e2e

package ldap

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
	"minikv/internal/testutil/testenv"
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
