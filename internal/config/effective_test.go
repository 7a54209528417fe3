package config

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEffectiveValuesHaveNoSecrets(t *testing.T) {
	for value, want := range map[string]string{
		"https://vault:8200/v1":            "https://vault:8200/v1",
		"https://me:pw@d@vault/v1":         "https://(hidden)@vault/v1",
		"https://vault/?token=s3cr3t":      "https://vault/?(hidden)",
		"https://me@vault/#s3cr3t":         "https://(hidden)@vault/?(hidden)",
		"https://vault/?mail=a@b&t=s3cr3t": "https://(hidden)",
	} {
		require.Equal(t, want, withoutSecrets(Setting{}, value))
	}
	require.Equal(t, Hidden, withoutSecrets(Setting{Key: "setup"}, "users: []"))
	require.Equal(t, "/etc/setup.yaml", withoutSecrets(Setting{Key: "setup"}, "/etc/setup.yaml"))
	require.Empty(t, withoutSecrets(Setting{Secret: true}, ""))
}
