package setup

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/config"
)

// Read reports all errors of a file together, each with its line and its cause.
func TestErrorsNameTheirLine(t *testing.T) {
	t.Setenv("EMPTY", "")
	for _, c := range []struct{ text, told string }{
		{"buckets: [x]", `setup:1: bucket "x"`},
		{"/none", "setup: open /none: no such file"},
		{"bucket: []\n", `setup:1: the file: unknown key "bucket"; allowed: buckets, groups, policies, users`},
		{"buckets:\n  - name: a_b\n", `setup:2: bucket "a_b"; allowed: 3 to 63`},
		{"buckets:\n  - photos\n  - photos\n", `setup:3: bucket "photos" appears twice`},
		{"buckets:\n  - photos:fast\n", `setup:2: bucket "photos:fast"`},
		{"buckets:\n  - name: photos\n    versioned: maybe\n", `setup:3: versioned: not true or false`},
		{"buckets:\n  - name: photos\n    anonymous: read\n", `setup:2: bucket "photos": anonymous: "read" is not allowed; allowed: off, or any of download`},
		{"buckets:\n  - name: photos\n    quota: much\n", `setup:3: quota: "much" is not a size`},
		{"buckets:\n  - name: photos\n    lifecycle: [{Days: 3}]\n", "setup:3: lifecycle: invalid format; expected rules such as"},
		{"buckets:\n  - name: photos\n    lifecycle: 3 days\n", "setup:3: lifecycle: invalid format; expected rules such as"},
		{"buckets:\n  - name: photos\n    retention: {Mode: FOREVER, Days: 3}\n", "setup:3: retention: invalid format; expected {Mode: GOVERNANCE"},
		{"buckets:\n  - name: photos\n    policy: {Statement: []}\n", "setup:3: policy: "},
		{"buckets:\n  - name: photos\n    policy: {Version: 2012-10-17, Statement: {Effect: Allow, Principal: '*', Action: s3:GetObject, Resource: 'arn:aws:s3:::other/*'}}\n",
			`setup:2: bucket "photos": policy: `},
		{"users:\n  - name: bob\n", `setup:2: user "bob": it needs one of secret_key, secret_key_file and secret_key_env`},
		{"users:\n  - name: bob\n    secret_key: short\n", `setup:2: user "bob": A secret key has 8 to 128 characters`},
		{"users:\n  - name: bob\n    secret_key_env: EMPTY\n", `setup:2: user "bob": secret_key_env: the variable EMPTY is not set`},
		{"users:\n  - name: bob\n    secret_key_file: read_test.go\n", `secret_key_file: read_test.go has several lines`},
		{"users:\n  - name: bob\n    secret_key_file: /none\n", `setup:2: user "bob": secret_key_file: open /none: no such file`},
		{"users:\n  - {name: bob, secret_key: long-enough}\n  - {name: Bob, secret_key: long-enough}\n", `setup:3: user "Bob" appears twice`},
		{"policies:\n  - name: all\n    document: {Statement: {Effect: Maybe}}\n", `setup:2: policy "all": `},
		{"a: [\n", "setup is not YAML: yaml: line"},
		{"a: &a [*a]\nbuckets: *a\n", `setup:1: the file: unknown key "a"`},
	} {
		_, err := Read(c.text)
		require.ErrorContains(t, err, c.told, "%s", c.text)
		require.NotContains(t, err.Error(), "long-enough")
	}
	_, err := Read("buckets: [x]\nusers: 3\n")
	require.ErrorContains(t, err, "setup:1: ")
	require.ErrorContains(t, err, "setup:2: users: not a list")
}

// Scalars are read exactly as they are written, and a JSON file is accepted as YAML.
func TestPlansAreTakenAsWritten(t *testing.T) {
	name := filepath.Join(t.TempDir(), "setup.json")
	require.NoError(t, os.WriteFile(name, []byte(`{"users": [{"name": "0123", "secret_key": "0123456789"}], "buckets": ["2024-01-01"]}`), 0o600))
	p, err := Read(name)
	require.NoError(t, err)
	require.Equal(t, []User{{Name: "0123", AccessKey: "0123", SecretKey: "0123456789"}}, p.Users)
	require.Equal(t, "2024-01-01", p.Buckets[0].Name)

	p, err = Read("policies: [{name: p, document: {Version: 2012-10-17, Statement: {Effect: Allow, Action: 's3:*', Resource: '*'}}}]\n")
	require.NoError(t, err)
	require.Contains(t, p.Policies[0].Document, `"Version":"2012-10-17"`)

	for _, empty := range []string{"", "\n", "# nothing\n", "buckets:\n"} {
		p, err := Read(empty)
		require.NoError(t, err, "%q", empty)
		require.Empty(t, p.Buckets)
		require.Empty(t, p.Users)
	}
	_, err = Of(&config.Config{Setup: "buckets: [photos]\n", SpecialBuckets: []config.Bucket{{Name: "photos", Versioned: true}}})
	require.ErrorContains(t, err, "allowed: each bucket once, in setup or, with options, in default-buckets")
}
