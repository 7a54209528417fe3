//go:build e2e

package migration

import (
	"bytes"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"mime/multipart"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/inproc"
	"minikv/e2e/internal/operator"
	"minikv/internal/minio/miniofolder"
	"minikv/internal/testutil/foldertest"
)

// slashClient sends requests whose paths no SDK has cleaned.
type slashClient struct {
	*inproc.Sender
	t    *testing.T
	node *harness.Node
	who  inproc.Caller
}

func newSlashClient(t *testing.T, n *harness.Node) slashClient {
	sender := &inproc.Sender{Store: &inproc.Store{T: t, URL: n.S3}, T: t, REST: n.REST}
	return slashClient{sender, t, n, inproc.Caller{Key: harness.RootUser, Secret: harness.RootPassword}}
}

// expect sends "METHOD TARGET", requires the status, and returns the response's body.
func (c slashClient) expect(status int, request, body string, header ...string) string {
	c.t.Helper()
	method, target, _ := strings.Cut(request, " ")
	resp, text := c.Do(c.URL, c.who, method, target, body, header...)
	require.Equal(c.t, status, resp.StatusCode, "%s: %s", request, text)
	return string(text)
}

func (c slashClient) anonymous() slashClient {
	c.who = inproc.Caller{}
	return c
}

func (c slashClient) keys(bucket string) []string { return harness.ListKeys(c.t, c.node.AWS(), bucket) }

// minikv runs a command, requires its success or failure, and returns all its output.
func (c slashClient) minikv(succeeds bool, args string) string {
	c.t.Helper()
	r := harness.Command(c.t, operator.TransferEnv(c.node), strings.Fields(args)...)
	require.Equal(c.t, succeeds, r.Code == 0, "%s: %+v", args, r)
	return r.Out + r.Err
}

func (c slashClient) awaitOutput(args, want string) {
	c.t.Helper()
	harness.Eventually(c.t, time.Minute, want, func() error {
		if r := c.node.CLI(c.t, strings.Fields(args)...); !strings.Contains(r.Out, want) {
			return errors.New(r.Out + r.Err)
		}
		return nil
	})
}

func (c slashClient) sdk(signature credentials.SignatureType) *minio.Client {
	keys := credentials.NewStatic(c.who.Key, c.who.Secret, "", signature)
	client, err := minio.New(strings.TrimPrefix(c.URL, "http://"), &minio.Options{Creds: keys, Region: "us-east-1"})
	require.NoError(c.t, err)
	return client
}

// postForm uploads a form with key, whose policy allows only the key signed.
func (c slashClient) postForm(status int, signed, key string) {
	policy := minio.NewPostPolicy()
	require.NoError(c.t, errors.Join(policy.SetBucket("app"), policy.SetKey(signed), policy.SetExpires(time.Now().Add(time.Hour))))
	_, fields, err := c.sdk(credentials.SignatureV4).PresignedPostPolicy(c.t.Context(), policy)
	require.NoError(c.t, err)
	fields["key"] = key
	var body bytes.Buffer
	form := multipart.NewWriter(&body)
	for name, value := range fields {
		require.NoError(c.t, form.WriteField(name, value))
	}
	file, err := form.CreateFormFile("file", "f")
	require.NoError(c.t, err)
	_, err = io.WriteString(file, "data")
	require.NoError(c.t, errors.Join(err, form.Close()))
	c.anonymous().expect(status, "POST /app", body.String(), "Content-Type", form.FormDataContentType())
}

