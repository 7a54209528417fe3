//go:build e2e

package minio

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
	"minikv/internal/s3client"
)

// TestInSyncMeansThatTheRemoteHasIt replicates to remotes that respond in unusual ways or lack
// permissions. Replication must report that it is in sync only if the remote really has the
// changes.
func TestInSyncMeansThatTheRemoteHasIt(t *testing.T) {
	t.Parallel()
	from, to := startSource(t), harness.Start(t, harness.Options{})
	for name, test := range map[string]func(*testing.T, *replicatedBucket){
		"page": testPageWithStatus200, "timeout": testTransient400, "ceph": testQuotedIfMatch, "class": testClassOfEncrypted,
		"markers": testMarkersAreRemoved, "tag rules": testDeletesFollowTags, "page 404": testPageWithStatus404, "not granted": testActionsThatAreNotGranted,
		"permissions": testMissingPermissions,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, newReplicated(t, from, to))
		})
	}
}

// intercept puts a proxy in front of the remote. If respond returns a nonzero status, the proxy
// sends that status and body instead of forwarding the request.
func (r *replicatedBucket) intercept(respond func(*http.Request) (status int, body string)) {
	to, err := url.Parse(r.to.S3)
	require.NoError(r.t, err)
	pass := httputil.NewSingleHostReverseProxy(to)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		status, body := respond(q)
		if status == 0 {
			pass.ServeHTTP(w, q)
			return
		}
		_, _ = io.Copy(io.Discard, q.Body)
		w.WriteHeader(status)
		fmt.Fprint(w, body)
	}))
	r.t.Cleanup(proxy.Close)
	r.to = &harness.Node{S3: proxy.URL}
}

func refusal(status int, code string) (int, string) {
	return status, "<Error><Code>" + code + "</Code></Error>"
}

func testPageWithStatus200(t *testing.T, r *replicatedBucket) {
	var down atomic.Bool
	r.intercept(func(*http.Request) (int, string) {
		if down.Load() {
			return http.StatusOK, "<html><body>Down for maintenance</body></html>"
		}
		return 0, ""
	})
	r.put(r.here, "deleted", "x")
	r.put(r.here, "tagged", "x")
	r.add()
	r.wait()
	down.Store(true)
	r.put(r.here, "new", "x")
	r.remove(r.here, "deleted")
	r.tag(r.here, "tagged", "a", "b")
	r.awaitStatus("the outage", func(s ops.Replication) bool { return s.State == ops.ReplicationFailing })
	require.Equal(t, types.ReplicationStatusPending, r.head(r.here, "new").ReplicationStatus)
	down.Store(false)
	r.wait()
	r.requireEqual()
}

func testPageWithStatus404(t *testing.T, r *replicatedBucket) {
	var down atomic.Bool
	r.intercept(func(*http.Request) (int, string) {
		if down.Load() {
			return http.StatusNotFound, "404 page not found"
		}
		return 0, ""
	})
	r.put(r.here, "deleted", "x")
	r.add()
	r.wait()
	down.Store(true)
	r.remove(r.here, "deleted")
	r.awaitStatus("the outage", func(s ops.Replication) bool { return s.State == ops.ReplicationFailing })
	down.Store(false)
	r.wait()
	r.requireEqual()
}

// testActionsThatAreNotGranted checks that adding a remote detects actions that its policy neither
// allows nor denies. That needs extra care, because a read of a missing key reveals an explicit
// Deny, but not a missing Allow.
func testActionsThatAreNotGranted(t *testing.T, r *replicatedBucket) {
	_, err := r.there.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: &r.bucket})
	require.NoError(t, err)
	r.put(r.there, "existing", "x")
	keysWithout := func(name, action string) []string {
		policy := filepath.Join(t.TempDir(), "policy.json")
		require.NoError(t, os.WriteFile(policy, fmt.Appendf(nil, `{"Version":"2012-10-17","Statement":{"Effect":"Allow","NotAction":%q,"Resource":"*"}}`, action), 0o600))
		require.Zero(t, r.to.CLI(t, "policy", "add", name, policy).Code)
		words := strings.Fields(r.to.CLI(t, "user", "add", name, "--policy", name).Out)
		at := slices.Index(words, "secret")
		return []string{"--remote-access-key", words[at-1], "--remote-secret-key=" + words[at+2]}
	}
	for _, action := range []string{"GetObject", "GetObjectTagging"} {
		require.Contains(t, r.replicate(1, "add", append(keysWithout(action, "s3:"+action), r.to.S3)...), "lack s3:"+action+" (")
	}
	r.add()
	set := r.from.CLI(t, append([]string{"remote", "set", r.bucket, "copy"}, keysWithout("no-put", "s3:PutObject")...)...)
	require.Contains(t, set.Err, "lack s3:PutObject")
}

