//go:build e2e && long

package ldap

import (
	"fmt"
	"testing"

	"github.com/go-ldap/ldap/v3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/fakeldap"
)

func TestLDAPUserWithTooManyGroups(t *testing.T) {
	s, directory := startWithPOSIXGroups(t, "(uid=%s)", "sizelimit 2", "access to attrs=entryUUID by * none", "access to * by * read")
	session := s.signIn("ann")
	ann, bob, carl := s.ownKey(session), s.signIn("bob"), s.signIn("carl")
	directory.AddGroup("second", "ann")
	third := directory.AddGroup("third", "ann")
	directory.Delete(harness.UserDN("bob"))
	s.awaitAccess(bob, "")
	s.awaitUnreadable(harness.UserDN("ann"))
	require.NoError(t, s.Stop())
	s.Restart()
	require.Empty(t, s.access(ann, "k"))
	require.Empty(t, s.access(session, "k"))
	require.Equal(t, "rw", s.access(carl, "k"))
	_, err := s.assume("ann", "ann-password")
	require.ErrorContains(t, err, "cannot be used")

	s.must("user", "disable", "ldap:ann")
	s.awaitUnreadable("")
	s.must("user", "enable", "ldap:ann")
	require.Empty(t, s.access(ann, "k"))
	directory.Delete(third)
	s.awaitAccess(ann, "rw")
	require.Equal(t, "rw", s.access(session, "k"))
}

func TestLDAPErrorsOfEverybodyAreAnOutage(t *testing.T) {
	for _, code := range []int{ldap.LDAPResultBusy, ldap.LDAPResultInsufficientAccessRights} {
		t.Run(fmt.Sprint(code), func(t *testing.T) {
			t.Parallel()
			directory := fakeldap.Start(t, "ann", "bob")
			s := newLDAPStore(t, harness.Start(t, harness.Options{Env: directory.Env(), Args: []string{"--ldap.sync-interval=1s"}}))
			s.must("policy", "attach", "readwrite", "--user", "ldap:ann")
			s.must("policy", "attach", "readwrite", "--user", "ldap:bob")
			ann, err := s.assume("ann", fakeldap.Password)
			require.NoError(t, err)

			directory.FailGroups("ann", code)
			directory.FailGroups("bob", code)
			s.awaitProblem(fmt.Sprint("Code ", code))
			require.Equal(t, "rw", s.access(ann, "k"))

			directory.FailGroups("bob", ldap.LDAPResultSuccess)
			s.awaitUnreadable("uid=ann,dc=test")
			s.awaitProblem("")
			require.Empty(t, s.access(ann, "k"))
		})
	}
}