// requireMinIORule checks, in the empty bucket app, what a real MinIO does too.
func (c slashClient) requireMinIORule() {
	t := c.t
	long := strings.Repeat("k/", 511) + "kk"
	for _, key := range []string{"/a", "//x///y", "%2Fencoded", "/" + long} {
		c.expect(200, "PUT /app/"+key, key)
		require.Equal(t, key, c.expect(200, "GET /app/"+key, ""))
	}
	c.expect(204, "DELETE /app//"+long, "")
	c.expect(200, "PUT /app//dir//", "")
	c.expect(400, "PUT /app//", "")
	c.expect(400, "DELETE /app//", "")
	c.expect(404, "GET /app///", "")
	require.Contains(t, c.expect(404, "GET /app//none", ""), "<Key>none</Key>")
	require.NotContains(t, c.expect(200, "GET /app?prefix=%2Fx", ""), "<Key>")
	c.expect(200, "GET //a", "", "Host", "app.s3.test")
	c.expect(200, "PUT /app//copy", "", "x-amz-copy-source", "/app//x//y")

	begun := c.expect(200, "POST /app//parts?uploads", "")
	require.Contains(t, begun, "<Key>parts</Key>")
	upload := "parts?uploadId=" + regexp.MustCompile("<UploadId>(.*?)<").FindStringSubmatch(begun)[1]
	c.expect(200, "PUT /app/"+upload+"&partNumber=1", "/a")
	const parts = "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>%s</ETag></Part></CompleteMultipartUpload>"
	c.expect(200, "POST /app///"+upload, fmt.Sprintf(parts, *harness.ETagOf("/a")))

	const deletes = "<Delete><Object><Key>/encoded</Key></Object><Object><Key>/</Key></Object></Delete>"
	sum := md5.Sum([]byte(deletes))
	deleted := c.expect(200, "POST /app?delete", deletes, "Content-MD5", base64.StdEncoding.EncodeToString(sum[:]))
	require.Contains(t, deleted, "<Deleted><Key>encoded</Key>")
	require.Contains(t, deleted, "<Error>")

	c.postForm(204, "/form", "/form")
	c.postForm(403, "other", "/other")
	for _, signature := range []credentials.SignatureType{credentials.SignatureV2, credentials.SignatureV4} {
		link, err := c.sdk(signature).PresignedGetObject(t.Context(), "app", "/a", time.Hour, url.Values{})
		require.NoError(t, err)
		c.anonymous().expect(200, "GET "+link.RequestURI(), "")
		c.anonymous().expect(403, "GET /app/a?"+link.RawQuery, "")
	}
	c.expect(204, "PUT /app?policy", bucketPolicyOf("Allow", "GetObject", "app/x"))
	c.anonymous().expect(200, "GET /app//x/y", "")
	c.anonymous().expect(403, "GET /app//a", "")
	require.Equal(t, []string{"a", "copy", "dir/", "form", "parts", "x/y"}, c.keys("app"))
}

func TestLeadingSlashesAreDroppedAtEveryGateway(t *testing.T) {
	t.Parallel()
	nodes := harness.StartCluster(t, 3, []int{0, 1, 2}, harness.StableLeader, "--domain", "s3.test").Nodes
	one, other := newSlashClient(t, nodes[0]), newSlashClient(t, nodes[1])
	other.expect(200, "PUT /app", "")
	other.expect(200, "PUT /app/a", "fills the bucket cache")
	one.minikv(true, "bucket app --leading-slashes drop")
	other.requireMinIORule()
	one.minikv(true, "bucket app --leading-slashes keep")
	other.expect(200, "PUT /app//a", "")
	require.Contains(t, one.keys("app"), "/a")
}

