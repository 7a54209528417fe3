//go:build e2e && long

package migration

import (
	"fmt"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/s3server"
)

// TestImportFromAnotherServer imports a bucket from VersityGW, whose responses differ in detail
// from those of minikv and MinIO. The copy must be complete, and so must an export back to
// VersityGW.
func TestImportFromAnotherServer(t *testing.T) {
	t.Parallel()
	s := storePair{s3server.VersityGW(t).Node, harness.Start(t, harness.Options{})}
	there, here := s.from.AWS(harness.Retries), s.to.AWS(harness.Retries)
	bucket := s.from.Bucket(t)
	fillPlain(t, there, bucket, 60, types.ChecksumAlgorithmCrc32, types.StorageClassStandardIa)
	policy := `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::` + bucket + `/*"}]}`
	_, err := there.PutBucketPolicy(t.Context(), &s3.PutBucketPolicyInput{Bucket: &bucket, Policy: &policy})
	require.NoError(t, err)

	want := portableProperties(t, there, bucket)
	m := s.report(t, 0, "import", "--from", s.from.S3)
	require.EqualValues(t, len(want), m.Buckets[0].Copied)
	require.Zero(t, m.Buckets[0].OtherETag)
	require.Equal(t, want, portableProperties(t, here, bucket))
	got, err := here.GetBucketPolicy(t.Context(), &s3.GetBucketPolicyInput{Bucket: &bucket})
	require.NoError(t, err)
	require.JSONEq(t, policy, *got.Policy)

	// A later run copies the objects that changed at the source and, with --delete, also its
	// deletions.
	require.NoError(t, harness.PutKey(t.Context(), there, bucket, "random/001", []byte("newer")))
	_, err = there.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: &bucket, Key: aws.String("random/002")})
	require.NoError(t, err)
	m = s.report(t, 0, "import", "--from", s.from.S3, "--delete")
	require.Equal(t, []int64{1, 1}, []int64{m.Buckets[0].Copied, m.Buckets[0].Deleted})
	want = portableProperties(t, there, bucket)
	require.Equal(t, want, portableProperties(t, here, bucket))

	out := storePair{s.to, s.from}
	out.report(t, 0, "export", "--to", s.from.S3, "--bucket", bucket+"=back")
	require.Equal(t, want, portableProperties(t, there, "back"))
}

// TestImportOfForeignVersions checks that the versions of a VersityGW bucket are imported in their
// original order.
func TestImportOfForeignVersions(t *testing.T) {
	t.Parallel()
	s := storePair{s3server.VersityGW(t).Node, harness.Start(t, harness.Options{})}
	there := s.from.AWS(harness.Retries)
	bucket := s.from.Bucket(t)
	_, err := there.PutBucketVersioning(t.Context(), &s3.PutBucketVersioningInput{
		Bucket: &bucket, VersioningConfiguration: &types.VersioningConfiguration{Status: types.BucketVersioningStatusEnabled},
	})
	require.NoError(t, err)
	for i := range 20 {
		require.NoError(t, harness.PutKey(t.Context(), there, bucket, fmt.Sprint("k", i%4), []byte(strings.Repeat("v", i))))
	}
	m := s.report(t, 0, "import", "--from", s.from.S3, "--versions")
	require.EqualValues(t, 20, m.Buckets[0].Copied)
	require.Equal(t, versionsOf(t, s.from, bucket), versionsOf(t, s.to, bucket))
}

func TestExportOfEveryChecksumToVersityGW(t *testing.T) {
	t.Parallel()
	testExportTo(t, fullProduct(s3server.VersityGW(t).S3))
}
