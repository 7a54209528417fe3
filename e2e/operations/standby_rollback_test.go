//go:build e2e

package operations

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

// drSite is a store in one process, whose data directory can be copied and put back.
type drSite struct {
	*harness.Node
	t *testing.T
}

func startDRSite(t *testing.T, release bool) drSite {
	return drSite{harness.Start(t, harness.Options{Release: release, Args: []string{"--reach.allow", "127.0.0.0/8"}}), t}
}

var drKeys = []string{"--remote-access-key", harness.RootUser, "--remote-secret-key", harness.RootPassword}

// startDRPair starts a primary and its standby, each with the last release or with this one.
func startDRPair(t *testing.T, primaryRelease, standbyRelease bool) (a, b drSite) {
	a, b = startDRSite(t, primaryRelease), startDRSite(t, standbyRelease)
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

// write overwrites one key n times, so that a rolled-back site gives its version ids to other data.
// It returns the bodies.
func (s drSite) write(name string, n int) (bodies []string) {
	s.t.Helper()
	for i := range n {
		bodies = append(bodies, fmt.Sprint(name, " ", i))
		_, err := drWrite{"state", bodies[i]}.send(s.t.Context(), s.AWS())
		require.NoError(s.t, err)
	}
	return bodies
}

// bodies reads all versions of the key that write writes.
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

// archive copies the data directory. The function that it returns stops the site, and puts the copy
// back.
func (s drSite) archive() (putBack func()) {
	require.NoError(s.t, s.Stop())
	copied := filepath.Join(s.t.TempDir(), "archive")
	copyDir := func(from, to string) {
		out, err := exec.CommandContext(s.t.Context(), "cp", "-Rp", from, to).CombinedOutput() // it keeps holes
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

// I34: a switch right after the rollback of the standby loses nothing.
func TestStandbyIsRolledBack(t *testing.T) {
	t.Parallel()
	a, b := startDRPair(t, false, false)
	acked := a.write("before", 3)
	a.wait()
	putBack := b.archive()
	for round, writes := range []int{1, 15} { // the same copy is put back twice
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

// I34: whichever site the operator chooses, each write stays in the bucket or is saved.
func TestStandbyOfARolledBackPrimary(t *testing.T) {
	t.Parallel()
	for _, keepRestored := range []bool{false, true} {
		t.Run(fmt.Sprint("keep the restored state: ", keepRestored), func(t *testing.T) {
			t.Parallel()
			a, b := startDRPair(t, false, false)
			common := a.write("common", 2)
			a.wait()
			putBack := a.archive()
			lost := a.write("lost", 30)
			a.wait()
			b.Kill()
			putBack()
			a.Run()
			again := a.write("again", 60) // the log passes its old length; clients do not wait for the standby
			before := drVersions(t, a.Node, "photos")
			b.Run()
			reused := 0
			for id, version := range drVersions(t, b.Node, "photos") {
				if before[id] != "" && before[id][:40] != version[:40] {
					reused++
				}
			}
			require.Positive(t, reused, "the test needs version ids that were used twice")
			a.awaitStatus("this site was rolled back")
			require.Contains(t, a.replicate(1, "switch photos"), "diverged")
			require.Equal(t, 8, a.CLI(t, "status").Code)
			require.ElementsMatch(t, append(lost, common...), b.bodies("photos"))

			primary, other, kept, saved := b, a, lost, again
			if keepRestored {
				primary, other, kept, saved = a, b, again, lost
			}
			primary.replicate(0, "promote photos --force")
			other.replicate(0, "rejoin photos --save-in saved")
			primary.requireEqual(other)
			require.ElementsMatch(t, append(kept, common...), other.bodies("photos"))
			require.ElementsMatch(t, saved, other.bodies("saved"))
			primary.replicate(0, "switch photos")
		})
	}
}
