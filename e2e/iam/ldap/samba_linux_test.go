//go:build e2e && long

package ldap

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/testutil/testenv"
)

const (
	sambaBase     = "DC=ad,DC=example,DC=org"
	sambaPassword = "Admin-password-1"
)

func TestActiveDirectory(t *testing.T) {
	testenv.NeedAll(t, "samba", "openssl")
	if !harness.InNetworkNamespace(t) { // Samba's ports are fixed.
		return
	}
	domain := startSamba(t)
	for _, login := range []string{"search", "ann", "bob", "carl"} {
		domain.tool("user", "add", login, login+"-password")
	}
	for _, group := range []string{"contractors", "outsiders", "excluded"} {
		domain.tool("group", "add", group)
	}
	domain.tool("group", "addmembers", "contractors", "bob")
	domain.tool("group", "addmembers", "outsiders", "contractors")
	domain.tool("group", "addmembers", "excluded", "ann")
	domain.tool("user", "setprimarygroup", "bob", "contractors")

	s := newLDAPStore(t, harness.Start(t, harness.Options{Env: map[string]string{
		"MINIKV_LDAP_ADDRESS":         "127.0.0.1",
		"MINIKV_LDAP_TLS_SKIP_VERIFY": "true",
		"MINIKV_LDAP_SYNC_INTERVAL":   "1s",
		"MINIKV_LDAP_BIND_DN":         "search@ad.example.org",
		"MINIKV_LDAP_BIND_PASSWORD":   "search-password",
		"MINIKV_LDAP_USER_BASE":       sambaBase,
		"MINIKV_LDAP_USER_FILTER":     "(|(sAMAccountName=%s)(userPrincipalName=%s))",
		"MINIKV_LDAP_GROUP_BASE":      sambaBase,
		"MINIKV_LDAP_GROUP_FILTER":    "(&(objectClass=group)(!(cn=excluded))(member:1.2.840.113556.1.4.1941:=%d))",
	}}))
	s.awaitProblem("GODEBUG=x509negativeserial=1")
	s.restartWith("GODEBUG", "x509negativeserial=1")
	s.awaitProblem("")

	s.must("policy", "add", "no-writes", writePolicy(t, denyWrites))
	for group, policy := range map[string]string{"Domain Users": "readwrite", "outsiders": "no-writes", "excluded": "no-writes"} {
		s.must("policy", "attach", policy, "--group", "ldap:CN="+group+",CN=Users,"+sambaBase)
	}
	session := s.signIn("ann")
	ann, carl := s.ownKey(session), s.ownKey(s.signIn("carl"))
	require.Equal(t, "rw", s.access(ann, "k"), "the primary group applies, and one that the filter excludes does not")
	bob, err := s.assume("BOB@ad.example.org", "bob-password")
	require.NoError(t, err)
	require.Equal(t, "r", s.access(bob, "k"), "the Deny of a group that contains the primary group")

	domain.tool("user", "setexpiry", "ann", "--days=-1")
	s.awaitAccess(ann, "")
	require.NotZero(t, s.as(session, "key", "add").Code)
	domain.tool("user", "setexpiry", "ann", "--days=2")
	s.awaitAccess(ann, "rw")

	domain.tool("user", "disable", "bob")
	s.awaitAccess(bob, "")
	require.NotContains(t, s.CLI(t, "status").Out, "referral", "every domain refers to its configuration")

	domain.tool("user", "delete", "carl")
	domain.tool("user", "add", "carl", "carl-password")
	require.Equal(t, "rw", s.access(s.signIn("carl"), "k"))
	require.Empty(t, s.access(carl, "k"), "the key of the earlier account")
}

func runProgram(t *testing.T, program string, args ...string) {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), program, args...).CombinedOutput()
	require.NoError(t, err, "%s", out)
}

// sambaDomain is a domain controller that serves only LDAP.
type sambaDomain struct {
	t           *testing.T
	dir, config string
}

// startSamba starts a new domain, whose certificate has a negative serial number.
func startSamba(t *testing.T) sambaDomain {
	dir := t.TempDir()
	d := sambaDomain{t, dir, filepath.Join(dir, "etc", "smb.conf")}
	empty := filepath.Join(dir, "empty.conf") // stands in for the system's configuration
	require.NoError(t, os.WriteFile(empty, nil, 0o600))
	key, cert := filepath.Join(dir, "key.pem"), filepath.Join(dir, "cert.pem")
	runProgram(t, "openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=dc", "-set_serial", "-5",
		"-keyout", key, "-out", cert)
	runProgram(t, "samba-tool", "domain", "provision", "-s", empty, "--targetdir", dir, "--realm=AD.EXAMPLE.ORG", "--domain=AD",
		"--host-name=dc", "--host-ip=127.0.0.1", "--server-role=dc", "--dns-backend=NONE", "--adminpass="+sambaPassword,
		"--option=interfaces=127.0.0.1", "--option=bind interfaces only=yes", "--option=vfs objects=dfs_samba4 acl_xattr xattr_tdb",
		"--option=log file="+dir+"/log", "--option=pid directory="+dir, "--option=ncalrpc dir="+dir+"/rpc")
	d.tool("domain", "passwordsettings", "set", "--complexity=off")

	server := exec.CommandContext(t.Context(), "samba", "--foreground", "--debug-stdout", "--model=single", "-s", d.config,
		"--option=server services=ldap", "--option=tls keyfile="+key, "--option=tls certfile="+cert, "--option=tls cafile="+cert)
	server.Stdout, server.Stderr = t.Output(), t.Output()
	require.NoError(t, server.Start())
	t.Cleanup(func() { _ = server.Wait() }) // the end of the test's context kills it
	harness.Eventually(t, time.Minute, "Samba listens", func() error {
		conn, err := net.Dial("tcp", "127.0.0.1:636")
		if err != nil {
			return err
		}
		return conn.Close()
	})
	return d
}

func (d sambaDomain) tool(args ...string) {
	d.t.Helper()
	runProgram(d.t, "samba-tool", append(args, "-s", d.config, "-H", filepath.Join(d.dir, "private", "sam.ldb"))...)
}
