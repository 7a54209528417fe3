package identity

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// TestLDAPNamesDoNotChange pins the name of a stored row. If it changed, the policies of existing
// groups, including their Denies, would no longer apply.
func TestLDAPNamesDoNotChange(t *testing.T) {
	require.Equal(t, "ldap~dev_team-bd92084e185883cb", ldapName("CN=Dev Team, OU=Groups, DC=example, DC=org"))
}
