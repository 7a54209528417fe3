// Package replicated has [Bucket], the fixture for tests of bucket replication with the real
// binary.
package replicated

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

// Bucket is a source bucket in a minikv store, and the bucket of the same name on a remote server.
type Bucket struct {
	T        *testing.T
	From, To *harness.Node
	// Here is a client of the source, and There is a client of the remote.
	Here, There *s3.Client
	Bucket      string
}

// AllowLoopback holds the flags that let a store connect to test servers on loopback addresses.
var AllowLoopback = []string{"--reach.allow", "127.0.0.0/8"}

// StartSource starts a store that may replicate to servers on loopback addresses.
func StartSource(t *testing.T, args ...string) *harness.Node {
	return harness.Start(t, harness.Options{Args: append(args, AllowLoopback...)})
}

// New creates a bucket at the source. Its replication begins with Add.
func New(t *testing.T, from, to *harness.Node) *Bucket {
	return &Bucket{T: t, From: from, To: to, Here: from.AWS(harness.Retries), There: to.AWS(harness.Retries), Bucket: from.Bucket(t)}
}

// Run runs a minikv command against the source, and fails the test unless it exits with the given
// code. It returns the standard output followed by the standard error.
func (r *Bucket) Run(code int, args ...string) string {
	r.T.Helper()
	ran := r.From.Ask(r.T, args...)
	require.Equal(r.T, code, ran.Code, "minikv %s\n%s%s", strings.Join(args, " "), ran.Out, ran.Err)
	return ran.Out + ran.Err
}

// Replicate is like Run for a subcommand of minikv replicate on the bucket.
func (r *Bucket) Replicate(code int, verb string, args ...string) string {
	r.T.Helper()
	return r.Run(code, append([]string{"replicate", verb, r.Bucket}, args...)...)
}

var RootKeys = []string{"--remote-access-key", harness.RootUser, "--remote-secret-key", harness.RootPassword}

// Add starts the replication to the remote, under the name "copy".
func (r *Bucket) Add(args ...string) {
	r.T.Helper()
	r.Replicate(0, "add", append(append([]string{r.To.S3, "--name", "copy"}, RootKeys...), args...)...)
}

// Wait waits until the remote has all changes.
func (r *Bucket) Wait() {
	r.T.Helper()
	r.Replicate(0, "wait", "--timeout", "100s")
}

func (r *Bucket) Status() ops.Replication {
	r.T.Helper()
	var a ops.ReplicationAnswer
	ran := r.From.Ask(r.T, "replicate", "status", r.Bucket, "--json")
	require.NoError(r.T, json.Unmarshal([]byte(ran.Out), &a), ran.Err)
	require.Len(r.T, a.Replications, 1)
	return a.Replications[0]
}

func (r *Bucket) AwaitStatus(what string, ok func(ops.Replication) bool) {
	r.T.Helper()
	harness.Eventually(r.T, time.Minute, what, func() error {
		if s := r.Status(); !ok(s) {
			return fmt.Errorf("%+v", s)
		}
		return nil
	})
}

// Differences runs minikv replicate verify, and returns the kind of difference that it reports for
// each key.
func (r *Bucket) Differences(args ...string) map[string]string {
	r.T.Helper()
	ran := r.From.Ask(r.T, append([]string{"replicate", "verify", r.Bucket, "--json"}, args...)...)
	found := map[string]string{}
	for line := range strings.Lines(ran.Out) {
		var d ops.ReplicaDifference
		require.NoError(r.T, json.Unmarshal([]byte(line), &d))
		if d.Key != "" {
			found[d.Key] = d.Kind
		}
	}
	require.Equal(r.T, map[bool]int{true: 0, false: 8}[len(found) == 0], ran.Code, ran.Out+ran.Err)
	return found
}

func (r *Bucket) Put(c *s3.Client, key, body string, change ...func(*s3.PutObjectInput)) (version string) {
	r.T.Helper()
	in := &s3.PutObjectInput{Bucket: &r.Bucket, Key: &key, Body: strings.NewReader(body)}
	for _, f := range change {
		f(in)
	}
	out, err := c.PutObject(r.T.Context(), in)
	require.NoError(r.T, err, key)
	return aws.ToString(out.VersionId)
}

// Remove deletes a key, or the given version of it. It returns the version ID from the response,
// which is that of the new delete marker if one was created.
func (r *Bucket) Remove(c *s3.Client, key string, version ...string) (marker string) {
	r.T.Helper()
	in := &s3.DeleteObjectInput{Bucket: &r.Bucket, Key: &key}
	if len(version) > 0 {
		in.VersionId = &version[0]
	}
	out, err := c.DeleteObject(r.T.Context(), in)
	require.NoError(r.T, err, key)
	return aws.ToString(out.VersionId)
}

