//go:build e2e

package storage

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
	"minikv/internal/ops"
)

// smallObjects writes objects to a bucket and records their bodies, so that check can read them
// back.
type smallObjects struct {
	t      *testing.T
	bucket string
	bodies map[string][]byte
}

func newSmallObjects(t *testing.T, n *harness.Node) *smallObjects {
	return &smallObjects{t, n.Bucket(t), map[string][]byte{}}
}

func (s *smallObjects) put(n *harness.Node, size int) (string, error) {
	key, body := fmt.Sprint("key-", len(s.bodies)), harness.Noise(uint64(len(s.bodies)), size)
	err := harness.PutKey(s.t.Context(), n.AWS(func(o *s3.Options) { o.Retryer = aws.NopRetryer{} }), s.bucket, key, body)
	if err == nil {
		s.bodies[key] = body
	}
	return key, err
}

func (s *smallObjects) mustPut(n *harness.Node, sizes ...int) {
	s.t.Helper()
	for _, size := range sizes {
		_, err := s.put(n, size)
		require.NoError(s.t, err)
	}
}

func (s *smallObjects) check(n *harness.Node) {
	s.t.Helper()
	c := n.AWS(harness.Retries)
	for key, body := range s.bodies {
		require.True(s.t, bytes.Equal(body, harness.Get(s.t, c, s.bucket, key)), key)
	}
}

// awaitMoved waits until the store is healthy and the mover has moved all staged objects to the
// volumes. It returns the counts from the status.
func awaitMoved(t *testing.T, n *harness.Node) *ops.StatusCounts {
	t.Helper()
	return harness.StatusShows(t, n, "no staged object", func(st ops.StatusAnswer) bool {
		return st.Counts != nil && st.Counts.StagedObjects == 0 && st.Health == ops.Healthy
	}).Counts
}

// TestStagingAndBackup checks that a new store keeps only objects of up to 512 bytes in its
// metadata. A backup that was taken while an object was staged must restore that object, even
// though the mover has since written it to the volume.
func TestStagingAndBackup(t *testing.T) {
	t.Parallel()
	if harness.Tiers() {
		t.Skip("looks into the data directory of a single process")
	}
	n := harness.Start(t, harness.Options{Args: []string{"--encrypt=true"}})
	s := newSmallObjects(t, n)
	s.mustPut(n, 0, 1, 512, 513, 4096, 4097)
	harness.RESTAsRoot(t, n, http.MethodPost, "/batch",
		`[{"op":"put","key":"tiny","value":"x"},{"op":"put","key":"larger","value":"`+strings.Repeat("y", 513)+`"}]`)
	require.EqualValues(t, 3, awaitMoved(t, n).InlineObjects)
	require.Contains(t, n.CLI(t, "status").Out, "staged   0 objects")

	file := filepath.Join(t.TempDir(), "backup")
	harness.Eventually(t, 2*time.Minute, "a backup with a staged object", func() error {
		s.mustPut(n, 1000)
		backup := harness.RESTAsRoot(t, n, http.MethodPost, "/admin/v1/backup", "")
		if harness.Metric(t, n, "minikv_staged_bytes") == 0 {
			return errors.New("it was moved meanwhile")
		}
		return os.WriteFile(file, []byte(backup), 0o600)
	})
	awaitMoved(t, n)
	s.check(n)
	require.NoError(t, n.Stop())
	require.NoError(t, os.RemoveAll(filepath.Join(n.Data, "coordinator")))
	r := harness.Command(t, nil, "restore", file, "--data", n.Data)
	require.Zero(t, r.Code, r.Err)

	// With staging off, the mover must still move the objects that were staged in the backup.
	n = harness.Start(t, harness.Options{Data: n.Data, Args: []string{"--staging.mode", "off"}})
	s.check(n)
	s.mustPut(n, 100, 1000)
	harness.StatusShows(t, n, "no staged object", func(st ops.StatusAnswer) bool { return st.Counts.StagedObjects == 0 })
	require.EqualValues(t, 3, harness.Metric(t, n, "minikv_meta_inline_objects"))
	s.check(n)
	operator.RequireIntact(t, n)
}

// TestStagingWithoutVolumes checks that while all volumes are down, objects are staged up to
// staging.backlog and stay readable. After the mover's gateway and the leader are killed, another
// gateway must move them.
func TestStagingWithoutVolumes(t *testing.T) {
	t.Parallel()
	f := harness.StartFleet(t, harness.Plan{Coordinators: 3, Volumes: 3, Gateways: 2, Args: []string{"--staging.backlog", "16KiB", "--shards", "24"}})
	g := f.Gateways()[0]
	s := newSmallObjects(t, g)
	for _, v := range f.Volumes() {
		v.Kill()
	}
	s.mustPut(g, 4096, 4096, 4096, 4096)
	_, err := s.put(g, 4096)
	require.ErrorContains(t, err, "503", "the backlog is full")
	_, err = g.AWS(func(o *s3.Options) { o.Retryer = aws.NopRetryer{} }).CopyObject(t.Context(),
		&s3.CopyObjectInput{Bucket: &s.bucket, Key: new("copy"), CopySource: new(s.bucket + "/key-0")})
	require.ErrorContains(t, err, "503", "a copy does not add to it")
	s.mustPut(g, 100)
	st := harness.StatusShows(t, g, "the mover's failure", func(st ops.StatusAnswer) bool { return len(st.FailingWorkers) == 1 })
	require.EqualValues(t, 16<<10, st.Counts.StagedBytes)
	require.Contains(t, strings.Join(st.Reasons, "\n"), "staged objects cannot be moved")
	s.check(g)

	holder := f.Nodes[st.FailingWorkers[0].Node]
	if holder == g {
		g = f.Gateways()[1]
	}
	holder.Kill()
	leader := f.Leader()
	leader.Kill()
	for _, n := range append(f.Volumes(), leader) {
		require.NoError(t, n.Launch())
	}
	harness.StatusShows(t, g, "no staged object", func(st ops.StatusAnswer) bool {
		return st.Counts != nil && st.Counts.StagedObjects == 0 && len(st.FailingWorkers) == 0
	})
	holder.Run()
	require.EqualValues(t, 1, awaitMoved(t, g).InlineObjects)
	s.check(g)
	operator.RequireIntact(t, g)
}
