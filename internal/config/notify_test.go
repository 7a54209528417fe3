package config

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNotifyTargets(t *testing.T) {
	targets, err := parseNotifyTargets(`[{"name": "a", "type": "nats", "servers": ["a:1", "b:2"], "subject": "s", "token": 0123, "ca_file": "ca"}]`)
	require.NoError(t, err)
	a := targets[0]
	require.Equal(t, []any{"nats://a:1,nats://b:2", "0123", true, true, "aws"}, []any{a.Address(), a.Token, a.JetStream, a.TLS, a.Format})

	const hook = `{name: a, type: webhook, url: "http://a"`
	for text, want := range map[string]string{
		hook + "}":                                  "not a list",
		"http://u:s3cret@a":                         "not a list",
		"/missing":                                  "no such file",
		"[" + hook + "}, " + hook + "}]":            `[1].name: "a" is used twice`,
		"[" + hook + ", topic: s3cret}]":            "[0].topic: unknown key for the type webhook",
		"[" + hook + ", token:s3cret}]":             "missing space",
		"[" + hook + ", token: s3cret, token: b}]":  "a key twice",
		"[" + hook + ", token: {s3cret: b}}]":       "[0].token: the value is empty or nested",
		"[" + hook + ", token: *s3cret}]":           "in quotes",
		"[" + hook + ", accounts: [7]}]":            "12 digits",
		"[{name: a, type: redis}]":                  "allowed: webhook, sqs, nats, kafka, amqp",
		"[{name: a, type: webhook, url: s3cret}]":   "[0].url: the value (not shown)",
		`[{name: a, type: kafka, servers: "a:1"}]`:  "[0].topic is missing",
		`[{name: "a:b", type: sqs, url: http://a}]`: "[0].name",
	} {
		_, err := parseNotifyTargets(text)
		require.ErrorContains(t, err, want, text)
		require.NotContains(t, err.Error(), "s3cret", text)
	}
}

// FuzzNotifyTargets checks that every accepted target has a name and an address.
func FuzzNotifyTargets(f *testing.F) {
	f.Add(`{name: a, type: webhook, url: "http://a", accounts: ["*"]}`)
	f.Add(`{name: a, type: kafka, servers: "a:1", topic: t, sasl: plain, username: u, password: p}`)
	f.Add(`{name: a, type: amqp, url: "amqps://u:p@a", routing_key: q}`)
	f.Fuzz(func(t *testing.T, entry string) {
		targets, _ := parseNotifyTargets("[" + entry + "]") // the bracket keeps the text from being read as a path
		for _, target := range targets {
			require.NotEmpty(t, target.Name)
			require.NotEmpty(t, target.Address())
		}
	})
}
