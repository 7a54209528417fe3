package config

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"
)

func load(t *testing.T, file string, environ, args []string) (*Config, error) {
	t.Helper()
	fs := pflag.NewFlagSet("serve", pflag.ContinueOnError)
	AddFlags(fs)
	if file != "" {
		name := filepath.Join(t.TempDir(), "minikv.yaml")
		require.NoError(t, os.WriteFile(name, []byte(file), 0o600))
		args = append([]string{"--config", name}, args...)
	}
	require.NoError(t, fs.Parse(args))
	return Load(fs, environ)
}

func TestDefaultsAreValid(t *testing.T) {
	c := Default()
	require.NoError(t, c.Validate())
	require.Equal(t, "127.0.0.1:9000", c.S3)
	require.Equal(t, "always", c.Fsync)
	require.EqualValues(t, 4<<20, c.BlobSize)
	require.Zero(t, c.VolumeReserve)
	require.True(t, c.Loopback())
	require.Equal(t, "[127.0.0.0/8 ::1/128]", fmt.Sprint(c.ConnectionsExempt))
}

// Flags override the environment, which overrides the file, key by key (C1).
func TestLaterSourcesWin(t *testing.T) {
	file := "s3: 127.0.0.1:1\nrest: 127.0.0.1:2\nregion: file-1\nblob:\n  size: 1MiB\ndefault-buckets: [aaa, bbb]\nshards: 16\n"
	environ := []string{"PATH=/bin", "MINIKV_REST=127.0.0.1:3", "MINIKV_REGION=env-1", "MINIKV_FSYNC="}
	c, err := load(t, file, environ, []string{"--region", "flag-1"})
	require.NoError(t, err)
	require.Equal(t, "127.0.0.1:1", c.S3)
	require.Equal(t, "127.0.0.1:3", c.REST)
	require.Equal(t, "flag-1", c.RequiredRegion())
	require.Equal(t, "us-east-1", Default().Region)
	require.Empty(t, Default().RequiredRegion(), "none was set")
	require.Equal(t, "always", c.Fsync, "an empty variable counts as unset")
	require.EqualValues(t, 1<<20, c.BlobSize)
	require.Equal(t, 16, c.Shards)
	require.Equal(t, []string{"aaa", "bbb"}, c.DefaultBuckets)
}

func TestOrigins(t *testing.T) {
	for text, want := range map[string][]string{
		"cors: off": nil, `cors: "*"`: {"*"}, "cors: [https://A.example:443, http://*.b.example:8080]": {"https://a.example", "http://*.b.example:8080"},
	} {
		c, err := load(t, text+"\n", nil, nil)
		require.NoError(t, err, text)
		require.Equal(t, want, c.CORS, text)
	}
}

func TestConfigFileFromEnvironment(t *testing.T) {
	name := filepath.Join(t.TempDir(), "c.yaml")
	require.NoError(t, os.WriteFile(name, []byte("epoch.interval: 2s\n"), 0o600))
	c, err := load(t, "", []string{"MINIKV_CONFIG=" + name}, nil)
	require.NoError(t, err)
	require.Equal(t, 2*time.Second, c.EpochInterval)
}