func TestLeadingSlashesAreDroppedInEveryAPI(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Args: []string{"--domain", "s3.test", "--website-domain", "site.test", "--rest-bucket", "app"}})
	c := newSlashClient(t, n)
	require.Contains(t, c.minikv(true, "bucket app"), "keep")
	c.minikv(true, "bucket s3://app --leading-slashes drop")
	c.requireMinIORule()

	c.expect(200, "PUT /app//x/a%20b?renameObject", "", "x-amz-rename-source", "/copy")
	c.anonymous().expect(200, "GET /app//x//a+b", "")
	c.expect(200, "PUT /app?website", inproc.S3Bodies["PutBucketWebsite"])
	c.anonymous().expect(200, "GET //x/y", "", "Host", "app.site.test")
	harness.RESTAsRoot(t, n, "PUT", "/kv//rest", "v")
	harness.RESTAsRoot(t, n, "POST", "/batch", `{"ops":[{"op":"put","key":"/p","value":"1"},{"op":"put","key":"q","value":"2"}]}`)
	harness.RESTAsRoot(t, n, "POST", "/batch", `{"ops":[{"op":"move","key":"moved","from":"/q"}]}`)
	require.Subset(t, c.keys("app"), []string{"rest", "p", "moved"})
	c.minikv(true, "storage stat app /p")
	c.minikv(true, "undelete app//encoded --yes")
	c.expect(200, "GET /app/encoded", "")
	c.expect(200, "PUT /app/erased", string(harness.ForVolumes("v")))
	c.expect(200, "PUT /app/sharer", "", "x-amz-copy-source", "app/erased")
	c.expect(204, "DELETE /app/erased", "")
	require.Contains(t, c.minikv(true, "undo purge app// --yes"), "purged 0 objects")
	require.Contains(t, c.minikv(false, "undo purge app//erased --exact --erase --yes"), "app/sharer")
	c.minikv(true, "snapshot add app then")
	c.expect(200, "GET /app--then-s3alias//a", "")

	// Each side of a copy follows its own bucket.
	c.expect(200, "PUT /keeps", "")
	c.expect(200, "PUT /keeps//b", "", "x-amz-copy-source", "app//a")
	c.expect(200, "PUT /app//b", "", "x-amz-copy-source", "keeps//b")
	require.Equal(t, []string{"/b"}, c.keys("keeps"))

	// A stop delivers the access log.
	c.expect(200, "PUT /app?acl", "", "x-amz-acl", "log-delivery-write")
	c.expect(200, "PUT /keeps?logging", "<BucketLoggingStatus><LoggingEnabled><TargetBucket>app</TargetBucket>"+
		"<TargetPrefix>/logs/</TargetPrefix></LoggingEnabled></BucketLoggingStatus>")
	c.expect(200, "GET /keeps//b", "")
	require.NoError(t, n.Stop())
	n.Run()
	c.expect(200, "GET /app//b", "")
	require.Contains(t, c.expect(200, "GET /app?prefix=logs", ""), "<Key>logs/")
}

func TestLeadingSlashesInABucketPreventTheSetting(t *testing.T) {
	t.Parallel()
	c := newSlashClient(t, harness.Start(t, harness.Options{}))
	const drop = "bucket app --leading-slashes drop"
	policy := bucketPolicyOf("Deny", "GetObject", "app//private")
	c.expect(200, "PUT /app", "")
	c.expect(200, "PUT /app//a", "v")
	c.expect(204, "PUT /app?policy", policy)
	require.Contains(t, c.minikv(false, drop), `the key "/a"`)
	c.expect(204, "DELETE /app//a", "")
	require.Contains(t, c.minikv(false, drop), `a history entry of "/a"`)
	c.minikv(true, "undo purge app// --yes")
	require.Contains(t, c.minikv(false, drop), "app//private")
	var mark struct{ Moment string }
	require.NoError(t, c.node.Operate("undo/mark", map[string]string{"bucket": "app"}, &mark))
	c.expect(204, "DELETE /app?policy", "")
	c.minikv(true, drop)

	require.Contains(t, c.expect(400, "PUT /app?policy", policy), "app//private")
	require.Contains(t, c.minikv(false, "undo restore app --user root --yes --to "+mark.Moment), "app//private")
	c.expect(404, "GET /app?policy", "")
	for _, args := range []string{"bucket", "bucket none", "bucket app --defaults", "bucket app --leading-slashes="} {
		c.minikv(false, args)
	}
}

// slashSource starts a store whose bucket app has the keys /a, /b and a.
func slashSource(t *testing.T) slashClient {
	c := newSlashClient(t, harness.Start(t, harness.Options{Args: []string{"--reach.allow", "127.0.0.1"}}))
	c.expect(200, "PUT /app", "")
	c.expect(200, "PUT /app?versioning", versioningOn)
	for _, key := range []string{"a", "/a", "/b"} {
		c.expect(200, "PUT /app/"+key, key)
	}
	return c
}

