//go:build !e2e

package s3

import (
	"slices"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/gateway/objects"
)

// TestVerifyReadsVersions checks that VerifyContents reports corrupt data in a noncurrent version,
// whether or not the version is encrypted.
func TestVerifyReadsVersions(t *testing.T) {
	x := startSSEFixture(t)
	_, err := x.c.PutBucketVersioning(t.Context(), &s3.PutBucketVersioningInput{
		Bucket: x.bucket, VersioningConfiguration: &types.VersioningConfiguration{Status: types.BucketVersioningStatusEnabled},
	})
	require.NoError(t, err)
	var want []string
	for _, way := range x.modes[:2] {
		x.Blobs.Change = func(b []byte) []byte { b[0] ^= 1; return b }
		wrong := x.put(way.name, noise(1, 200_000), way)
		x.Blobs.Change = nil
		x.put(way.name, noise(2, 200_000), way)
		for _, kind := range map[string][]string{"plain": {"checksum", "etag"}, "store": {"unread"}}[way.name] {
			want = append(want, way.name+" "+*wrong.VersionId+" "+kind)
		}
		_, err = x.c.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: x.bucket, Key: &way.name})
		require.NoError(t, err)
	}
	var found []string
	did, err := x.Objects.VerifyContents(t.Context(), objects.ContentsOptions{}, func(w objects.WrongContent) error {
		found = append(found, w.Key+" "+w.Version+" "+w.Kind)
		return nil
	}, func(objects.Contents) error { return nil })
	require.NoError(t, err)
	slices.Sort(found)
	require.Equal(t, want, found)
	require.Equal(t, objects.Contents{Buckets: 1, Objects: 3, Bytes: did.Bytes, Wrong: 1, Unread: 1}, did)
}
