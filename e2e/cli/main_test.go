//go:build e2e

// Package cli tests the command line as a new user meets it: the commands for buckets and objects,
// the spellings of buckets, times and switches, and the hints after common mistakes.
//
// The package has only tests. Begin reading at main_test.go, which has their helpers.
package cli

import (
	"encoding/json"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }

// shell runs commands against one node, in a time zone that is nine hours ahead of UTC.
type shell struct {
	*harness.Node
	t   *testing.T
	env map[string]string
}

// start starts a node with the bucket photos and the given keys, and makes the test parallel.
func start(t *testing.T, keys ...string) shell {
	return startWith(t, harness.Options{}, keys...)
}

func startWith(t *testing.T, o harness.Options, keys ...string) shell {
	t.Parallel()
	return startSerial(t, o, keys...)
}

// startSerial is like startWith, for a test that must not run beside the others.
func startSerial(t *testing.T, o harness.Options, keys ...string) shell {
	s := shellAt(t, harness.Start(t, o))
	_, err := s.AWS().CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: new("photos")})
	require.NoError(t, err)
	s.put("photos", keys...)
	return s
}

// shellAt returns the shell of the store's root at a node.
func shellAt(t *testing.T, n *harness.Node) shell {
	return shell{n, t, map[string]string{
		"MINIKV_ENDPOINT": n.REST, "MINIKV_S3_ENDPOINT": n.S3, "TZ": "Asia/Tokyo",
		"MINIKV_ACCESS_KEY": harness.RootUser, "MINIKV_SECRET_KEY": harness.RootPassword,
	}}
}

// with returns a shell that has another value of a variable.
func (s shell) with(name, value string) shell {
	s.env = maps.Clone(s.env)
	s.env[name] = value
	return s
}

// run runs the words of line followed by args, and requires an exit code.
func (s shell) run(code int, line string, args ...string) harness.Ran {
	s.t.Helper()
	r := harness.Command(s.t, s.env, append(strings.Fields(line), args...)...)
	require.Equal(s.t, code, r.Code, "minikv %s %q\n%s%s", line, args, r.Out, r.Err)
	return r
}

// put stores objects whose contents are their keys. Folder markers are empty.
func (s shell) put(bucket string, keys ...string) {
	c := s.AWS()
	for _, key := range keys {
		body := []byte(key)
		if strings.HasSuffix(key, "/") {
			body = nil
		}
		require.NoError(s.t, harness.PutKey(s.t.Context(), c, bucket, key, body))
	}
}

func (s shell) keys(bucket string) []string { return harness.ListKeys(s.t, s.AWS(), bucket) }

// asUser returns the shell of a new user whose policy has the given statements.
func (s shell) asUser(name, statements string) shell {
	s.run(0, "policy add", name, harness.WriteConfig(s.t, `{"Statement":[`+statements+`]}`))
	var key struct{ AccessKeyID, SecretAccessKey string }
	require.NoError(s.t, json.Unmarshal([]byte(s.run(0, "user add --json --policy", name, name).Out), &key))
	return s.with("MINIKV_ACCESS_KEY", key.AccessKeyID).with("MINIKV_SECRET_KEY", key.SecretAccessKey)
}

// tree returns a new directory with private files whose contents are "local".
func tree(t *testing.T, names ...string) string {
	dir := t.TempDir()
	for _, name := range names {
		require.NoError(t, os.MkdirAll(filepath.Dir(dir+"/"+name), 0o700))
		require.NoError(t, os.WriteFile(dir+"/"+name, []byte("local"), 0o600))
	}
	return dir
}

// filesIn returns the contents of the regular files below dir.
func filesIn(t *testing.T, dir string) map[string]string {
	files := map[string]string{}
	require.NoError(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() {
			return err
		}
		b, err := os.ReadFile(dir + "/" + name)
		files[name] = string(b)
		return err
	}))
	return files
}
