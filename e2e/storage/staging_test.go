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
