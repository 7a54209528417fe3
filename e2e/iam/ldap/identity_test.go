//go:build e2e

package ldap

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

// startWithPOSIXGroups starts a store that searches with a DN but no password, so that the
// directives of the directory apply to it. The users ann, bob and carl may read and write.
func startWithPOSIXGroups(t *testing.T, userFilter string, directives ...string) (ldapStore, *harness.Slapd) {
	t.Parallel()
	directory := harness.StartSlapdWith(t, directives...)
	env := directory.Env()
	delete(env, "MINIKV_LDAP_BIND_PASSWORD")
	env["MINIKV_LDAP_USER_FILTER"] = userFilter
	env["MINIKV_LDAP_GROUP_FILTER"] = "(memberUid=%s)"
	s := newLDAPStore(t, harness.Start(t, harness.Options{Env: env}))
	s.must("policy", "add", "no-writes", writePolicy(t, denyWrites))
	s.must("policy", "attach", "readwrite", "--group", "ldap:"+directory.AddGroup("staff", "ann", "bob", "carl"))
	return s, directory
}

// awaitUnreadable waits until the status names a refused user, or none if dn is empty.
func (s ldapStore) awaitUnreadable(dn string) {
	s.t.Helper()
	harness.StatusShows(s.t, s.Node, "unreadable: "+dn, func(st ops.StatusAnswer) bool {
		return (dn != "") == slices.ContainsFunc(st.Problems, func(p ops.Problem) bool {
			return p.Code == ops.ProblemLDAPUserUnreadable.Code && strings.Contains(p.Message, dn+" (refused)")
		})
	})
}

func (s ldapStore) awaitNote(text string) {
	s.t.Helper()
	harness.StatusShows(s.t, s.Node, text, func(st ops.StatusAnswer) bool { return strings.Contains(fmt.Sprint(st.Notes), text) })
}

func TestLDAPGroupsOfEveryLogin(t *testing.T) {
	s, directory := startWithPOSIXGroups(t, "(|(host=%s)(userid=%s))")
	directory.Set(harness.UserDN("ann"), "host", "ann-1", "ann-2")
	s.must("policy", "attach", "no-writes", "--group", "ldap:"+directory.AddGroup("interns", "ann-2"))
	for _, login := range []string{"ann", "ANN-1", "ann-2"} {
		session, err := s.assume(login, "ann-password")
		require.NoError(t, err)
		require.Equal(t, "r", s.access(session, "k"), login)
	}
	s.signIn("bob")

	directory.Set(harness.UserDN("dora"), "host", "a-dora", "ann")
	_, err := s.assume("dora", "dora-password")
	require.ErrorContains(t, err, "No policy is attached", "the groups of a shared login stay with the entry of that name")
	ann, err := s.assume("ann-1", "ann-password")
	require.NoError(t, err)
	require.Equal(t, "r", s.access(ann, "k"))

	directory.Set(harness.UserDN("dora"), "host", "a-dora", "ann-2")
	s.awaitUnreadable(harness.UserDN("ann"))
	require.Empty(t, s.access(ann, "k"), "the Deny may be meant for either user")
}

func TestLDAPGroupsThatLookAlike(t *testing.T) {
	s, directory := startWithPOSIXGroups(t, "(uid=%s)")
	directory.AddUser("eve")
	plain, tab := directory.AddGroup("s3 admins", "dora"), directory.AddGroup(`s3\09admins`, "eve")
	directory.AddGroup("s3\u2028admins", "eve")
	s.must("policy", "attach", "readonly", "--group", "ldap:"+tab)
	eve := s.signIn("eve")
	s.must("policy", "attach", "writeonly", "--group", "ldap:"+strings.Replace(plain, " ", "  ", 1))
	require.Equal(t, "r", s.access(eve, "k"))
	require.Equal(t, "w", s.access(s.signIn("dora"), "k"))
}

func TestLDAPWithoutUUIDs(t *testing.T) {
	s, directory := startWithPOSIXGroups(t, "(uid=%s)", "access to attrs=entryUUID by * none", "access to * by * read")
	s.must("policy", "attach", "readwrite", "--user", "ldap:dora")
	ann, dora := s.ownKey(s.signIn("ann")), s.ownKey(s.signIn("dora"))
	s.must("user", "disable", "ldap:bob")
	s.awaitNote("3 LDAP users have no readable entryUUID")
	directory.Delete(harness.UserDN("bob"))
	directory.Delete(harness.UserDN("dora"))
	s.awaitNote("1 LDAP users have no readable entryUUID")

	directory.AddUser("bob")
	directory.AddUser("dora")
	_, err := s.assume("dora", "dora-password")
	require.ErrorContains(t, err, "No policy is attached")
	_, err = s.assume("bob", "bob-password")
	require.ErrorContains(t, err, "disabled")
	s.awaitNote("2 LDAP users have no readable entryUUID")
	require.Empty(t, s.access(dora, "k"))
	require.Equal(t, "rw", s.access(ann, "k"))
}

func TestLDAPReferralAmongTheGroups(t *testing.T) {
	s, directory := startWithPOSIXGroups(t, "(uid=%s)")
	interns := directory.AddGroup("interns", "ann", "bob")
	s.must("policy", "attach", "no-writes", "--group", "ldap:"+interns)
	directory.AddReferral("ou=branch," + harness.LDAPGroups)
	ann := s.signIn("ann")
	s.awaitNote("ou=branch")

	require.NoError(t, s.Stop()) // no round may see the group as deleted
	directory.Delete(interns)
	directory.AddReferral(interns)
	s.Restart()
	for _, login := range []string{"ann", "bob"} {
		_, err := s.assume(login, login+"-password")
		require.ErrorContains(t, err, "cannot be used", login)
	}
	s.awaitProblem(interns)
	s.must("policy", "attach", "readonly", "--user", "ldap:ann")
	require.Equal(t, "r", s.access(ann, "k"), "the Deny of the group that has moved")

	s.must("policy", "detach", "no-writes", "--group", "ldap:"+interns)
	s.awaitProblem("")
	require.Equal(t, "rw", s.access(s.signIn("bob"), "k"))
}

func TestLDAPAccountWithMalformedExpiry(t *testing.T) {
	s, directory := startWithPOSIXGroups(t, "(uid=%s)",
		"attributetype ( 1.2.840.113556.1.4.159 NAME 'accountExpires' SYNTAX 1.3.6.1.4.1.1466.115.121.1.15 )")
	directory.AddUser("eve")
	s.must("policy", "attach", "readwrite", "--user", "ldap:eve")
	eve, bob := s.signIn("eve"), s.signIn("bob")
	directory.Set(harness.UserDN("eve"), "objectClass", "account", "simpleSecurityObject", "extensibleObject")
	directory.Set(harness.UserDN("eve"), "accountExpires", "2020-01-01")
	_, err := s.assume("eve", "eve-password")
	require.ErrorContains(t, err, "cannot be used")
	s.awaitUnreadable(harness.UserDN("eve"))
	s.awaitAccess(eve, "")
	require.Equal(t, "rw", s.access(bob, "k"))

	directory.Set(harness.UserDN("eve"), "accountExpires", "0")
	s.awaitAccess(eve, "rw")
}
