package config

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// A text setting gets its value as written, even if YAML would parse it as a number, a date or a
// boolean.
func TestStringSettingsAreReadAsWritten(t *testing.T) {
	for _, typed := range []string{"0123456789", "12345678901234567890123", "1234_5678", "12345678e3", "0x1234abcd", "0123456701", "2026-01-02", "True"} {
		c, err := load(t, "root-user: "+typed+"\nroot-password: "+typed+typed+"\nusers:\n- access_key: "+typed+"-\n  secret_key: "+typed+"12345678\n  display_name: "+typed+"\n", nil, nil)
		require.NoError(t, err, typed)
		require.Equal(t, typed, c.RootUser)
		require.Equal(t, typed+typed, c.RootPassword)
		require.Equal(t, typed+"12345678", c.Users[0].SecretKey)
		require.Equal(t, typed, c.Users[0].DisplayName)
	}
	c, err := load(t, "users: [{access_key: alice, secret_key: secret-of-alice, account_id: 012345678901}]\n", nil, nil)
	require.NoError(t, err)
	require.Equal(t, "012345678901", c.Users[0].AccountID)
	require.Empty(t, c.Warnings)
}

// A numeric setting accepts YAML's number formats, such as hexadecimal, octal and exponents.
func TestNumericSettingsAcceptYAMLNumbers(t *testing.T) {
	c, err := load(t, "shards: 0x10\nbody.budget: 1_000_000_000\nvolume:\n  reserve: 1e9\nconnections.per-address: 017\ndev: True\n", nil, nil)
	require.NoError(t, err)
	require.Equal(t, 16, c.Shards)
	require.EqualValues(t, 1e9, c.BodyBudget)
	require.EqualValues(t, 1e9, c.VolumeReserve)
	require.Equal(t, 15, c.ConnectionsPerAddress)
	require.True(t, c.Dev)
	require.Empty(t, c.Warnings)
}

// A store may have buckets and owners under the names that earlier releases read as numbers, so
// Load records those names in Config.Former.
func TestFormerNumericNamesAreRecorded(t *testing.T) {
	c, err := load(t, `
rest-bucket: 0123456
default-buckets: [photos, 1e4]
users:
- {access_key: 0123456789, secret_key: 0123456789}
- {access_key: bob, secret_key: secret-of-bob, canonical_id: 007}
`, nil, nil)
	require.NoError(t, err)
	require.Equal(t, "0123456", c.RESTBucket)
	require.Equal(t, []string{"photos", "1e4"}, c.DefaultBuckets)
	require.Equal(t, map[string]string{"0123456": "42798", "1e4": "10000"}, c.Former.Buckets)
	written, _ := DefaultIDs("0123456789")
	former, _ := DefaultIDs("123456789")
	require.Equal(t, map[string]string{written: former, "007": "7"}, c.Former.Owners)
	all := strings.Join(c.Warnings, "\n")
	for _, part := range []string{"rest-bucket", "42798", "default-buckets", "users[0].access_key", "123456789", "users[0].secret_key"} {
		require.Contains(t, all, part)
	}
	require.Equal(t, 1, strings.Count(all, "0123456789"), "the secret is the same text")

	c, err = load(t, "default-buckets: [2024_01]\n", nil, nil) // as written, this is not a valid bucket name
	require.NoError(t, err)
	require.Equal(t, []string{"202401"}, c.DefaultBuckets)
	require.Contains(t, c.Warnings[0], "quotes")

	const cluster = "cluster-secret: 0123456789abcdef\nroot-user: root\nroot-password: secret-of-root\nnode: 07\n"
	c, err = load(t, cluster+"join: h:1\n", nil, nil)
	require.NoError(t, err)
	require.Equal(t, "7", c.Node, "it is known by this name")
	c, err = load(t, cluster+"cluster: 07=h:1\n", nil, nil)
	require.NoError(t, err)
	require.Equal(t, "07", c.Node)
}

// Quotes and unexpanded variables that an environment file or a template left in a value cause a
// warning, as do other likely mistakes. The warning never shows a secret.
func TestSuspiciousValuesWarn(t *testing.T) {
	for _, c := range []struct {
		file    string
		environ []string
		want    string
	}{
		{file: "# nothing\n", want: "is empty"},
		{environ: []string{`MINIKV_ROOT_USER=root`, `MINIKV_ROOT_PASSWORD="hidden-0123"`}, want: "MINIKV_ROOT_PASSWORD begins and ends with a quote"},
		{environ: []string{`MINIKV_ROOT_USER=root`, `MINIKV_ROOT_PASSWORD=${hidden-0123}`}, want: "MINIKV_ROOT_PASSWORD contains ${"},
		{environ: []string{`MINIKV_ROOT_USER=`, `MINIKV_FSYNC=`}, want: "MINIKV_ROOT_USER is set, but empty"},
		{environ: []string{`MINIO_ROOT_USER=root`, `MINIO_ROOT_PASSWORD=hidden-0123`}, want: "with MINIKV_ROOT_USER"},
		{environ: []string{`MINIKV_DATA='/data'`}, want: "MINIKV_DATA begins and ends with a quote"},
		{file: "root-user: root\nroot-password: ${hidden-0123}\n", want: "root-password contains ${"},
		{file: "users: [{access_key: alice, secret_key: '${hidden-0123}'}]\n", want: "users[0].secret_key contains ${"},
	} {
		cfg, err := load(t, c.file, c.environ, nil)
		require.NoError(t, err)
		require.Len(t, cfg.Warnings, 1, "%v", cfg.Warnings)
		require.Contains(t, cfg.Warnings[0], c.want)
		require.NotContains(t, cfg.Warnings[0], "hidden")
	}
}

// The hint for an unknown flag must be usable: for a secret, which has no flag, it names the
// environment variable.
func TestFlagHint(t *testing.T) {
	for typed, want := range map[string]string{
		"address":   "did you mean --s3?",
		"port":      "did you mean --s3?",
		"dat":       "did you mean --data?",
		"root-user": "set MINIKV_ROOT_USER",
		"rootuser":  "set MINIKV_ROOT_USER",
	} {
		require.Contains(t, FlagHint(typed), want, typed)
	}
	require.Empty(t, FlagHint("host"), "half of the letters make another word")
}
