package policy

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFoldDNIgnoresOnlySpelling(t *testing.T) {
	require.Equal(t, foldDN(`cn=Müller\, Jo,dc=org`), foldDN(`CN = M\C3\9Cller\2C Jo , DC=org`))
	require.NotEqual(t, foldDN(`cn=a,ou=admins`), foldDN(`cn=a\,ou=admins`), "an escaped comma separates nothing")
	require.NotContains(t, foldDN(`cn=\2a`), "*", "an escaped star is no wildcard")
}
