//go:build e2e

package migration

import (
	"bytes"
	"crypto/tls"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
	"minikv/internal/ops"
	"minikv/internal/testutil/testenv"
)

func storeSettings(t *testing.T, n *harness.Node) (s ops.StoreSettings) {
	require.NoError(t, n.Operate(ops.StoreShow.Name, ops.None{}, &s))
	return s
}

func TestOnlyANewStoreGetsMinIOsSettings(t *testing.T) {
	t.Parallel()
	drive := t.TempDir()
	n := harness.Start(t, harness.Options{Wrap: asMinIO(t, drive)})
	require.Equal(t, ops.StoreSettings{MinIOAccess: true, UploadExpirySeconds: 86400}, storeSettings(t, n))
	require.NoFileExists(t, drive+"/MINIO-NEW")
	operator.Run(t, n, 0, "store", "--minio-access", "off", "--upload-expiry", "off")
	n.Restart()
	require.Zero(t, storeSettings(t, n))

	existing := harness.Start(t, harness.Options{})
	require.Zero(t, storeSettings(t, existing))
	existing.SetWrap(asMinIO(t, existing.Data, "MINIO_API_STALE_UPLOADS_EXPIRY=0", "MINIO_DEFAULT_BUCKETS=site"))
	existing.Restart()
	require.Zero(t, storeSettings(t, existing))
	harness.AwaitLog(t, existing, "ignoring MINIO_API_STALE_UPLOADS_EXPIRY")
	const mistyped = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":"*","Action":"s3:GetObject",` +
		`"Resource":"arn:aws:s3:::site/*","Conditions":{"IpAddress":{"aws:SourceIp":"10.0.0.0/8"}}}]}`
	_, err := existing.AWS().PutBucketPolicy(t.Context(), &s3.PutBucketPolicyInput{Bucket: new("site"), Policy: new(mistyped)})
	require.ErrorContains(t, err, "The element Conditions would have no effect")

	existing.SetWrap(asMinIO(t, existing.Data, "MINIO_API_STALE_UPLOADS_EXPIRY=48h"))
	existing.Restart()
	require.Equal(t, ops.StoreSettings{UploadExpirySeconds: 2 * 86400}, storeSettings(t, existing))
}

func TestAFolderBecomesABucketOnlyOnce(t *testing.T) {
	t.Parallel()
	drive := t.TempDir()
	files := map[string]string{"uploads/.gitkeep": "", "notes.txt": "mine"}
	writeTree(t, drive, files)
	n := harness.Start(t, harness.Options{Wrap: asMinIO(t, drive)})
	harness.AwaitLog(t, n, "notes.txt", "the files in a bucket's directory are no objects")
	awaitBucket := func(name string) {
		harness.Eventually(t, time.Minute, name, func() error {
			_, err := n.AWS().HeadBucket(t.Context(), &s3.HeadBucketInput{Bucket: &name})
			return err
		})
	}
	// A directory is recorded before the next poll finds another.
	require.NoError(t, os.Mkdir(drive+"/first", 0o700))
	awaitBucket("first")
	_, err := n.AWS().DeleteBucket(t.Context(), &s3.DeleteBucketInput{Bucket: new("uploads")})
	require.NoError(t, err)

	n.Restart()
	writeTree(t, drive, map[string]string{"zzz/.gitkeep": ""})
	awaitBucket("zzz")
	_, err = n.AWS().HeadBucket(t.Context(), &s3.HeadBucketInput{Bucket: new("uploads")})
	status, _ := harness.Status(err)
	require.Equal(t, http.StatusNotFound, status)
	for name, want := range files {
		got, err := os.ReadFile(filepath.Join(drive, name))
		require.NoError(t, err)
		require.Equal(t, want, string(got))
	}
}

func TestServersStartTogetherAndAnnounceOnBothStreams(t *testing.T) {
	t.Parallel()
	var streams []*syncBuffer
	for range 4 {
		server := newSandbox(t).container(t.Context(), "MINIKV_REST= MINIKV_BALLAST_SIZE=1MiB", "exec minio server /data")
		stdout, stderr := new(syncBuffer), new(syncBuffer)
		server.Stdout, server.Stderr = stdout, stderr
		require.NoError(t, server.Start())
		t.Cleanup(func() { _ = server.Wait() }) // The end of the test's context kills it.
		streams = append(streams, stdout, stderr)
	}
	for _, stream := range streams {
		harness.AwaitText(t, stream.String, "API: http://", "\nDocs: ")
	}
}

