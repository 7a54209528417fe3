//go:build e2e && long

package softdelete

import (
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/disktest"
)

// On a full disk, soft delete must evict the oldest kept objects gradually, so that the space of
// deleted objects can be written again (I11).
func TestSoftDeleteFreesSpaceOnFullDisk(t *testing.T) {
	n := harness.Start(t, harness.Options{Data: filepath.Join(disktest.MountSmall(t, 640<<20), "data"),
		Args: []string{"--soft-delete.limit=1GiB"}})
	c, bucket, body := n.AWS(), n.Bucket(t), harness.Noise(1, 4<<20)
	put := func(prefix string, i int) error {
		return harness.PutKey(t.Context(), c, bucket, fmt.Sprintf("%s/%03d", prefix, i), body)
	}
	var fit int
	for put("old", fit) == nil {
		fit++
	}
	harness.RequireStatus(t, put("old", fit), 507, "InsufficientStorage")
	for i := range fit {
		_, err := c.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: &bucket, Key: new(fmt.Sprintf("old/%03d", i))})
		require.NoError(t, err)
	}
	began, refused := time.Now(), 0
	write := func(i int) {
		harness.Eventually(t, 2*time.Minute, "room for a write", func() error {
			err := put("new", i)
			if err != nil {
				refused++
			}
			return err
		})
	}
	write(0)
	kept := harness.Metric(t, n, "minikv_soft_delete_objects")
	t.Logf("writes work again after %v, and %v of %d objects are still kept", time.Since(began), kept, fit)
	require.Positive(t, kept)
	for i := 1; i < fit*3/4; i++ {
		write(i)
	}
	t.Logf("%v for three quarters, with %d refusals; %v are kept", time.Since(began), refused, harness.Metric(t, n, "minikv_soft_delete_objects"))
	require.Positive(t, harness.Metric(t, n, "minikv_soft_delete_evicted_total"))
	require.Contains(t, n.Ask(t, "status").Out, "cut the soft delete period")
}

// The keys and small objects that soft delete keeps are stored in the metadata, where they are
// limited to a tenth of the disk.
func TestSoftDeleteLimitsItsMetadata(t *testing.T) {
	const disk, keys = 640 << 20, 500
	n := harness.Start(t, harness.Options{Data: filepath.Join(disktest.MountSmall(t, disk), "data")})
	puts := make([]string, keys)
	for i := range puts {
		puts[i] = fmt.Sprintf(`{"op":"put","key":"%d%s","value":"v"}`, i, strings.Repeat("k", 900))
	}
	harness.Eventually(t, 2*time.Minute, "that writes push out kept objects", func() error {
		harness.RESTAsRoot(t, n, http.MethodPost, "/batch", "["+strings.Join(puts, ",")+"]")
		if harness.Metric(t, n, "minikv_soft_delete_evicted_total") == 0 {
			return errors.New("none yet")
		}
		return nil
	})
	harness.Eventually(t, time.Minute, "the limit", func() error {
		if kept := harness.Metric(t, n, "minikv_soft_delete_metadata_bytes"); kept > disk/10*1.1 || kept < disk/20 {
			return fmt.Errorf("%v bytes are kept", kept)
		}
		return nil
	})
}
