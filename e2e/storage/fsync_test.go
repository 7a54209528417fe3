//go:build e2e

package storage

import (
	"bytes"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

func TestASingleProcessWritesAfterItsFsyncPolicyChanged(t *testing.T) {
	t.Parallel()
	if harness.Tiers() {
		t.Skip("a cluster keeps the policy that it was created with")
	}
	n := harness.Start(t, harness.Options{})
	bucket, body := n.Bucket(t), harness.Noise(1, 300_000)
	n.Set("--fsync", "never")
	n.Restart()
	_, err := n.AWS().PutObject(t.Context(), &s3.PutObjectInput{Bucket: &bucket, Key: new("k"), Body: bytes.NewReader(body)})
	require.NoError(t, err)
	require.True(t, bytes.Equal(body, harness.Get(t, n.AWS(), bucket, "k")))
}
