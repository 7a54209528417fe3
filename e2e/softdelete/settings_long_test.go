//go:build e2e && long

package softdelete

import (
	"net/http"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
	"minikv/e2e/internal/s3test"
	"minikv/internal/object"
)

// TestUndoOfTheConfigurationInAnUpgradedStore restores buckets whose configuration was changed
// under release 599c349. That release did not record who made such changes, so the restore must
// report that it cannot revert them.
func TestUndoOfTheConfigurationInAnUpgradedStore(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Release: true, ReleaseCommit: harness.ThirdRelease})
	c := n.AWS(harness.Retries)
	key, secret := addUser(t, n, "app", "readwrite")
	leaked := n.AWSAs(key, secret, harness.Retries)
	makeBucket(t, c, "photos", map[string]string{"a": "a"})
	makeBucket(t, c, "plain", map[string]string{"a": "a"})
	then := nextSecond(t)
	putExpiry(t, leaked, "photos", 1)
	s3test.DeleteAll(t, leaked, "photos", "a")
	s3test.DeleteAll(t, leaked, "plain", "a")
	require.NoError(t, n.Stop())
	n.SetRelease(false)
	n.Run()

	operator.Run(t, n, 0, "undo", "restore", "plain", "--to", then, "--key", key, "--yes")
	require.Empty(t, configOf(t, c, object.Alias("plain", then)))
	require.Contains(t, operator.Run(t, n, 8, "undo", "restore", "photos", "--to", then, "--key", key, "--yes"), "not reverted: the setting configuration")
	_, err := c.GetBucketLifecycleConfiguration(t.Context(), &s3.GetBucketLifecycleConfigurationInput{Bucket: new(object.Alias("photos", then))})
	harness.RequireStatus(t, err, http.StatusNotFound, "NoSuchBucket")
	then = nextSecond(t)
	putExpiry(t, leaked, "photos", 2)
	operator.Run(t, n, 0, "undo", "restore", "photos", "--to", then, "--key", key, "--yes")
	require.Equal(t, "1d", configOf(t, c, "photos"))
	operator.RequireIntact(t, n)
}
