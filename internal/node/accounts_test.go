package node

import (
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/config"
	"minikv/internal/node/datadir"
)

// The settings must not reuse the access key of root's stored credentials. Package config cannot
// check this, because the key is in the data directory.
func TestSettingsCannotReuseStoredRootKey(t *testing.T) {
	cfg := testConfig(t)
	cfg.RootUser, cfg.RootPassword = "", ""
	require.NoError(t, start(t, cfg).shutdown())
	stored, err := datadir.StoredCredentials(cfg.Data)
	require.NoError(t, err)
	run := func(change func(c *config.Config)) error {
		c := *cfg
		change(&c)
		return runQuietly(t.Context(), t, &c)
	}
	var refused SettingError
	require.ErrorAs(t, run(func(c *config.Config) { c.RootUserOld, c.RootPasswordOld = stored.AccessKey, "another-secret" }), &refused)
	require.ErrorAs(t, run(func(c *config.Config) {
		c.Users = []config.User{{AccessKey: "alice", SecretKey: "alice-secret", CanonicalID: "a", AccountID: "123456789012",
			OldAccessKey: stored.AccessKey, OldSecretKey: "another-secret"}}
	}), &refused)
}

// Scripts read a port's address as the second word of the line that announces it, so any note must
// follow after a space.
func TestPrintedAddressIsTheFirstWord(t *testing.T) {
	for at, want := range map[string]string{"[::]:9000": "127.0.0.1:9000", "0.0.0.0:9000": "127.0.0.1:9000", "10.0.0.1:9000": "10.0.0.1:9000"} {
		addr, err := net.ResolveTCPAddr("tcp", at)
		require.NoError(t, err)
		first, _, _ := strings.Cut(describeAddr(addr), " ")
		require.Equal(t, want, first)
	}
}