// An error names the key, the value, its source and the allowed values, but never shows a secret
// (C2).
func TestInvalidSettingsAreRefused(t *testing.T) {
	for name, tc := range map[string]struct {
		file    string
		environ []string
		args    []string
		want    []string // substrings that the error must contain
		hidden  string
	}{
		"unknown key":          {file: "s33: x\n", want: []string{"s33", `"x"`, "unknown key", "did you mean s3?"}},
		"unknown nested key":   {file: "volume:\n  colour: red\n", want: []string{"volume.colour", `"red"`, "allowed: data, s3"}},
		"not YAML":             {file: "s3: [", want: []string{"not YAML"}},
		"unknown variable":     {environ: []string{"MINIKV_FSINC=always"}, want: []string{"MINIKV_FSINC", `"always"`, "did you mean MINIKV_FSYNC?"}},
		"a port alone":         {environ: []string{"MINIKV_S3_PORT=9001"}, want: []string{"MINIKV_S3_PORT", `"9001"`, "did you mean MINIKV_S3?"}},
		"misspelt secret":      {environ: []string{"MINIKV_ROOT_PASWORD=hunter2hunter2"}, want: []string{"MINIKV_ROOT_PASWORD"}, hidden: "hunter2"},
		"bad fsync":            {args: []string{"--fsync", "sometimes"}, want: []string{"fsync", `"sometimes"`, "a flag", "always, interval or never"}},
		"bad address":          {environ: []string{"MINIKV_S3=9000"}, want: []string{"s3", `"9000"`, "the environment", "host:port"}},
		"bad port":             {args: []string{"--rest", ":70000"}, want: []string{"rest", `":70000"`}},
		"bad size":             {file: "blob.size: 9MiB\n", want: []string{"blob.size", `"9MiB"`, "the file", "64KiB to 8MiB"}},
		"bad bucket":           {environ: []string{"MINIKV_DEFAULT_BUCKETS=ok-1,No"}, want: []string{"default-buckets", "ok-1,No"}},
		"map for a scalar":     {file: "s3:\n  a: b\n", want: []string{"s3.a"}},
		"quotes left":          {environ: []string{`MINIKV_ROOT_USER="root"`, "MINIKV_ROOT_PASSWORD=secret-of-root"}, want: []string{"root-user", "MINIKV_ROOT_USER begins and ends with a quote"}, hidden: "secret"},
		"short password":       {environ: []string{"MINIKV_ROOT_USER=root", "MINIKV_ROOT_PASSWORD=s3cr3t"}, want: []string{"root-password", "8 to 1024"}, hidden: "s3cr3t"},
		"user without secret":  {environ: []string{"MINIKV_ROOT_USER=root"}, want: []string{"only one is set"}},
		"unused CA of Vault":   {args: []string{"--vault.ca", "c.pem"}, want: []string{"vault.ca", "c.pem", "https"}},
		"one TLS file":         {args: []string{"--tls-cert", "c.pem"}, want: []string{"tls-cert", "c.pem", "both or neither"}},
		"one domain for both":  {args: []string{"--domain", "a.lan,b.lan", "--website-domain", "b.lan"}, want: []string{"website-domain", "b.lan"}},
		"dev off loopback":     {args: []string{"--dev", "--s3", ":9000"}, want: []string{"dev", ":9000", "loopback"}},
		"known secret outside": {args: []string{"--s3", "0.0.0.0:9000"}, environ: []string{"MINIKV_ROOT_USER=minikv", "MINIKV_ROOT_PASSWORD=minikvdev"}, want: []string{"root-password", "known password"}},
		"bad network":          {args: []string{"--connections.exempt", "10.0.0.0/8,10.0.0"}, want: []string{"connections.exempt", "10.0.0.0/8,10.0.0", "networks"}},
		"mapped network":       {args: []string{"--connections.exempt", "::ffff:10.0.0.0/104"}, want: []string{"connections.exempt"}},
		"a page's address":     {args: []string{"--cors", "https://app.example.com/"}, want: []string{"cors", "https://app.example.com/", "origins such as"}},
		"same address":         {args: []string{"--rest", "127.0.0.1:9000"}, want: []string{"rest", "two different"}},
		"users not a list":     {file: "users: 3\n", want: []string{"users", "a list"}},
		"user: unknown field":  {file: "users: [{access_key: alice, secret_key: secret-of-alice, colour: red}]\n", want: []string{"users[0].colour", "unknown key", "old_access_key"}, hidden: "secret-of-alice"},
		"user: no secret":      {file: "users: [{access_key: alice}]\n", want: []string{"users[0]", "missing"}},
		"user: bad account":    {file: "users: [{access_key: alice, secret_key: secret-of-alice, account_id: \"12\"}]\n", want: []string{"users[0].account_id", `"12"`, "12 digits"}},
		"user twice":           {file: "users: [{access_key: alice, secret_key: secret-of-alice}, {access_key: alice, secret_key: secret-of-alice}]\n", want: []string{"users[1].access_key", `"alice"`, "twice"}},
		"old key is the new":   {environ: []string{"MINIKV_ROOT_USER=root", "MINIKV_ROOT_PASSWORD=12345678", "MINIKV_ROOT_USER_OLD=root", "MINIKV_ROOT_PASSWORD_OLD=87654321"}, want: []string{"root-user-old", "a new one in root-user"}, hidden: "87654321"},
		"old key, no id":       {file: "users: [{access_key: alice2, secret_key: secret-of-alice, old_access_key: alice, old_secret_key: secret-0-of-alice}]\n", want: []string{"canonical_id", "lose its buckets"}, hidden: "secret-0"},
		"two addresses":        {args: []string{"--node", "n1", "--cluster", "n1=h:1", "--rpc-advertise", "h:2"}, environ: []string{"MINIKV_CLUSTER_SECRET=0123456789abcdef"}, want: []string{"rpc-advertise", "n1"}},
		"advertise to no one":  {args: []string{"--raft-advertise", "0.0.0.0:1"}, want: []string{"raft-advertise", "0.0.0.0:1", "that other nodes can connect to"}},
		"two at once":          {args: []string{"--fsync", "x", "--log-level", "y"}, want: []string{"fsync", "log-level"}},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := load(t, tc.file, tc.environ, tc.args)
			require.Error(t, err)
			for _, part := range tc.want {
				require.Contains(t, err.Error(), part)
			}
			if tc.hidden != "" {
				require.NotContains(t, err.Error(), tc.hidden)
			}
		})
	}
}

