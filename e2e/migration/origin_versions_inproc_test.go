//go:build !e2e

package migration

import (
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// TestOriginNullVersion checks that an object at the origin acts as the null version of its key in
// a versioned bucket. It can be read and deleted by that version ID, even after an overwrite.
func TestOriginNullVersion(t *testing.T) {
	m := startStorePair(t)
	ctx, null := t.Context(), aws.String("null")
	b := m.createBucket("bkt", func(b *string) {
		for _, key := range []string{"deleted", "replaced"} {
			_, err := m.sourceClient.PutObject(ctx, &s3.PutObjectInput{Bucket: b, Key: &key, Body: strings.NewReader("old")})
			require.NoError(t, err)
		}
		_, err := m.destClient.PutBucketVersioning(ctx, &s3.PutBucketVersioningInput{
			Bucket: b, VersioningConfiguration: &types.VersioningConfiguration{Status: types.BucketVersioningStatusEnabled},
		})
		require.NoError(t, err)
	})
	_, err := m.destClient.PutObject(ctx, &s3.PutObjectInput{Bucket: b, Key: aws.String("replaced"), Body: strings.NewReader("new")})
	require.NoError(t, err)
	got, _ := getString(t, m.destClient, &s3.GetObjectInput{Bucket: b, Key: aws.String("replaced"), VersionId: null})
	require.Equal(t, "old", got)
	_, err = m.destClient.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: b, Key: aws.String("deleted"), VersionId: null})
	require.NoError(t, err)
	_, err = m.destClient.GetObject(ctx, &s3.GetObjectInput{Bucket: b, Key: aws.String("deleted")})
	harness.RequireStatus(t, err, 404, "NoSuchKey")
}
