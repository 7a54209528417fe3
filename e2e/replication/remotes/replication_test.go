//go:build e2e

package remotes

import (
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/replicated"
)

// TestReplicateToMinikv checks that minikv replicate add copies the existing objects and all later
// changes to another minikv store, and that minikv replicate verify finds differences.
func TestReplicateToMinikv(t *testing.T) {
	t.Parallel()
	r := replicated.New(t, replicated.StartSource(t), harness.Start(t, harness.Options{}))
	r.Put(r.Here, "existing/ä +%&", "existing", replicated.WithHeadersAndTags)
	r.Put(r.Here, "deleted", "deleted")
	r.Put(r.Here, "renamed", "renamed")
	r.Add()

	r.Put(r.Here, "empty", "")
	r.Put(r.Here, "large", string(harness.Noise(1, 300<<10)))
	r.Put(r.Here, "encrypted", "secret", func(in *s3.PutObjectInput) { in.ServerSideEncryption = types.ServerSideEncryptionAes256 })
	r.Put(r.Here, "overwritten", "first")
	r.Put(r.Here, "overwritten", "second")
	r.Tag(r.Here, "large", "added", "later")
	r.Remove(r.Here, "deleted")
	_, err := r.Here.RenameObject(t.Context(), &s3.RenameObjectInput{Bucket: &r.Bucket, Key: aws.String("overwritten"), RenameSource: aws.String("renamed")})
	require.NoError(t, err)
	r.Wait()
	r.RequireEqual()
	require.Equal(t, types.ReplicationStatusCompleted, r.Head(r.Here, "large").ReplicationStatus)
	require.Equal(t, types.ReplicationStatusReplica, r.Head(r.There, "large").ReplicationStatus)
	require.Equal(t, types.ServerSideEncryptionAes256, r.Head(r.There, "encrypted").ServerSideEncryption)
	require.Equal(t, *r.Head(r.Here, "existing/ä +%&").ChecksumSHA256, *r.Head(r.There, "existing/ä +%&").ChecksumSHA256)

	r.PlantDifferences()
	require.NotContains(t, r.Run(0, "remote", "ls", "--json"), harness.RootPassword)
}
