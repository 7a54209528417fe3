//go:build e2e

package remotes

import (
	"fmt"
	"net/http"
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
	"minikv/e2e/internal/replicated"
	"minikv/e2e/internal/s3test"
	"minikv/internal/client/s3client"
	"minikv/internal/ops"
)

// TestInSyncMeansThatTheRemoteHasIt replicates to remotes that respond in unusual ways or lack
// permissions. Replication must report that it is in sync only if the remote really has the
// changes.
func TestInSyncMeansThatTheRemoteHasIt(t *testing.T) {
	t.Parallel()
	from, to := replicated.StartSource(t), harness.Start(t, harness.Options{})
	for name, test := range map[string]func(*testing.T, *replicated.Bucket){
		"page": testPageWithStatus200, "timeout": testTransient400, "ceph": testQuotedIfMatch, "class": testClassOfEncrypted,
		"markers": testMarkersAreRemoved, "tag rules": testDeletesFollowTags, "page 404": testPageWithStatus404, "not granted": testActionsThatAreNotGranted,
		"permissions": testMissingPermissions,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, replicated.New(t, from, to))
		})
	}
}

func refusal(status int, code string) (int, string) {
	return status, "<Error><Code>" + code + "</Code></Error>"
}

func testPageWithStatus200(t *testing.T, r *replicated.Bucket) {
	var down atomic.Bool
	r.Intercept(func(*http.Request) (int, string) {
		if down.Load() {
			return http.StatusOK, "<html><body>Down for maintenance</body></html>"
		}
		return 0, ""
	})
	r.Put(r.Here, "deleted", "x")
	r.Put(r.Here, "tagged", "x")
	r.Add()
	r.Wait()
	down.Store(true)
	r.Put(r.Here, "new", "x")
	r.Remove(r.Here, "deleted")
	r.Tag(r.Here, "tagged", "a", "b")
	r.AwaitStatus("the outage", func(s ops.Replication) bool { return s.State == ops.ReplicationFailing })
	require.Equal(t, types.ReplicationStatusPending, r.Head(r.Here, "new").ReplicationStatus)
	down.Store(false)
	r.Wait()
	r.RequireEqual()
}

func testPageWithStatus404(_ *testing.T, r *replicated.Bucket) {
	var down atomic.Bool
	r.Intercept(func(*http.Request) (int, string) {
		if down.Load() {
			return http.StatusNotFound, "404 page not found"
		}
		return 0, ""
	})
	r.Put(r.Here, "deleted", "x")
	r.Add()
	r.Wait()
	down.Store(true)
	r.Remove(r.Here, "deleted")
	r.AwaitStatus("the outage", func(s ops.Replication) bool { return s.State == ops.ReplicationFailing })
	down.Store(false)
	r.Wait()
	r.RequireEqual()
}

// testActionsThatAreNotGranted checks that adding a remote detects actions that its policy neither
// allows nor denies. That needs extra care, because a read of a missing key reveals an explicit
// Deny, but not a missing Allow.
func testActionsThatAreNotGranted(t *testing.T, r *replicated.Bucket) {
	_, err := r.There.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: &r.Bucket})
	require.NoError(t, err)
	r.Put(r.There, "existing", "x")
	keysWithout := func(name, action string) []string {
		policy := filepath.Join(t.TempDir(), "policy.json")
		require.NoError(t, os.WriteFile(policy, fmt.Appendf(nil, `{"Version":"2012-10-17","Statement":{"Effect":"Allow","NotAction":%q,"Resource":"*"}}`, action), 0o600))
		require.Zero(t, r.To.CLI(t, "policy", "add", name, policy).Code)
		words := strings.Fields(r.To.CLI(t, "user", "add", name, "--policy", name).Out)
		at := slices.Index(words, "secret")
		return []string{"--remote-access-key", words[at-1], "--remote-secret-key=" + words[at+2]}
	}
	for _, action := range []string{"GetObject", "GetObjectTagging"} {
		require.Contains(t, r.Replicate(1, "add", append(keysWithout(action, "s3:"+action), r.To.S3)...), "lack s3:"+action+" (")
	}
	r.Add()
	set := r.From.CLI(t, append([]string{"remote", "set", r.Bucket, "copy"}, keysWithout("no-put", "s3:PutObject")...)...)
	require.Contains(t, set.Err, "lack s3:PutObject")
}