func testTransient400(t *testing.T, r *replicatedBucket) {
	var failed sync.Map
	r.intercept(func(q *http.Request) (int, string) {
		code := q.URL.Path[strings.LastIndexByte(q.URL.Path, '/')+1:]
		if q.Method == http.MethodPut && (code == "RequestTimeout" || code == "BadDigest") {
			if _, again := failed.LoadOrStore(code, true); !again {
				return refusal(http.StatusBadRequest, code)
			}
		}
		return 0, ""
	})
	r.add("--allow-unencrypted")
	for _, key := range []string{"RequestTimeout", "BadDigest", "later"} {
		r.put(r.here, key, "x", func(in *s3.PutObjectInput) {
			in.ChecksumAlgorithm, in.ServerSideEncryption = types.ChecksumAlgorithmSha256, types.ServerSideEncryptionAwsKms
		})
		r.wait()
		there := r.head(r.there, key)
		require.NotNil(t, there.ChecksumSHA256, key)
		require.Equal(t, types.ServerSideEncryptionAwsKms, there.ServerSideEncryption, key)
	}
}

func testQuotedIfMatch(t *testing.T, r *replicatedBucket) {
	r.intercept(func(q *http.Request) (int, string) {
		if q.Method != http.MethodGet && strings.HasPrefix(q.Header.Get("If-Match"), `"`) {
			return refusal(http.StatusPreconditionFailed, "PreconditionFailed")
		}
		return 0, ""
	})
	r.add()
	for _, text := range []string{"first", "second"} {
		r.put(r.here, "key", text)
		r.wait()
	}
	r.putParts("key", "")
	r.wait()
	r.requireEqual()
}

func testClassOfEncrypted(t *testing.T, r *replicatedBucket) {
	r.intercept(func(q *http.Request) (int, string) {
		if q.Header.Get("X-Amz-Storage-Class") != "" {
			return refusal(http.StatusBadRequest, "InvalidStorageClass")
		}
		return 0, ""
	})
	r.add()
	r.put(r.here, "key", "x", func(in *s3.PutObjectInput) {
		in.StorageClass, in.ServerSideEncryption = types.StorageClassStandardIa, types.ServerSideEncryptionAes256
	})
	r.wait()
	r.requireEqual()
}

// versionsThere returns the number of versions and the number of delete markers at the remote whose
// keys begin with key.
func (r *replicatedBucket) versionsThere(key string) [2]int {
	r.t.Helper()
	out, err := r.there.ListObjectVersions(r.t.Context(), &s3.ListObjectVersionsInput{Bucket: &r.bucket, Prefix: &key})
	require.NoError(r.t, err)
	return [2]int{len(out.Versions), len(out.DeleteMarkers)}
}

func testMarkersAreRemoved(t *testing.T, r *replicatedBucket) {
	setVersioning(t, r.here, r.bucket, types.BucketVersioningStatusEnabled)
	r.add()
	for _, key := range []string{"marker-first", "version-first", "undeleted"} {
		version := r.put(r.here, key, "x")
		r.wait()
		marker := r.remove(r.here, key)
		r.wait()
		for _, id := range map[string][]string{"marker-first": {marker, version}, "version-first": {version, marker}, "undeleted": {marker}}[key] {
			r.remove(r.here, key, id)
			r.wait()
			r.requireEqual()
		}
		require.Zero(t, r.versionsThere(key)[1], key)
	}
	require.Equal(t, [2]int{}, r.versionsThere("marker-first"))
	require.Equal(t, [2]int{}, r.versionsThere("version-first"))
	require.Equal(t, [2]int{}, r.versionsThere("."), "the test of the permissions has left something")
}

