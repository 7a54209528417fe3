//go:build e2e

package ldap

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

func TestLDAPHiddenGroups(t *testing.T) {
	s, directory := startWithPOSIXGroups(t, "(uid=%s)",
		"access to filter=(description=secret) attrs=memberUid by * none",
		"access to filter=(description=gone) by * none",
		"access to attrs=memberUid by users none by * search",
		"access to * by * read")
	interns := directory.AddGroup("interns", "ann", "bob")
	s.must("policy", "attach", "no-writes", "--group", "ldap:"+interns)
	ann := s.signIn("ann")
	s.signIn("carl") // only the rights of ldap.bind-dn count

	directory.Set(interns, "description", "secret")
	s.awaitProblem(interns + " has a Deny, but hides its members")
	_, err := s.assume("bob", "bob-password")
	require.ErrorContains(t, err, "cannot be used")
	require.Equal(t, "r", s.access(ann, "k"))

	directory.Set(interns, "description", "gone")
	s.awaitNote(interns + " is deleted, moved or hidden")

	directory.Set(interns, "description", "visible")
	s.awaitAccess(ann, "r")
	directory.Set(interns, "memberUid")
	s.awaitNote(interns + " has no visible member")
	s.awaitAccess(ann, "rw")
	s.awaitProblem("")
}

func TestLDAPWrongGroupSettings(t *testing.T) {
	for name, c := range map[string]struct{ base, filter string }{
		"attribute": {harness.LDAPGroups, "(membr=%s)"},
		"class":     {harness.LDAPGroups, "(&(objectClass=device)(memberUid=%s))"},
		"removed":   {},
	} {
		t.Run(name, func(t *testing.T) {
			s, directory := startWithPOSIXGroups(t, "(uid=%s)")
			interns := directory.AddGroup("interns", "ann")
			s.must("policy", "attach", "no-writes", "--group", "ldap:"+interns)
			s.must("policy", "attach", "no-writes", "--group", "ldap:"+directory.AddGroup("visitors", "dora"))
			s.must("policy", "attach", "readwrite", "--user", "ldap:ann")
			ann := s.signIn("ann")

			s.SetEnv("MINIKV_LDAP_GROUP_BASE", c.base)
			s.restartWith("MINIKV_LDAP_GROUP_FILTER", c.filter)
			s.awaitProblem(interns + " has a Deny, but is not matched")
			_, err := s.assume("ann", "ann-password")
			require.ErrorContains(t, err, "cannot be used")
			require.Equal(t, "r", s.access(ann, "k"))

			s.must("policy", "detach", "no-writes", "--group", "ldap:"+interns)
			s.awaitProblem("cn=visitors," + harness.LDAPGroups + " is not matched")
			require.Equal(t, "rw", s.access(s.signIn("ann"), "k"), "no known user loses a Deny")
		})
	}
}

func TestLDAPReturnWithoutUUIDShedsNoDeny(t *testing.T) {
	s, directory := startWithPOSIXGroups(t, "(uid=%s)",
		"access to filter=(description=gone) by * none", "access to attrs=entryUUID by * none", "access to * by * read")
	s.must("policy", "attach", "no-writes", "--user", "ldap:ann")
	s.must("policy", "attach", "readonly", "--user", "ldap:bob")
	s.signIn("carl")
	for _, login := range []string{"ann", "bob"} {
		session := s.signIn(login)
		directory.Set(harness.UserDN(login), "description", "gone")
		s.awaitAccess(session, "")
		directory.Set(harness.UserDN(login), "description", "visible")
	}
	s.signIn("bob")
	_, err := s.assume("ann", "ann-password")
	require.ErrorContains(t, err, "disabled")

	s.must("policy", "attach", "no-writes", "--user", "ldap:ann")
	s.must("user", "enable", "ldap:ann")
	require.Equal(t, "r", s.access(s.signIn("ann"), "k"))
}

func TestLDAPStatusFollowsTheCause(t *testing.T) {
	s, directory := startWithLDAP(t)
	s.signIn("bob")
	directory.Delete(devGroup)
	directory.AddReferral(devGroup)
	s.awaitProblem("behind a referral")
	require.NoError(t, s.Stop()) // a round that is cut off would report another error
	directory.Stop()
	s.Restart()
	s.awaitProblem("cannot connect")
}
