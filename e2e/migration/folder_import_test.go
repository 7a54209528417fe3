//go:build e2e

package migration

import (
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/minio/miniofolder"
	"minikv/internal/testutil/foldertest"
)

// sampleFolder has a user, a versioned bucket, and one with the name of the REST API's bucket.
func sampleFolder() *foldertest.Folder {
	f := foldertest.New(foldertest.Layout{Data: 2, Parity: 2})
	f.User("ann", "secret-of-ann", "readwrite")
	f.Bucket("photos", foldertest.Versioning("Suspended"))
	f.Put("photos", "a &é+",
		foldertest.Version{UUID: foldertest.UUID(1), Data: harness.Noise(1, 300_000), Modified: foldertest.Epoch},
		foldertest.Version{UUID: foldertest.UUID(2), DeleteMarker: true},
		foldertest.Version{Data: []byte("current"), Encrypted: true, Metadata: map[string]string{"X-Amz-Tagging": "z=1&a=2"}})
	f.Bucket("minikv", foldertest.Versioning("Enabled"))
	f.Put("minikv", "k", foldertest.Version{Parts: []foldertest.Part{{Number: 3, Data: []byte("part")}}})
	return f
}

func requireSample(t *testing.T, n *harness.Node) {
	t.Helper()
	ann := n.AWSAs("ann", "secret-of-ann")
	require.Equal(t, "current", string(harness.Get(t, ann, "photos", "a &é+")))
	require.Equal(t, "part", string(harness.Get(t, ann, "minikv", "k")))
	oldest, err := ann.HeadObject(t.Context(), &s3.HeadObjectInput{
		Bucket: aws.String("photos"), Key: aws.String("a &é+"), VersionId: aws.String(foldertest.VersionID(foldertest.UUID(1))),
	})
	require.NoError(t, err)
	require.WithinDuration(t, foldertest.Epoch, *oldest.LastModified, 0)
	require.Empty(t, oldest.Metadata)
}

// folderImporter returns a function that imports f, checks the exit code and returns the output.
func folderImporter(t *testing.T, f *foldertest.Folder, to *harness.Node) func(code int, flags ...string) string {
	dir := t.TempDir()
	_, err := f.Write(dir)
	require.NoError(t, err)
	env := storePair{to: to}.env()
	env["MINIO_KMS_SECRET_KEY"] = foldertest.KMSKey
	return func(code int, flags ...string) string {
		t.Helper()
		r := harness.Command(t, env, append([]string{"import", "--from", dir + "/disk{1...3}", dir + "/disk4"}, flags...)...)
		require.Equal(t, code, r.Code, "%s%s", r.Out, r.Err)
		return r.Out + r.Err
	}
}

func TestFolderImportNamesDamageUntilItIsAccepted(t *testing.T) {
	t.Parallel()
	f, settings := foldertest.New(foldertest.Layout{Data: 2, Parity: 2}), foldertest.Versioning("Enabled")
	settings.Lifecycle = []byte("<LifecycleConfiguration><Rule><Status>Enabled</Status><Prefix>tmp/</Prefix>" +
		"<Expiration><Days>1</Days></Expiration></Rule></LifecycleConfiguration>")
	f.Bucket("photos", settings)
	good := func(n int) foldertest.Version {
		return foldertest.Version{UUID: foldertest.UUID(n), Data: []byte("good")}
	}
	f.Put("photos", "etag", good(1), foldertest.Version{Data: []byte("bad"), Metadata: map[string]string{"etag": strings.Repeat("a", 32)}}, good(2))
	f.Put("photos", "shards", good(1), foldertest.Version{Data: harness.Noise(1, 1_500_000)})
	for _, drive := range f.Drives {
		for name, file := range drive {
			if strings.HasSuffix(name, "/part.1") {
				file.Data[len(file.Data)-1] ^= 1
			}
		}
	}
	n := harness.Start(t, harness.Options{})
	run, client, bucket := folderImporter(t, f, n), n.AWS(), aws.String("photos")

	out := run(8)
	for _, key := range []string{"etag", "shards"} {
		require.Contains(t, out, "not copied: photos/"+key+": damaged")
		_, err := client.GetObject(t.Context(), &s3.GetObjectInput{Bucket: bucket, Key: &key})
		harness.RequireStatus(t, err, 404, "NoSuchKey")
	}
	_, err := client.GetBucketLifecycleConfiguration(t.Context(), &s3.GetBucketLifecycleConfigurationInput{Bucket: bucket})
	harness.RequireStatus(t, err, 404, "NoSuchLifecycleConfiguration")

	run(0, "--accept-loss", "damaged")
	run(0, "--accept-loss", "damaged")
	run(0, "--accept-loss", "damaged", "--verify")
	require.Equal(t, []string{"etag"}, harness.ListKeys(t, client, "photos"), "no older version becomes current")
	all, err := client.ListObjectVersions(t.Context(), &s3.ListObjectVersionsInput{Bucket: bucket})
	require.NoError(t, err)
	require.Len(t, all.Versions, 3)
}

func TestFolderImportGivesNoRightsForUnreadableFiles(t *testing.T) {
	t.Parallel()
	f := sampleFolder()
	f.System("buckets/photos/.metadata.bin", []byte("damaged"))
	f.System("config/iam/policies/deny/policy.json", []byte("{"))
	n := harness.Start(t, harness.Options{})
	require.Contains(t, folderImporter(t, f, n)(8, "--users"), "--accept-loss bucket-settings,users\n")
	require.Equal(t, "current", string(harness.Get(t, n.AWS(), "photos", "a &é+")))
	harness.RequireStatus(t, harness.PutKey(t.Context(), n.AWS(), "photos", "new", nil), 403, "AccessDenied")
	harness.RequireStatus(t, harness.PutKey(t.Context(), n.AWSAs("ann", "secret-of-ann"), "minikv", "new", nil), 403, "InvalidAccessKeyId")
}

func TestImportedKMSKeyNeedsNoAllow(t *testing.T) {
	t.Parallel()
	f := sampleFolder()
	f.Bucket("sealed", miniofolder.Settings{Encryption: []byte("<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>" +
		"<SSEAlgorithm>aws:kms</SSEAlgorithm><KMSMasterKeyID>test-key</KMSMasterKeyID></ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>")})
	f.ServiceAccount("reader", "secret-of-reader", "ann", `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:GetObject"],"Resource":["arn:aws:s3:::*"]}]}`)
	f.Policy("no-keys", `{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Action":["kms:*"],"Resource":["*"]}]}`)
	f.User("denied", "secret-of-denied", "readwrite", "no-keys")
	f.User("nobody", "secret-of-nobody")
	n := harness.Start(t, harness.Options{})
	folderImporter(t, f, n)(0, "--users")
	require.NoError(t, harness.PutKey(t.Context(), n.AWSAs("ann", "secret-of-ann"), "sealed", "k", []byte("text")))
	require.Equal(t, "text", string(harness.Get(t, n.AWSAs("reader", "secret-of-reader"), "sealed", "k")))
	for _, user := range []string{"denied", "nobody"} {
		_, err := n.AWSAs(user, "secret-of-"+user).GetObject(t.Context(), &s3.GetObjectInput{Bucket: aws.String("sealed"), Key: aws.String("k")})
		harness.RequireStatus(t, err, 403, "AccessDenied")
	}
}
