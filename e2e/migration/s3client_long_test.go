//go:build e2e && long

package migration

import (
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/s3server"
)

func TestS3ClientWithOtherServers(t *testing.T) {
	for name, start := range map[string]func(*testing.T) product{
		"MinIO": func(t *testing.T) product { return fullProduct(s3server.MinIO(t).S3) }, "SeaweedFS": seaweedFS, "Garage": garage,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := start(t)
			testS3Client(t, p)
			t.Run("replication", func(t *testing.T) { testReplicationTo(t, p) })
			t.Run("import", func(t *testing.T) { testImportFrom(t, p) })
			t.Run("export", func(t *testing.T) { testExportTo(t, p) })
			t.Run("encrypted export", func(t *testing.T) { testEncryptedExportTo(t, p, name != "Garage") })
		})
	}
}

// testEncryptedExportTo checks that an encrypted object is written encrypted or not at all. Garage
// accepts the header that asks for encryption, but ignores it.
func testEncryptedExportTo(t *testing.T, p product, encrypts bool) {
	n := harness.Start(t, harness.Options{})
	bucket, key, target := n.Bucket(t), "secret", p.newBucket(t, "encrypted-export", false)
	_, err := n.AWS().PutObject(t.Context(), &s3.PutObjectInput{
		Bucket: &bucket, Key: &key, Body: strings.NewReader("secret"), ServerSideEncryption: types.ServerSideEncryptionAes256,
	})
	require.NoError(t, err)
	env := storePair{n, n}.env()
	env["AWS_ACCESS_KEY_ID"], env["AWS_SECRET_ACCESS_KEY"] = p.accessKey, p.secretKey
	export := []string{"export", "--to", p.url, "--bucket", bucket + "=" + target.Name}
	r := harness.Command(t, env, export...)
	if !encrypts {
		require.Empty(t, harness.ListKeys(t, target.Client.SDK, target.Name))
		require.Equal(t, 8, r.Code)
		require.Contains(t, r.Out+r.Err, "the target cannot encrypt")
		r = harness.Command(t, env, append(export, "--accept-loss", "encryption")...)
	}
	require.Zero(t, r.Code, "%s%s", r.Out, r.Err)
	copied, err := target.Client.SDK.HeadObject(t.Context(), &s3.HeadObjectInput{Bucket: &target.Name, Key: &key})
	require.NoError(t, err)
	require.Equal(t, encrypts, copied.ServerSideEncryption != "")
	uploads, err := target.Client.SDK.ListMultipartUploads(t.Context(), &s3.ListMultipartUploadsInput{Bucket: &target.Name})
	require.NoError(t, err)
	require.Empty(t, uploads.Uploads)
}

// testImportFrom checks that the import of a private bucket reports no loss.
func testImportFrom(t *testing.T, p product) {
	s := storePair{&harness.Node{S3: p.url}, harness.Start(t, harness.Options{})}
	bucket := p.newBucket(t, "imported", false)
	require.NoError(t, harness.PutKey(t.Context(), bucket.Client.SDK, bucket.Name, "a/b", []byte("content")))
	env := s.env()
	env["AWS_ACCESS_KEY_ID"], env["AWS_SECRET_ACCESS_KEY"] = p.accessKey, p.secretKey
	r := harness.Command(t, env, "import", "--from", p.url, "--bucket", bucket.Name)
	require.Zero(t, r.Code, "%s%s", r.Out, r.Err)
	require.Equal(t, []string{"a/b"}, harness.ListKeys(t, s.to.AWS(), bucket.Name))
}