// testDeletesFollowTags checks that the rule that matched an object's tags also decides whether the
// deletion of that object is replicated.
func testDeletesFollowTags(t *testing.T, r *replicatedBucket) {
	setVersioning(t, r.here, r.bucket, types.BucketVersioningStatusEnabled)
	r.add()
	rule := func(priority int, filter, deletes string) string {
		return fmt.Sprintf("<Rule><Status>Enabled</Status><Priority>%d</Priority><Filter>%s</Filter><DeleteMarkerReplication><Status>Disabled</Status>"+
			"</DeleteMarkerReplication><DeleteReplication><Status>%s</Status></DeleteReplication><Destination><Bucket>arn:aws:s3:::%s</Bucket></Destination></Rule>",
			priority, filter, deletes, r.bucket)
	}
	tagged := func(prefix string) string {
		return "<And><Prefix>" + prefix + "</Prefix><Tag><Key>kind</Key><Value>x</Value></Tag></And>"
	}
	here := s3client.Bucket{Name: r.bucket, Client: s3client.New(s3client.Config{
		URL: r.from.S3, Credentials: s3client.Static(harness.RootUser, harness.RootPassword, ""), HTTP: http.DefaultClient.Do,
	})}
	_, err := here.Change(t.Context(), s3client.Request{Method: http.MethodPut, Query: url.Values{"replication": {""}}, Body: "<ReplicationConfiguration>" +
		rule(4, tagged("a/"), "Disabled") + rule(3, "<Prefix>a/</Prefix>", "Enabled") +
		rule(2, tagged("b/"), "Enabled") + rule(1, "<Prefix>b/</Prefix>", "Disabled") + "</ReplicationConfiguration>"})
	require.NoError(t, err)
	for key, left := range map[string]int{"a/tagged": 1, "a/plain": 0, "b/tagged": 0, "b/plain": 1} {
		version := r.put(r.here, key, "x", func(in *s3.PutObjectInput) {
			if strings.HasSuffix(key, "tagged") {
				in.Tagging = aws.String("kind=x")
			}
		})
		r.wait()
		r.remove(r.here, key, version)
		r.wait()
		require.Equal(t, [2]int{left, 0}, r.versionsThere(key), key)
	}
}

// testMissingPermissions denies each action that the documentation lists for the remote's
// credentials, and checks that minikv replicate add names it.
func testMissingPermissions(t *testing.T, r *replicatedBucket) {
	r.bucket += "-l"
	for _, c := range []*s3.Client{r.here, r.there} {
		_, err := c.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: &r.bucket, ObjectLockEnabledForBucket: aws.Bool(true)})
		require.NoError(t, err)
	}
	deny := func(action string) {
		_, err := r.there.PutBucketPolicy(t.Context(), &s3.PutBucketPolicyInput{Bucket: &r.bucket, Policy: aws.String(fmt.Sprintf(
			`{"Statement":{"Effect":"Deny","Principal":"*","Action":%q,"Resource":["arn:aws:s3:::%s","arn:aws:s3:::%[2]s/*"]}}`, action, r.bucket))})
		require.NoError(t, err)
	}
	add := append([]string{r.to.S3, "--name", "copy"}, rootKeys...)
	for action := range strings.FieldsSeq(`GetObject PutObject AbortMultipartUpload DeleteObject GetObjectTagging PutObjectTagging DeleteObjectTagging
		ListBucketVersions GetObjectVersion DeleteObjectVersion GetObjectVersionTagging PutObjectVersionTagging DeleteObjectVersionTagging
		GetObjectRetention PutObjectRetention GetObjectLegalHold PutObjectLegalHold`) {
		deny("s3:" + action)
		require.Contains(t, r.replicate(1, "add", add...), "lack s3:"+action+" (")
	}
	deny("s3:DeleteObject*")
	require.Contains(t, r.replicate(1, "add", add...), "s3:DeleteObjectVersion, s3:DeleteObject")
	deny("s3:DeleteObject")
	r.add("--no-deletes")
	require.Contains(t, r.replicate(1, "add", "copy"), "lack s3:DeleteObject", "a wider rule for a remote that is in use")
	require.Equal(t, [2]int{}, r.versionsThere(""))
}
