package notifyconfig

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// A secret in the wrong place would be revealed in the target's address, or in an error about a
// missing file.
func TestMisplacedSecretsAreRefused(t *testing.T) {
	const pem = "-----BEGIN PRIVATE KEY-----\ns3cret\n-----END PRIVATE KEY-----"
	for _, c := range []struct{ kind, key, value string }{
		{AMQP, "url", "amqp://u:p@ss/s3cret@rabbit"},
		{NATS, "servers", "u:p@s3cret/word@nats:4222"},
		{NATS, "servers", "u:p@s3cret?word@nats:4222"},
		{NATS, "credentials_file", "-----BEGIN NATS USER JWT----- s3cret"},
		{Webhook, "key_file", pem},
		{Webhook, "cert_file", pem},
		{Webhook, "ca_file", pem},
	} {
		err := (&Target{Type: c.kind}).set(c.key, c.value)
		require.Error(t, err, c.value)
		require.NotContains(t, err.Error(), "s3cret")
	}
	require.NoError(t, (&Target{Type: AMQP}).set("url", "amqp://u:p@ss@rabbit/v%40host"))
	require.NoError(t, (&Target{Type: Webhook}).set("url", "https://u:p@hook/a@b"))
}

// A server that does not speak HTTP may echo the request line, which the HTTP client then quotes in
// its error.
func TestWebhookPathIsSecret(t *testing.T) {
	target := Target{Type: Webhook, URL: "https://hook/services/s3cret"}
	require.Contains(t, target.Secrets(), "/services/s3cret")
}