func testTransient400(t *testing.T, r *replicated.Bucket) {
	var failed sync.Map
	r.Intercept(func(q *http.Request) (int, string) {
		code := q.URL.Path[strings.LastIndexByte(q.URL.Path, '/')+1:]
		if q.Method == http.MethodPut && (code == "RequestTimeout" || code == "BadDigest") {
			if _, again := failed.LoadOrStore(code, true); !again {
				return refusal(http.StatusBadRequest, code)
			}
		}
		return 0, ""
	})
	r.Add("--allow-unencrypted")
	for _, key := range []string{"RequestTimeout", "BadDigest", "later"} {
		r.Put(r.Here, key, "x", func(in *s3.PutObjectInput) {
			in.ChecksumAlgorithm, in.ServerSideEncryption = types.ChecksumAlgorithmSha256, types.ServerSideEncryptionAwsKms
		})
		r.Wait()
		there := r.Head(r.There, key)
		require.NotNil(t, there.ChecksumSHA256, key)
		require.Equal(t, types.ServerSideEncryptionAwsKms, there.ServerSideEncryption, key)
	}
}

func testQuotedIfMatch(_ *testing.T, r *replicated.Bucket) {
	r.Intercept(func(q *http.Request) (int, string) {
		if q.Method != http.MethodGet && strings.HasPrefix(q.Header.Get("If-Match"), `"`) {
			return refusal(http.StatusPreconditionFailed, "PreconditionFailed")
		}
		return 0, ""
	})
	r.Add()
	for _, text := range []string{"first", "second"} {
		r.Put(r.Here, "key", text)
		r.Wait()
	}
	r.PutParts("key", "")
	r.Wait()
	r.RequireEqual()
}

func testClassOfEncrypted(_ *testing.T, r *replicated.Bucket) {
	r.Intercept(func(q *http.Request) (int, string) {
		if q.Header.Get("X-Amz-Storage-Class") != "" {
			return refusal(http.StatusBadRequest, "InvalidStorageClass")
		}
		return 0, ""
	})
	r.Add()
	r.Put(r.Here, "key", "x", func(in *s3.PutObjectInput) {
		in.StorageClass, in.ServerSideEncryption = types.StorageClassStandardIa, types.ServerSideEncryptionAes256
	})
	r.Wait()
	r.RequireEqual()
}

func testMarkersAreRemoved(t *testing.T, r *replicated.Bucket) {
	s3test.SetVersioning(t, r.Here, r.Bucket, types.BucketVersioningStatusEnabled)
	r.Add()
	for _, key := range []string{"marker-first", "version-first", "undeleted"} {
		version := r.Put(r.Here, key, "x")
		r.Wait()
		marker := r.Remove(r.Here, key)
		r.Wait()
		for _, id := range map[string][]string{"marker-first": {marker, version}, "version-first": {version, marker}, "undeleted": {marker}}[key] {
			r.Remove(r.Here, key, id)
			r.Wait()
			r.RequireEqual()
		}
		require.Zero(t, r.VersionsThere(key)[1], key)
	}
	require.Equal(t, [2]int{}, r.VersionsThere("marker-first"))
	require.Equal(t, [2]int{}, r.VersionsThere("version-first"))
	require.Equal(t, [2]int{}, r.VersionsThere("."), "the test of the permissions has left something")
}

