//go:build !e2e

package s3

import (
	"net/http"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/inproc"
)

// TestS3APIStorageClasses checks that an object's storage class is stored as a label, and returned
// by every operation that describes the object.
func TestS3APIStorageClasses(t *testing.T) {
	t.Parallel()
	p := inproc.Start(t)
	c, b := p.Bucket()
	ctx := t.Context()
	put := func(key string, class types.StorageClass) error {
		_, err := c.PutObject(ctx, &s3.PutObjectInput{Bucket: b, Key: &key, Body: strings.NewReader("x"), StorageClass: class,
			Metadata: map[string]string{"color": "blue"}})
		return err
	}
	wants := func(key string, want types.StorageClass) {
		t.Helper()
		head, err := c.HeadObject(ctx, &s3.HeadObjectInput{Bucket: b, Key: &key})
		require.NoError(t, err)
		got, err := c.GetObject(ctx, &s3.GetObjectInput{Bucket: b, Key: &key})
		require.NoError(t, err)
		require.NoError(t, got.Body.Close())
		inHeader := want
		if want == types.StorageClassStandard {
			inHeader = ""
		}
		require.Equal(t, inHeader, head.StorageClass, key)
		require.Equal(t, inHeader, got.StorageClass, key)
		require.Equal(t, "blue", head.Metadata["color"], key)
		attrs, err := c.GetObjectAttributes(ctx, &s3.GetObjectAttributesInput{Bucket: b, Key: &key,
			ObjectAttributes: []types.ObjectAttributes{types.ObjectAttributesStorageClass}})
		require.NoError(t, err)
		require.Equal(t, want, attrs.StorageClass, key)
		list, err := c.ListObjectsV2(ctx, &s3.ListObjectsV2Input{Bucket: b, Prefix: &key})
		require.NoError(t, err)
		require.EqualValues(t, want, list.Contents[0].StorageClass, key)
		versions, err := c.ListObjectVersions(ctx, &s3.ListObjectVersionsInput{Bucket: b, Prefix: &key})
		require.NoError(t, err)
		require.EqualValues(t, want, versions.Versions[0].StorageClass, key)
	}

	for _, class := range types.StorageClass("").Values() {
		switch err := put(string(class), class); class {
		case types.StorageClassStandard, types.StorageClassReducedRedundancy, types.StorageClassStandardIa, types.StorageClassOnezoneIa,
			types.StorageClassIntelligentTiering, types.StorageClassGlacierIr:
			require.NoError(t, err)
			wants(string(class), class)
		case types.StorageClassGlacier, types.StorageClassDeepArchive:
			requireStatus(t, err, http.StatusNotImplemented, "NotImplemented")
			require.ErrorContains(t, err, string(class))
		default:
			requireStatus(t, err, http.StatusBadRequest, "InvalidStorageClass")
		}
	}
	requireStatus(t, put("k", "CHEAP"), http.StatusBadRequest, "InvalidStorageClass")

	copied := func(from, to string, class types.StorageClass, change ...func(*s3.CopyObjectInput)) {
		t.Helper()
		in := &s3.CopyObjectInput{Bucket: b, Key: &to, CopySource: aws.String(*b + "/" + from), StorageClass: class}
		for _, f := range change {
			f(in)
		}
		_, err := c.CopyObject(ctx, in)
		require.NoError(t, err)
	}
	copied("STANDARD_IA", "copy", "") // A copy does not inherit the storage class of its source.
	wants("copy", types.StorageClassStandard)
	copied("copy", "copy", types.StorageClassGlacierIr)
	wants("copy", types.StorageClassGlacierIr)
	copied("copy", "copy", types.StorageClassOnezoneIa, func(in *s3.CopyObjectInput) { in.ChecksumAlgorithm = types.ChecksumAlgorithmSha1 })
	wants("copy", types.StorageClassOnezoneIa)
	copied("copy", "copy", types.StorageClassStandardIa, func(in *s3.CopyObjectInput) {
		in.MetadataDirective, in.Metadata = types.MetadataDirectiveReplace, map[string]string{"color": "blue"}
	})
	wants("copy", types.StorageClassStandardIa)

	u := harness.NewUpload(t, c, b, "parts", func(in *s3.CreateMultipartUploadInput) {
		in.StorageClass, in.Metadata = types.StorageClassReducedRedundancy, map[string]string{"color": "blue"}
	})
	u.Must(1, []byte("x"))
	parts, err := c.ListParts(ctx, &s3.ListPartsInput{Bucket: b, Key: &u.Key, UploadId: u.ID})
	require.NoError(t, err)
	require.Equal(t, types.StorageClassReducedRedundancy, parts.StorageClass)
	uploads, err := c.ListMultipartUploads(ctx, &s3.ListMultipartUploadsInput{Bucket: b})
	require.NoError(t, err)
	require.Equal(t, types.StorageClassReducedRedundancy, uploads.Uploads[0].StorageClass)
	_, err = u.Complete()
	require.NoError(t, err)
	wants("parts", types.StorageClassReducedRedundancy)
}
