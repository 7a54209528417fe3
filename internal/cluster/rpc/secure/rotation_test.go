package secure

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/certs"
)

// Nodes in different stages of a secret rotation can connect in both directions (S6). A node that
// knows none of their secrets is refused.
func TestNodesConnectDuringSecretRotation(t *testing.T) {
	before, after := secretOf(t, goodSecret), secretOf(t, "the secret that comes after it")
	older, other := secretOf(t, "the secret from before that"), secretOf(t, "the secret of other people")
	node := func(s, old Secret) *Config {
		return &Config{Self: certs.Identity{Node: "n", Roles: certs.AllRoles}, Secret: s, Old: old}
	}
	stages := map[string][]*Config{
		"both orders":         {node(before, Secret{}), node(after, before), node(before, after)},
		"the old one goes":    {node(after, Secret{}), node(after, before), node(before, after)},
		"two changes at once": {node(after, before), node(before, older)},
	}
	for name, nodes := range stages {
		for i, server := range nodes {
			for j, client := range nodes {
				for _, p := range []Protocol{GRPC, Raft, Data} {
					t.Run(fmt.Sprint(name, " ", i, j, p), func(t *testing.T) {
						s, c := handshake(t, server, client, p, Accept{}, Expect{})
						require.NoError(t, c.err)
						require.NoError(t, s.err)
						require.True(t, s.session.CheckCall("/m", c.session.CallProof("/m")))
					})
				}
			}
			stranger := node(other, older)
			if server.Old.isSet() && string(server.Old.master) == string(older.master) {
				stranger = node(other, Secret{})
			}
			_, c := handshake(t, server, stranger, Raft, Accept{}, Expect{})
			require.ErrorContains(t, c.err, "a different cluster secret")
			_, c = handshake(t, stranger, server, Raft, Accept{}, Expect{})
			require.ErrorContains(t, c.err, "a different cluster secret")
		}
	}
}

// A client of a release without rotation sends no hints in its nonce, so the server proves the old
// secret.
func TestClientWithoutHintsGetsOldSecret(t *testing.T) {
	before, after := secretOf(t, goodSecret), secretOf(t, "the secret that comes after it")
	c := &Config{Secret: after, Old: before}
	require.Equal(t, before.master, c.sharedSecret(make([]byte, nonceLen)).master)
}
