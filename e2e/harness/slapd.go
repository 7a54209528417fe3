package harness

import (
	_ "embed"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-ldap/ldap/v3"
	"github.com/stretchr/testify/require"

	"minikv/internal/testutil/testenv"
)

var (
	//go:embed testdata/slapd.conf
	slapdConfig string
	//go:embed testdata/directory.ldif
	slapdEntries string
)

// These are the bases and the administrator of a Slapd.
const (
	LDAPPeople       = "ou=People,dc=example,dc=org"
	LDAPGroups       = "ou=Groups,dc=example,dc=org"
	LDAPBindDN       = "cn=admin,dc=example,dc=org"
	LDAPBindPassword = "bind-password"
)

// Slapd is a real OpenLDAP server on loopback, with the entries of testdata/directory.ldif.
type Slapd struct {
	Address    string // for plaintext and StartTLS
	TLSAddress string
	CertFile   string

	t            testing.TB
	program, dir string
	cmd          *exec.Cmd
}

// StartSlapd starts an OpenLDAP server that runs until the test ends.
func StartSlapd(t testing.TB) *Slapd { return StartSlapdWith(t) }

// StartSlapdWith is like StartSlapd, with further directives for slapd.conf.
func StartSlapdWith(t testing.TB, directives ...string) *Slapd {
	cert := newCertificate(t)
	s := &Slapd{Address: freePort(t), TLSAddress: freePort(t), CertFile: cert.certFile, t: t, dir: t.TempDir()}
	// Run a copy, because AppArmor confines the installed program to the system's own database.
	s.program = filepath.Join(s.dir, "slapd")
	require.NoError(t, exec.Command("cp", testenv.Need(t, "slapd", "/usr/sbin/slapd"), s.program).Run())
	config := fmt.Sprintf("TLSCertificateFile %q\nTLSCertificateKeyFile %q\n", cert.certFile, cert.keyFile)
	config += slapdConfig + strings.Join(directives, "\n") + "\n"
	write(t, filepath.Join(s.dir, "slapd.conf"), []byte(config))
	load := exec.Command(s.program, "-T", "add", "-f", "slapd.conf")
	load.Dir, load.Stdin = s.dir, strings.NewReader(slapdEntries)
	out, err := load.CombinedOutput()
	require.NoError(t, err, "%s", out)
	s.Start()
	t.Cleanup(s.Stop)
	return s
}

// Start starts the server again after Stop.
func (s *Slapd) Start() {
	s.cmd = exec.Command(s.program, "-d", "0", "-f", "slapd.conf", "-h", "ldap://"+s.Address+" ldaps://"+s.TLSAddress)
	s.cmd.Dir, s.cmd.Stderr = s.dir, s.t.Output()
	require.NoError(s.t, s.cmd.Start())
	Eventually(s.t, time.Minute, "slapd listens", func() error {
		conn, err := net.Dial("tcp", s.TLSAddress)
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

// Stop kills the server, if it runs.
func (s *Slapd) Stop() {
	_ = s.cmd.Process.Kill()
	_ = s.cmd.Wait()
}

// Env returns the variables with which minikv uses the server in plaintext.
func (s *Slapd) Env() map[string]string {
	return map[string]string{
		"MINIKV_LDAP_ADDRESS": s.Address, "MINIKV_LDAP_TLS": "off", "MINIKV_LDAP_SYNC_INTERVAL": "1s",
		"MINIKV_LDAP_BIND_DN": LDAPBindDN, "MINIKV_LDAP_BIND_PASSWORD": LDAPBindPassword,
		"MINIKV_LDAP_USER_BASE": LDAPPeople, "MINIKV_LDAP_USER_FILTER": "(&(uid=%s)(!(description=locked)))",
		"MINIKV_LDAP_GROUP_BASE": LDAPGroups, "MINIKV_LDAP_GROUP_FILTER": "(member=%d)",
	}
}

func (s *Slapd) change(f func(*ldap.Conn) error) {
	s.t.Helper()
	conn, err := ldap.DialURL("ldap://" + s.Address)
	require.NoError(s.t, err)
	defer conn.Close()
	require.NoError(s.t, conn.Bind(LDAPBindDN, LDAPBindPassword))
	require.NoError(s.t, f(conn))
}

// UserDN returns the DN of the user with a login.
func UserDN(login string) string { return "uid=" + ldap.EscapeDN(login) + "," + LDAPPeople }

// AddUser adds a user with the password LOGIN-password.
func (s *Slapd) AddUser(login string) {
	add := ldap.NewAddRequest(UserDN(login), nil)
	add.Attribute("objectClass", []string{"account", "simpleSecurityObject"})
	add.Attribute("userPassword", []string{login + "-password"})
	s.change(func(conn *ldap.Conn) error { return conn.Add(add) })
}

// AddGroup adds a POSIX group with the members' logins, and returns its DN.
func (s *Slapd) AddGroup(name string, logins ...string) string {
	add := ldap.NewAddRequest("cn="+name+","+LDAPGroups, nil)
	add.Attribute("objectClass", []string{"posixGroup"})
	add.Attribute("gidNumber", []string{"1000"})
	add.Attribute("memberUid", logins)
	s.change(func(conn *ldap.Conn) error { return conn.Add(add) })
	return add.DN
}

// Delete deletes an entry.
func (s *Slapd) Delete(dn string) {
	s.change(func(conn *ldap.Conn) error { return conn.Del(ldap.NewDelRequest(dn, nil)) })
}

// Rename gives an entry a new first component. The entry keeps its UUID.
func (s *Slapd) Rename(dn, rdn string) {
	s.change(func(conn *ldap.Conn) error { return conn.ModifyDN(ldap.NewModifyDNRequest(dn, rdn, true, "")) })
}

// Set replaces the values of an entry's attribute.
func (s *Slapd) Set(dn, attribute string, values ...string) {
	modify := ldap.NewModifyRequest(dn, nil)
	modify.Replace(attribute, values)
	s.change(func(conn *ldap.Conn) error { return conn.Modify(modify) })
}

// AddReferral adds an entry that refers to the same DN at the server's own TLS port.
func (s *Slapd) AddReferral(dn string) {
	add := ldap.NewAddRequest(dn, nil)
	add.Attribute("objectClass", []string{"referral", "extensibleObject"})
	add.Attribute("ref", []string{"ldaps://" + s.TLSAddress + "/" + dn})
	s.change(func(conn *ldap.Conn) error { return conn.Add(add) })
}