// testDeletesFollowTags checks that the rule that matched an object's tags also decides whether the
// deletion of that object is replicated.
func testDeletesFollowTags(t *testing.T, r *replicated.Bucket) {
	s3test.SetVersioning(t, r.Here, r.Bucket, types.BucketVersioningStatusEnabled)
	r.Add()
	rule := func(priority int, filter, deletes string) string {
		return fmt.Sprintf("<Rule><Status>Enabled</Status><Priority>%d</Priority><Filter>%s</Filter><DeleteMarkerReplication><Status>Disabled</Status>"+
			"</DeleteMarkerReplication><DeleteReplication><Status>%s</Status></DeleteReplication><Destination><Bucket>arn:aws:s3:::%s</Bucket></Destination></Rule>",
			priority, filter, deletes, r.Bucket)
	}
	tagged := func(prefix string) string {
		return "<And><Prefix>" + prefix + "</Prefix><Tag><Key>kind</Key><Value>x</Value></Tag></And>"
	}
	here := s3client.Bucket{Name: r.Bucket, Client: s3client.New(s3client.Config{
		URL: r.From.S3, Credentials: s3client.Static(harness.RootUser, harness.RootPassword, ""), HTTP: http.DefaultClient.Do,
	})}
	_, err := here.Change(t.Context(), s3client.Request{Method: http.MethodPut, Query: url.Values{"replication": {""}}, Body: "<ReplicationConfiguration>" +
		rule(4, tagged("a/"), "Disabled") + rule(3, "<Prefix>a/</Prefix>", "Enabled") +
		rule(2, tagged("b/"), "Enabled") + rule(1, "<Prefix>b/</Prefix>", "Disabled") + "</ReplicationConfiguration>"})
	require.NoError(t, err)
	for key, left := range map[string]int{"a/tagged": 1, "a/plain": 0, "b/tagged": 0, "b/plain": 1} {
		version := r.Put(r.Here, key, "x", func(in *s3.PutObjectInput) {
			if strings.HasSuffix(key, "tagged") {
				in.Tagging = aws.String("kind=x")
			}
		})
		r.Wait()
		r.Remove(r.Here, key, version)
		r.Wait()
		require.Equal(t, [2]int{left, 0}, r.VersionsThere(key), key)
	}
}

// testMissingPermissions denies each action that the documentation lists for the remote's
// credentials, and checks that minikv replicate add names it.
func testMissingPermissions(t *testing.T, r *replicated.Bucket) {
	r.Bucket += "-l"
	for _, c := range []*s3.Client{r.Here, r.There} {
		_, err := c.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: &r.Bucket, ObjectLockEnabledForBucket: aws.Bool(true)})
		require.NoError(t, err)
	}
	deny := func(action string) {
		_, err := r.There.PutBucketPolicy(t.Context(), &s3.PutBucketPolicyInput{Bucket: &r.Bucket, Policy: aws.String(fmt.Sprintf(
			`{"Statement":{"Effect":"Deny","Principal":"*","Action":%q,"Resource":["arn:aws:s3:::%s","arn:aws:s3:::%[2]s/*"]}}`, action, r.Bucket))})
		require.NoError(t, err)
	}
	add := append([]string{r.To.S3, "--name", "copy"}, replicated.RootKeys...)
	for action := range strings.FieldsSeq(`GetObject PutObject AbortMultipartUpload DeleteObject GetObjectTagging PutObjectTagging DeleteObjectTagging
		ListBucketVersions GetObjectVersion DeleteObjectVersion GetObjectVersionTagging PutObjectVersionTagging DeleteObjectVersionTagging
		GetObjectRetention PutObjectRetention GetObjectLegalHold PutObjectLegalHold`) {
		deny("s3:" + action)
		require.Contains(t, r.Replicate(1, "add", add...), "lack s3:"+action+" (")
	}
	deny("s3:DeleteObject*")
	require.Contains(t, r.Replicate(1, "add", add...), "s3:DeleteObjectVersion, s3:DeleteObject")
	deny("s3:DeleteObject")
	r.Add("--no-deletes")
	require.Contains(t, r.Replicate(1, "add", "copy"), "lack s3:DeleteObject", "a wider rule for a remote that is in use")
	require.Equal(t, [2]int{}, r.VersionsThere(""))
}
