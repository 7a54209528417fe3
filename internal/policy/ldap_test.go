package policy

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFoldDNIgnoresOnlySpelling(t *testing.T) {
	require.Equal(t, foldDN(`cn=Müller\, Jo,dc=org`), foldDN(`CN = M\C3\9Cller\2C Jo , DC=org`))
	require.NotEqual(t, foldDN(`cn=a,ou=admins`), foldDN(`cn=a\,ou=admins`), "an escaped comma separates nothing")
	require.NotContains(t, foldDN(`cn=\2a`), "*", "an escaped star is no wildcard")
}

func TestLDAPConditionsKeepLookAlikesApart(t *testing.T) {
	for _, operator := range []string{"StringEquals", "StringLike", "StringEqualsIgnoreCase"} {
		for group, want := range map[string]bool{
			"CN=Kiosk Å, DC=org":        true,
			`cn=kiosk\20å,dc=org`:       true,
			"cn=\u212aiosk å,dc=org":    false, // the Kelvin sign
			`cn=\e2\84\aaiosk å,dc=org`: false,
			"cn=k\u0130osk å,dc=org":    false, // I with a dot
			"cn=kio\u017fk å,dc=org":    false, // the long s
			"cn=kiosk \u212b,dc=org":    false, // the Angstrom sign
			`cn=kiosk å\ ,dc=org`:       false,
		} {
			require.Equal(t, want, groupMatches(t, operator, "cn=kiosk å,dc=org", group), "%s %+q", operator, group)
		}
	}
	require.True(t, groupMatches(t, "StringEqualsIgnoreCase", "cn=ΟΔΟΣ", "cn=οδος"))
}

func groupMatches(t *testing.T, operator, inPolicy, group string) bool {
	block, err := parseJSON(fmt.Appendf(nil, `{%q:{"ldap:groups":%q}}`, operator, inPolicy))
	require.NoError(t, err)
	conditions, err := parseConditions(block, bucketPolicy, true)
	require.NoError(t, err)
	return conditions[0].holds(&Request{stepsLeft: stepsMax}, []string{group})
}
