// Package site is a client for the nodes and clusters that package inproc runs on a network in
// memory. Their tests run in simulated time. Begin reading at [Simulate], [Site] and [Do].
package site

import (
	"bytes"
	"fmt"
	"net/http"
	"slices"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/cmd/minikv/client"
	"minikv/e2e/internal/inproc"
	"minikv/internal/ops"
)

// Site is a store as a client sees it through the S3 and REST ports of one node.
type Site struct {
	Node  *inproc.Node
	S3    *s3.Client
	REST  *client.Client
	Admin ops.Caller
}

// At returns the site that the HTTP client reaches at node n.
func At(n *inproc.Node, from *http.Client) *Site {
	rest := n.Admin(from)
	return &Site{Node: n, S3: n.S3(from), REST: rest, Admin: rest}
}

// Contents maps the keys of a bucket to the data of their objects.
type Contents map[string][]byte

// Numbered returns count small objects whose keys begin with prefix.
func Numbered(prefix string, count int) Contents {
	c := Contents{}
	for i := range count {
		key := fmt.Sprintf("%s%03d", prefix, i)
		c[key] = []byte("the body of " + key)
	}
	return c
}

func (s *Site) PutAll(t *testing.T, bucket string, objects Contents) {
	t.Helper()
	for key, body := range objects {
		Put(t, s.S3, bucket, key, body)
	}
}

func (s *Site) Remove(t *testing.T, bucket string, keys ...string) {
	t.Helper()
	for some := range slices.Chunk(keys, 1000) {
		objects := Pluck(some, func(key string) types.ObjectIdentifier { return types.ObjectIdentifier{Key: &key} })
		a, err := s.S3.DeleteObjects(t.Context(), &s3.DeleteObjectsInput{Bucket: &bucket, Delete: &types.Delete{Objects: objects}})
		require.NoError(t, err)
		require.Empty(t, a.Errors)
	}
}

func (s *Site) Keys(t *testing.T, bucket string) (keys []string) {
	t.Helper()
	for pages := s3.NewListObjectsV2Paginator(s.S3, &s3.ListObjectsV2Input{Bucket: &bucket}); pages.HasMorePages(); {
		page, err := pages.NextPage(t.Context())
		require.NoError(t, err)
		keys = append(keys, Pluck(page.Contents, func(o types.Object) string { return *o.Key })...)
	}
	return keys
}

// RequireContents requires that a bucket has exactly these objects.
func (s *Site) RequireContents(t *testing.T, bucket string, want Contents) {
	t.Helper()
	got := Contents{}
	for _, key := range s.Keys(t, bucket) {
		got[key] = Get(t, s.S3, bucket, key)
	}
	require.Equal(t, want, got, "bucket %s at %s", bucket, s.Node.Name)
}

func (s *Site) RequireReadOnly(t *testing.T, bucket string) {
	t.Helper()
	key := "refused"
	_, err := s.S3.PutObject(t.Context(), &s3.PutObjectInput{Bucket: &bucket, Key: &key})
	require.ErrorContains(t, err, "AccessDenied")
}

// LimitObjects sets a bucket's quota on the number of objects. Zero removes the quota.
func (s *Site) LimitObjects(t *testing.T, bucket string, objects int) {
	t.Helper()
	q := fmt.Appendf(nil, `{"BucketName":%q,"Objects":%d}`, bucket, objects)
	require.NoError(t, s.REST.JSON(t.Context(), http.MethodPost, "/admin/v1/usage/PutQuota", nil, bytes.NewReader(q), int64(len(q)), new(struct{})))
}

// AsRemote returns the request with which another store adds this site's bucket of the same name as
// a remote.
func (s *Site) AsRemote(bucket string) *ops.RemoteAddRequest {
	return &ops.RemoteAddRequest{
		Bucket: bucket, SecretKey: inproc.RootSecret,
		RemoteSettings: ops.RemoteSettings{Endpoint: s.Node.S3URL(), AccessKey: inproc.RootKey},
	}
}

// AwaitInSync waits until the only remote of a bucket has all changes.
func (s *Site) AwaitInSync(t *testing.T, bucket string) ops.Replication {
	t.Helper()
	q := &ops.ReplicateWaitRequest{ReplicationScope: ops.ReplicationScope{Bucket: bucket}, TimeoutMs: WaitMax.Milliseconds()}
	return Only(t, Await(t, s, ops.ReplicateWait, q, func(a *ops.ReplicationAnswer) bool {
		return Only(t, a.Replications).State == ops.ReplicationInSync
	}).Replications)
}

// AwaitReplication waits until the only replication of a bucket satisfies ok.
func (s *Site) AwaitReplication(t *testing.T, bucket string, ok func(ops.Replication) bool) ops.Replication {
	t.Helper()
	return Await(t, s, ops.ReplicateStatus, &ops.ReplicationScope{Bucket: bucket}, func(a *ops.ReplicationAnswer) bool {
		return ok(Only(t, a.Replications))
	}).Replications[0]
}

func (s *Site) AwaitRole(t *testing.T, bucket, role string) {
	t.Helper()
	s.AwaitReplication(t, bucket, func(r ops.Replication) bool { return r.Pair.Role == role })
}

// AwaitRestore waits until a restore job has the given state.
func (s *Site) AwaitRestore(t *testing.T, id, state string) ops.RestoreJob {
	t.Helper()
	return Await(t, s, ops.UndoJobs, &ops.RestoreJobsRequest{IDs: []string{id}}, func(a *ops.RestoreJobs) bool {
		return Only(t, a.Jobs).State == state
	}).Jobs[0]
}

// AwaitMoves waits until no shard moves are running, planned or blocked.
func (s *Site) AwaitMoves(t *testing.T) *ops.RebalanceAnswer {
	t.Helper()
	return Await(t, s, ops.RebalanceStatus, nil, func(a *ops.RebalanceAnswer) bool {
		return a.State == "idle" && a.Moving+a.Planned+a.Blocked == 0
	})
}

// Versions returns the key, the ID and the ETag of each version in a bucket.
func (s *Site) Versions(t *testing.T, bucket string) [][3]string {
	t.Helper()
	a, err := s.S3.ListObjectVersions(t.Context(), &s3.ListObjectVersionsInput{Bucket: &bucket})
	require.NoError(t, err)
	return Pluck(a.Versions, func(v types.ObjectVersion) [3]string { return [3]string{*v.Key, *v.VersionId, *v.ETag} })
}
