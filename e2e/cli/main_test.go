//go:build e2e

// Package cli tests the command line as a new user meets it: the commands for buckets and objects,
// the spellings of buckets, times and switches, and the hints after common mistakes.
//
// The package has only tests. Begin reading at main_test.go, which has their helpers.
package cli

import (
	"maps"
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
	n := harness.Start(t, o)
	s := shell{n, t, map[string]string{
		"MINIKV_ENDPOINT": n.REST, "MINIKV_S3_ENDPOINT": n.S3, "TZ": "Asia/Tokyo",
		"MINIKV_ACCESS_KEY": harness.RootUser, "MINIKV_SECRET_KEY": harness.RootPassword,
	}}
	_, err := n.AWS().CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: new("photos")})
	require.NoError(t, err)
	s.put("photos", keys...)
	return s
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