func TestForeignEnvironmentIsIgnored(t *testing.T) {
	_, err := load(t, "", []string{
		"MINIKV_SERVICE_HOST=10.0.0.1", "MINIKV_SERVICE_PORT_S3=9000", "MINIKV_PORT=tcp://10.0.0.1:9000",
		"MINIKV_PORT_9000_TCP=tcp://10.0.0.1:9000", "MINIKV_PORT_9000_TCP_PROTO=tcp", "MINIKV_PORT_9000_TCP_PORT=9000",
		"MINIKV_S3_SERVICE_PORT=9000", "MINIKV_S3_PORT=tcp://10.0.0.1:9000", "MINIKV_S3_SERVICE_HOST=10.0.0.1",
		"MINIKV_ENDPOINT=http://x", "MINIKV_TEST_X=1", "NOTMINIKV_X=1", "MINIKV_NOBODYS=",
	}, nil)
	require.NoError(t, err)
}

func TestUsersAreFilledIn(t *testing.T) {
	c, err := load(t, `
users:
  - {access_key: alice, secret_key: secret-of-alice}
  - {access_key: bob, secret_key: secret-of-bob, canonical_id: "bob's own", account_id: "000000000007", display_name: Bob, email: bob@example.com}
`, nil, nil)
	require.NoError(t, err)
	alice, bob := c.Users[0], c.Users[1]
	require.Len(t, alice.CanonicalID, 64)
	require.Len(t, alice.AccountID, 12)
	require.Equal(t, "alice", alice.DisplayName)
	require.Equal(t, User{
		AccessKey: "bob", SecretKey: "secret-of-bob", CanonicalID: "bob's own", AccountID: "000000000007", DisplayName: "Bob", Email: "bob@example.com",
	}, bob)
}

func TestWorldReadableSecretsFileWarns(t *testing.T) {
	name := filepath.Join(t.TempDir(), "c.yaml")
	require.NoError(t, os.WriteFile(name, []byte("users: [{access_key: alice, secret_key: secret-of-alice}]\n"), 0o600))
	for mode, want := range map[os.FileMode]int{0o600: 0, 0o640: 0, 0o644: 1} {
		require.NoError(t, os.Chmod(name, mode))
		c, err := load(t, "", []string{"MINIKV_CONFIG=" + name}, nil)
		require.NoError(t, err)
		require.Len(t, c.Warnings, want, "%04o", mode)
	}
}