func (r *Bucket) Tag(c *s3.Client, key, name, value string) {
	r.T.Helper()
	_, err := c.PutObjectTagging(r.T.Context(), &s3.PutObjectTaggingInput{
		Bucket: &r.Bucket, Key: &key, Tagging: &types.Tagging{TagSet: []types.Tag{{Key: &name, Value: &value}}},
	})
	require.NoError(r.T, err, key)
}

func (r *Bucket) Head(c *s3.Client, key string) *s3.HeadObjectOutput {
	r.T.Helper()
	out, err := c.HeadObject(r.T.Context(), &s3.HeadObjectInput{Bucket: &r.Bucket, Key: &key, ChecksumMode: types.ChecksumModeEnabled})
	require.NoError(r.T, err, key)
	return out
}

// Contents returns the ETag, a digest of the data, the metadata and the tags of each object, by
// key. Tests use it to compare the source and the remote without relying on minikv replicate
// verify.
func (r *Bucket) Contents(c *s3.Client) map[string]string {
	r.T.Helper()
	all := map[string]string{}
	for _, key := range harness.ListKeys(r.T, c, r.Bucket) {
		h := r.Head(c, key)
		delete(h.Metadata, "minikv-replica")
		delete(h.Metadata, "minikv-replica-position")
		tagging, err := c.GetObjectTagging(r.T.Context(), &s3.GetObjectTaggingInput{Bucket: &r.Bucket, Key: &key})
		require.NoError(r.T, err, key)
		tags := map[string]string{}
		for _, tag := range tagging.TagSet {
			tags[*tag.Key] = *tag.Value
		}
		all[key] = fmt.Sprint(*h.ETag, *harness.ETagOf(string(harness.Get(r.T, c, r.Bucket, key))), aws.ToString(h.ContentType), aws.ToString(h.CacheControl), h.Metadata, tags)
	}
	return all
}

func (r *Bucket) RequireEqual() {
	r.T.Helper()
	require.Equal(r.T, r.Contents(r.Here), r.Contents(r.There))
	require.Empty(r.T, r.Differences("--deep"))
}

func (r *Bucket) PutParts(key string, algorithm types.ChecksumAlgorithm) {
	r.T.Helper()
	u := harness.NewUpload(r.T, r.Here, &r.Bucket, key, func(in *s3.CreateMultipartUploadInput) { in.ChecksumAlgorithm = algorithm })
	for number, size := range []int{5 << 20, 1000} {
		_, err := u.Put(int32(1+number), harness.Noise(uint64(number), size), func(in *s3.UploadPartInput) { in.ChecksumAlgorithm = algorithm })
		require.NoError(r.T, err)
	}
	_, err := u.Complete()
	require.NoError(r.T, err)
}

func WithHeadersAndTags(in *s3.PutObjectInput) {
	in.ContentType, in.CacheControl, in.Tagging = aws.String("text/plain"), aws.String("max-age=60"), aws.String("a=1&b=two%20words")
	in.Metadata, in.ChecksumAlgorithm = map[string]string{"color": "red"}, types.ChecksumAlgorithmSha256
}

// PlantDifferences changes objects directly at the remote, and checks that minikv replicate verify
// reports exactly those keys. The bucket must have the keys "empty", "large" and "overwritten".
func (r *Bucket) PlantDifferences() {
	r.T.Helper()
	old := r.Head(r.There, "large")
	forged := bytes.Clone(harness.Get(r.T, r.There, r.Bucket, "large"))
	forged[7]++
	r.Put(r.There, "large", string(forged), func(in *s3.PutObjectInput) { in.Metadata = old.Metadata })
	r.Put(r.There, "stranger", "stranger")
	r.Remove(r.There, "empty")
	r.Tag(r.There, "overwritten", "planted", "yes")
	want := map[string]string{"large": "content", "stranger": "extra", "empty": "missing"}
	require.Equal(r.T, want, r.Differences())
	want["overwritten"] = "tags"
	require.Equal(r.T, want, r.Differences("--deep"))
}

// Intercept puts a proxy in front of the remote. If respond returns a nonzero status, the proxy
// sends that status and body instead of forwarding the request.
func (r *Bucket) Intercept(respond func(*http.Request) (status int, body string)) {
	to, err := url.Parse(r.To.S3)
	require.NoError(r.T, err)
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
	r.T.Cleanup(proxy.Close)
	r.To = &harness.Node{S3: proxy.URL}
}

// VersionsThere returns the number of versions and the number of delete markers at the remote whose
// keys begin with key.
func (r *Bucket) VersionsThere(key string) [2]int {
	r.T.Helper()
	out, err := r.There.ListObjectVersions(r.T.Context(), &s3.ListObjectVersionsInput{Bucket: &r.Bucket, Prefix: &key})
	require.NoError(r.T, err)
	return [2]int{len(out.Versions), len(out.DeleteMarkers)}
}