// requireNotRenamed checks a copy of the bucket of slashSource.
func (c slashClient) requireNotRenamed(bucket string) {
	c.t.Helper()
	harness.Eventually(c.t, time.Minute, "the key a", func() error {
		_, err := c.sdk(credentials.SignatureV4).StatObject(c.t.Context(), bucket, "a", minio.StatObjectOptions{})
		return err
	})
	require.Equal(c.t, []string{"a"}, c.keys(bucket))
	require.Equal(c.t, "a", c.expect(200, "GET /"+bucket+"/a", ""))
}

func (c slashClient) asRemote(bucket string) string {
	return fmt.Sprintf("%s/%s --remote-access-key %s --remote-secret-key %s", c.URL, bucket, c.who.Key, c.who.Secret)
}

func TestLeadingSlashesAreRefusedInCopiesBetweenStores(t *testing.T) {
	t.Parallel()
	from := slashSource(t)
	to := newSlashClient(t, harness.Start(t, harness.Options{Args: []string{"--reach.allow", "127.0.0.1"}}))
	to.minikv(true, "bucket --defaults --leading-slashes drop")
	dir := t.TempDir()
	from.minikv(true, "export --bucket app --to "+dir)
	for bucket, source := range map[string]string{"direct": from.URL, "exported": dir} {
		require.Contains(t, to.minikv(false, "import --from "+source+" --bucket app="+bucket), `cannot have the key "/b"`)
		to.requireNotRenamed(bucket)
	}
	require.Contains(t, to.minikv(false, "import --read-through --bucket app=through --from "+from.URL), `origin has the key "/a"`)
	to.minikv(true, "bucket through --leading-slashes keep")
	origin := map[string]string{"bucket": "through", "from": "app", "endpoint": from.URL, "access_key": from.who.Key, "secret_key": from.who.Secret}
	require.NoError(t, to.node.Operate("origin/set", origin, new(struct{})))
	require.Contains(t, to.minikv(false, "bucket through --leading-slashes drop"), `origin has the key "/a"`)

	from.minikv(true, "replicate add app "+to.asRemote("replica"))
	from.awaitOutput("replicate status app", `"replica" drops leading slashes`)
	to.requireNotRenamed("replica")
	to.minikv(true, "replicate standby standby "+from.asRemote("app"))
	from.minikv(true, "replicate primary app --name pair "+to.asRemote("standby"))
	from.awaitOutput("replicate status app", `"standby" drops leading slashes`)
	to.requireNotRenamed("standby")

	// The setting itself is copied.
	from.minikv(true, "import --bucket direct --from "+to.URL)
	from.expect(200, "GET /direct//a", "")
}

func TestLeadingSlashesAreDroppedAfterATakeover(t *testing.T) {
	t.Parallel()
	r, f, rest := newSandbox(t), foldertest.New(foldertest.Layout{}), harness.FreePort(t)
	f.Bucket("app", miniofolder.Settings{})
	f.Put("app", "a", foldertest.Version{Data: []byte("old")})
	f.Bucket("odd", miniofolder.Settings{Policy: []byte(bucketPolicyOf("Deny", "GetObject", "odd//private"))})
	drives, err := f.Write(r.dir + "/data")
	require.NoError(t, err)
	env := "MINIO_ROOT_USER=admin MINIO_ROOT_PASSWORD=secret-of-admin MINIKV_REST=" + rest + " MINIKV_ENDPOINT=http://" + rest
	server := r.container(t.Context(), env, "exec minio server "+strings.TrimPrefix(drives[0], r.dir))
	require.NoError(t, server.Start())
	defer func() { _, _ = server.Process.Kill(), server.Wait() }()
	r.do(env, "mc ready local")
	r.do(env, `set -ex; test "$(minikv cat s3://app//a)" = old
		echo v | minikv put /first; mc stat local/minikv/first
		(mc mv local/app/a local/app//a || mc mv local/app//a local/app/a) 2>&1 | grep -c 'overwrite a source' | grep 2
		mc mv local/app//a local/app//b; echo v | mc pipe local/odd//k; mc mv local/odd//k local/odd/k
		mc mb local/later; minikv bucket later | grep drop
		minikv bucket odd | grep keep; mc anonymous get-json local/odd | grep odd//private
		(minikv origin losses || echo exit $?) | grep -z 'odd//private.*exit 8'
		minikv origin losses --accept-loss leading-slashes`)
}