func TestRates(t *testing.T) {
	c, err := load(t, "rates: [caller=100/10MiB, 'caller:arn:aws:iam::000000000007:user/a=b=0/0', bucket:photos=5/0]\n", nil, nil)
	require.NoError(t, err)
	require.Equal(t, []Rate{{Requests: 100, Bytes: 10 << 20}, {Name: "arn:aws:iam::000000000007:user/a=b"}, {Bucket: true, Name: "photos", Requests: 5}}, c.Rates)
	for _, bad := range []string{"caller", "caller=1", "caller=1/", "caller:=1/0", "user=1/0", "caller=-1/0", "caller=1/1KiB", "caller=1/0,caller=2/0"} {
		_, err := load(t, "", []string{"MINIKV_RATES=" + bad}, nil)
		require.ErrorContains(t, err, "WHO=REQUESTS/BYTES", bad)
	}
}

func TestLoopbackAddress(t *testing.T) {
	for addr, want := range map[string]bool{
		"127.0.0.1:1": true, "127.9.9.9:1": true, "[::1]:1": true, "localhost:1": true, "[::ffff:127.0.0.1]:1": true,
		":1": false, "0.0.0.0:1": false, "[::]:1": false, "10.0.0.1:1": false, "example.com:1": false, "127.0.0.1.example.com:1": false, "bad": false,
	} {
		require.Equal(t, want, LoopbackAddress(addr), addr)
	}
}

func TestKeysAreUniqueAndDefaultsAllowed(t *testing.T) {
	seen := map[string]bool{}
	for i, s := range settings {
		require.False(t, seen["group "+s.group] && settings[i-1].group != s.group, "%s: not with the others of its group", s.key)
		seen["group "+s.group] = true
		require.False(t, seen[s.key], s.key)
		require.False(t, seen[s.Env()], s.Env())
		require.False(t, foreignEnv.MatchString(s.Env()), s.Env())
		seen[s.key], seen[s.Env()] = true, true
		require.NoError(t, s.set.put(new(Config), s.def), s.key)
		require.NotContains(t, []string{s.typ, s.usage, s.allowed}, "", s.key)
	}
}

// Every MINIKV_* variable in the Kubernetes manifest must be a setting.
func TestKubernetesManifestUsesKnownSettings(t *testing.T) {
	b, err := os.ReadFile("../../deploy/kubernetes.yaml")
	require.NoError(t, err)
	names := regexp.MustCompile(`name: (MINIKV_\w+)`).FindAllStringSubmatch(string(b), -1)
	require.NotEmpty(t, names)
	for _, m := range names {
		require.True(t, slices.ContainsFunc(settings, func(s *setting) bool { return s.Env() == m[1] }), m[1])
	}
}

// Options follow the names of default buckets. The option "none" of MinIO's images is accepted, and
// has no effect.
func TestDefaultBucketsHaveOptions(t *testing.T) {
	c := new(Config)
	require.NoError(t, setDefaultBuckets(c, "plain, logs:versioned,site:download:versioned,old:none,records:locked"))
	require.Equal(t, []string{"plain", "logs", "site", "old", "records"}, c.DefaultBuckets)
	require.Equal(t, []Bucket{{Name: "logs", Versioned: true}, {Name: "site", Versioned: true, Anonymous: "download"},
		{Name: "records", Versioned: true, Locked: true}}, c.SpecialBuckets)
	for _, wrong := range []string{"up", "photos:", "photos:fast", ":public"} {
		require.Error(t, setDefaultBuckets(new(Config), wrong), wrong)
	}
}

func TestIsSetIgnoresDefaults(t *testing.T) {
	c, err := load(t, "zone: a\n", []string{"MINIKV_REGION=b"}, []string{"--fsync=always"})
	require.NoError(t, err)
	for key, want := range map[string]bool{"zone": true, "region": true, "fsync": true, "replication": false} {
		require.Equal(t, want, c.IsSet(key), key)
	}
}