// AddOutageProxy puts a proxy in front of the remote. The proxy responds to every request with 503
// while the returned flag is true.
func (r *Bucket) AddOutageProxy() *atomic.Bool {
	down := new(atomic.Bool)
	r.AddProxy(func(*http.Request) int {
		if down.Load() {
			return http.StatusServiceUnavailable
		}
		return 0
	})
	return down
}

func (r *Bucket) AwaitKeys(c *s3.Client, want ...string) {
	r.T.Helper()
	harness.Eventually(r.T, time.Minute, "the keys", func() error {
		if keys := harness.ListKeys(r.T, c, r.Bucket); !slices.Equal(keys, want) {
			return fmt.Errorf("%q", keys)
		}
		return nil
	})
}

// AddProxy puts a proxy in front of the remote. refuse returns the HTTP status with which the proxy
// rejects a request, or 0 to forward it. The edits are applied to each forwarded response.
func (r *Bucket) AddProxy(refuse func(*http.Request) int, edits ...func(*http.Response)) {
	to, err := url.Parse(r.To.S3)
	require.NoError(r.T, err)
	pass := httputil.NewSingleHostReverseProxy(to)
	pass.ModifyResponse = func(resp *http.Response) error {
		for _, edit := range edits {
			edit(resp)
		}
		return nil
	}
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		if status := refuse(q); status != 0 {
			_, _ = io.Copy(io.Discard, q.Body)
			w.WriteHeader(status)
			fmt.Fprint(w, "<Error><Code>Refused</Code><Message>not this one</Message></Error>")
			return
		}
		pass.ServeHTTP(w, q)
	}))
	r.T.Cleanup(proxy.Close)
	r.To = &harness.Node{S3: proxy.URL}
}

func (r *Bucket) CreateThere() {
	_, err := r.There.CreateBucket(r.T.Context(), &s3.CreateBucketInput{Bucket: &r.Bucket})
	require.NoError(r.T, err)
}

func (r *Bucket) PutRules(rules ...types.ReplicationRule) error {
	_, err := r.From.AWS().PutBucketReplication(r.T.Context(), &s3.PutBucketReplicationInput{
		Bucket: &r.Bucket, ReplicationConfiguration: &types.ReplicationConfiguration{Role: aws.String("arn:aws:iam::123456789012:role/any"), Rules: rules},
	})
	return err
}

func (r *Bucket) Rule(priority int32, filter types.ReplicationRuleFilter, deletes types.DeleteMarkerReplicationStatus) types.ReplicationRule {
	return types.ReplicationRule{
		ID: aws.String(fmt.Sprint("r", priority)), Priority: &priority, Status: types.ReplicationRuleStatusEnabled, Filter: &filter,
		DeleteMarkerReplication: &types.DeleteMarkerReplication{Status: deletes}, Destination: &types.Destination{Bucket: aws.String("arn:aws:s3:::" + r.Bucket)},
	}
}

// Churn writes, tags and deletes random keys at the source until stop is called. The returned
// function after waits until n more requests have succeeded.
func (r *Bucket) Churn(seed uint64) (after func(n int64), stop func()) {
	ctx, cancel := context.WithCancel(r.T.Context())
	var done atomic.Int64
	var writers sync.WaitGroup
	for w := range uint64(2) {
		writers.Go(func() {
			random := rand.New(rand.NewPCG(seed, w))
			for ctx.Err() == nil {
				key := fmt.Sprintf("churn/%d/%d", w, random.IntN(25))
				var err error
				switch n := random.IntN(10); n {
				case 0, 1:
					_, err = r.Here.DeleteObject(r.T.Context(), &s3.DeleteObjectInput{Bucket: &r.Bucket, Key: &key})
				case 2:
					tags := []types.Tag{{Key: aws.String("n"), Value: aws.String(fmt.Sprint(random.Int()))}}
					_, err = r.Here.PutObjectTagging(r.T.Context(), &s3.PutObjectTaggingInput{Bucket: &r.Bucket, Key: &key, Tagging: &types.Tagging{TagSet: tags}})
				default:
					err = harness.PutKey(r.T.Context(), r.Here, r.Bucket, key, harness.Noise(random.Uint64(), random.IntN(1<<(2*n))))
				}
				if err == nil {
					done.Add(1)
				}
				harness.Pause(ctx, 10*time.Millisecond)
			}
		})
	}
	stop = func() { cancel(); writers.Wait() }
	r.T.Cleanup(stop)
	return func(n int64) {
		want := done.Load() + n
		harness.Eventually(r.T, 2*time.Minute, "writes", func() error {
			if done.Load() < want {
				return fmt.Errorf("%d of %d", done.Load(), want)
			}
			return nil
		})
	}, stop
}