func TestSubdirectoriesHaveTheCertificatesOfOtherNames(t *testing.T) {
	t.Parallel()
	r := newSandbox(t)
	for dir, name := range map[string]string{"certs": "inside.test", "certs/outside": "outside.test", "certs/any": "*.any.test"} {
		dir = filepath.Join(r.dir, dir)
		require.NoError(t, os.MkdirAll(dir, 0o700))
		out, err := exec.Command(testenv.Need(t, "openssl"), "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
			"-subj", "/CN="+name, "-addext", "subjectAltName=DNS:"+name, "-keyout", dir+"/private.key", "-out", dir+"/public.crt").CombinedOutput()
		require.NoError(t, err, "%s", out)
	}
	writeTree(t, r.dir, map[string]string{"certs/broken/public.crt": "no certificate"})
	var log syncBuffer
	server := r.container(t.Context(), "", "exec minio server --certs-dir /certs /data")
	server.Stdout, server.Stderr = &log, &log
	require.NoError(t, server.Start())
	t.Cleanup(func() { _ = server.Wait() })
	harness.AwaitText(t, log.String, "broken is not served", "API: https://")
	for asked, want := range map[string]string{"outside.test": "outside.test", "b.any.test": "*.any.test", "other.test": "inside.test", "": "inside.test"} {
		conn, err := tls.Dial("tcp", r.s3, &tls.Config{ServerName: asked, InsecureSkipVerify: true})
		require.NoError(t, err)
		require.Equal(t, want, conn.ConnectionState().PeerCertificates[0].Subject.CommonName)
		require.NoError(t, conn.Close())
	}
}

func TestPublicLinksMayCarryWhatAPageAdds(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Wrap: asMinIO(t, t.TempDir(), "MINIO_DEFAULT_BUCKETS=site:download,private")})
	for bucket, want := range map[string]int{"site": http.StatusOK, "private": http.StatusForbidden} {
		require.NoError(t, harness.PutKey(t.Context(), n.AWS(), bucket, "k", []byte("data")))
		q, err := http.NewRequestWithContext(t.Context(), http.MethodGet, n.S3+"/"+bucket+"/k?session=4&location=home", nil)
		require.NoError(t, err)
		q.Header.Set("Authorization", "Bearer of-the-page")
		a, err := http.DefaultClient.Do(q)
		require.NoError(t, err)
		require.NoError(t, a.Body.Close())
		require.Equal(t, want, a.StatusCode)
	}
}

func TestMcWarnsAboutTheEffectsOfABucketPolicy(t *testing.T) {
	t.Parallel()
	n, r := harness.Start(t, harness.Options{Wrap: asMinIO(t, t.TempDir(), "MINIO_DEFAULT_BUCKETS=site")}), newSandbox(t)
	alias := "MC_HOST_m=" + strings.Replace(n.S3, "://", "://"+harness.RootUser+":"+harness.RootPassword+"@", 1)
	const deny = `"Effect":"Deny","Action":"s3:PutObject"`
	for statement, want := range map[string]string{
		deny: "also binds users and root",
		deny + `,"Condition":{"StringEquals":{"aws:PrincipalType":"Anonymous"}}`: "",
		`"Effect":"Allow","Action":["s3:HeadBucket","s3:DeleteBucket"]`:          "lets anyone delete or configure",
	} {
		set := r.container(t.Context(), alias, "mc anonymous set-json /dev/stdin m/site")
		set.Stdin = strings.NewReader(`{"Version":"2012-10-17","Statement":[{"Principal":"*","Resource":"arn:aws:s3:::site*",` + statement + `}]}`)
		var warnings bytes.Buffer
		set.Stderr = &warnings
		require.NoError(t, set.Run(), warnings.String())
		require.Contains(t, warnings.String(), want)
		require.Equal(t, want == "", warnings.Len() == 0)
	}
}
