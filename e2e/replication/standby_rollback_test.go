//go:build e2e

package replication

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// drSite is one site of a disaster recovery (DR) pair. It is a single-process store that a test can
// roll back to an earlier copy of its data directory.
type drSite struct {
	*harness.Node
	t *testing.T
}

// startDRSite starts the release with the given commit, or the binary under test if that is empty.
func startDRSite(t *testing.T, release string) drSite {
	o := harness.Options{Release: release != "", ReleaseCommit: release, Args: []string{"--reach.allow", "127.0.0.0/8", "--customer-keys-plaintext"}}
	return drSite{harness.Start(t, o), t}
}

var drKeys = []string{"--remote-access-key", harness.RootUser, "--remote-secret-key", harness.RootPassword}

// startDRPair starts a primary site a and a standby site b for the bucket photos. The standby runs
// the binary under test.
func startDRPair(t *testing.T, primaryRelease string) (a, b drSite) {
	a, b = startDRSite(t, primaryRelease), startDRSite(t, "")
	a.create("photos")
	b.replicate(0, "standby photos "+a.S3, drKeys...)
	a.replicate(0, "primary photos --enable-versioning "+b.S3, drKeys...)
	return a, b
}

func (s drSite) create(bucket string) {
	_, err := s.AWS().CreateBucket(s.t.Context(), &s3.CreateBucketInput{Bucket: &bucket})
	require.NoError(s.t, err)
}

func (s drSite) replicate(code int, line string, more ...string) string {
	s.t.Helper()
	r := s.CLI(s.t, append(strings.Fields("replicate "+line), more...)...)
	require.Equal(s.t, code, r.Code, "%s: %s%s", line, r.Out, r.Err)
	return r.Out + r.Err
}

// write overwrites the key "state" n times, and returns the bodies. All writes use one key, so that
// a site that was rolled back reuses that key's version IDs for different data.
func (s drSite) write(name string, n int) (bodies []string) {
	s.t.Helper()
	for i := range n {
		bodies = append(bodies, fmt.Sprint(name, " ", i))
		_, err := drWrite{"state", bodies[i]}.send(s.t.Context(), s.AWS())
		require.NoError(s.t, err)
	}
	return bodies
}

// bodies returns the bodies of all versions of the key "state" in a bucket.
func (s drSite) bodies(bucket string) (all []string) {
	s.t.Helper()
	l, err := s.AWS().ListObjectVersions(s.t.Context(), &s3.ListObjectVersionsInput{Bucket: &bucket, Prefix: aws.String("state")})
	require.NoError(s.t, err)
	for _, v := range l.Versions {
		got, err := s.AWS().GetObject(s.t.Context(), &s3.GetObjectInput{Bucket: &bucket, Key: v.Key, VersionId: v.VersionId})
		require.NoError(s.t, err)
		body, err := io.ReadAll(got.Body)
		require.NoError(s.t, err)
		all = append(all, string(body))
	}
	return all
}

func (s drSite) wait() { s.t.Helper(); s.replicate(0, "wait photos --timeout 100s") }

// archive stops the site, copies its data directory, and starts the site again. The returned
// function kills the site and replaces the data directory with that copy.
func (s drSite) archive() (putBack func()) {
	require.NoError(s.t, s.Stop())
	copied := filepath.Join(s.t.TempDir(), "archive")
	copyDir := func(from, to string) {
		out, err := exec.CommandContext(s.t.Context(), "cp", "-Rp", from, to).CombinedOutput() // cp keeps sparse files sparse
		require.NoError(s.t, err, "%s", out)
	}
	copyDir(s.Data, copied)
	s.Run()
	return func() {
		s.Kill()
		require.NoError(s.t, os.RemoveAll(s.Data))
		copyDir(copied, s.Data)
	}
}

func (s drSite) awaitStatus(text string) {
	s.t.Helper()
	harness.Eventually(s.t, time.Minute, "the status says "+text, func() error {
		if r := s.CLI(s.t, "replicate", "status"); !strings.Contains(r.Out, text) {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
}

func (s drSite) requireEqual(standby drSite) {
	s.t.Helper()
	s.wait()
	standby.wait()
	s.replicate(0, "verify photos --deep")
	require.Equal(s.t, drVersions(s.t, s.Node, "photos"), drVersions(s.t, standby.Node, "photos"))
}

// TestStandbyIsRolledBack checks that a planned switch immediately after a rollback of the standby
// loses no acknowledged write (I34).
func TestStandbyIsRolledBack(t *testing.T) {
	t.Parallel()
	a, b := startDRPair(t, "")
	acked := a.write("before", 3)
	a.wait()
	putBack := b.archive()
	// Both rounds roll the standby back to the same copy.
	for round, writes := range []int{1, 15} {
		acked = append(acked, a.write(fmt.Sprint("round ", round), writes)...)
		a.wait()
		putBack()
		b.Run()
		if round == 0 {
			a.wait()
			require.ElementsMatch(t, acked, b.bodies("photos"))
		}
	}
	a.replicate(0, "switch photos")
	require.ElementsMatch(t, acked, b.bodies("photos"))
	b.requireEqual(a)
}
