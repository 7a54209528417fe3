package nodes

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/cmd/minikv/client"
	"minikv/e2e/internal/inproc"
	"minikv/internal/errs"
	"minikv/internal/ops"
)

// site is a store as a client sees it through the S3 and REST ports of one node.
type site struct {
	node  *inproc.Node
	s3    *s3.Client
	rest  *client.Client
	admin ops.Caller
}

func siteAt(n *inproc.Node, from *http.Client) *site {
	rest := n.Admin(from)
	return &site{node: n, s3: n.S3(from), rest: rest, admin: rest}
}

// unavailable reports whether err is temporary, so that the operation may succeed if it is
// repeated. On a busy machine, a leader can miss its heartbeats and step down at any time.
func unavailable(err error) bool {
	if answer, ok := errors.AsType[*client.Error](err); ok {
		return answer.Status == http.StatusServiceUnavailable
	}
	return slices.ContainsFunc([]errs.Kind{errs.Unavailable, errs.NotLeader, errs.NotProposed, errs.Timeout}, func(k errs.Kind) bool { return errs.Is(err, k) })
}

// retryUnavailable repeats attempt while the store is unavailable, and returns the result of the
// last attempt.
func retryUnavailable(t *testing.T, attempt func() error) (err error) {
	t.Helper()
	eventually(t, func() error {
		if err = attempt(); unavailable(err) {
			return err
		}
		return nil
	})
	return err
}

// mustCall runs an operation and requires that it succeeds. If events is not nil, it receives the
// operation's progress events.
func mustCall[E, Q, A any](t *testing.T, at ops.Caller, op ops.Op[Q, A], q *Q, events *[]E) (a *A) {
	t.Helper()
	require.NoError(t, retryUnavailable(t, func() (err error) {
		var progress func(json.RawMessage) error
		if events != nil {
			*events, progress = nil, collect(events)
		}
		a, err = ops.Call(t.Context(), at, op, q, progress)
		return err
	}), op.Name)
	return a
}

// do runs an admin operation over HTTP, and requires that it succeeds.
func do[Q, A any](t *testing.T, s *site, op ops.Op[Q, A], q *Q) *A {
	t.Helper()
	return mustCall[any](t, s.admin, op, q, nil)
}

// doOnce is like do, for an operation that the store refuses when it is repeated. An attempt that
// got 503 may have taken effect, so a 409 on a retry is accepted, and the caller must check the
// effect.
func doOnce[Q, A any](t *testing.T, s *site, op ops.Op[Q, A], q *Q) {
	t.Helper()
	attempts := 0
	err := retryUnavailable(t, func() error {
		attempts++
		_, err := ops.Call(t.Context(), s.admin, op, q, nil)
		return err
	})
	if answer, ok := errors.AsType[*client.Error](err); !ok || attempts == 1 || answer.Status != http.StatusConflict {
		require.NoError(t, err, op.Name)
	}
}

// doWithEvents is like do, and also returns the operation's progress events, which are of type E.
func doWithEvents[E, Q, A any](t *testing.T, s *site, op ops.Op[Q, A], q *Q) (*A, []E) {
	t.Helper()
	var events []E
	a := mustCall(t, s.admin, op, q, &events)
	return a, events
}

// collect returns a callback that decodes each progress event and appends it to events.
func collect[E any](events *[]E) func(json.RawMessage) error {
	return func(text json.RawMessage) error {
		var e E
		err := json.Unmarshal(text, &e)
		*events = append(*events, e)
		return err
	}
}

// requireRefused requires that the server refuses an operation with a message that contains why.
func requireRefused[Q, A any](t *testing.T, s *site, op ops.Op[Q, A], q *Q, why string) {
	t.Helper()
	var err error
	_ = retryUnavailable(t, func() error { // the result is kept in err
		if _, err = ops.Call(t.Context(), s.admin, op, q, nil); err != nil && strings.Contains(err.Error(), why) {
			return nil
		}
		return err
	})
	require.ErrorAs(t, err, new(*client.Error), op.Name)
	require.ErrorContains(t, err, why, op.Name)
}

// eventually waits until check returns no error.
func eventually(t *testing.T, check func() error) {
	t.Helper()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(waitMax); ; <-tick.C {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
}

// await repeats an operation until its response satisfies ok. Each call must succeed.
func await[Q, A any](t *testing.T, s *site, op ops.Op[Q, A], q *Q, ok func(*A) bool) (a *A) {
	t.Helper()
	eventually(t, func() error {
		t.Helper()
		if a = do(t, s, op, q); ok(a) {
			return nil
		}
		text, _ := json.Marshal(a) // cannot fail, because a was decoded from JSON
		return fmt.Errorf("%s still answers %s", op.Name, text)
	})
	return a
}

// only requires that list has exactly one element, and returns it.
func only[T any](t *testing.T, list []T) T {
	t.Helper()
	require.Len(t, list, 1)
	return list[0]
}

func filter[T any](list []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(list), func(x T) bool { return !keep(x) })
}

func pluck[T, F any](list []T, field func(T) F) (fields []F) {
	for _, x := range list {
		fields = append(fields, field(x))
	}
	return fields
}

func namesOf(nodes []*inproc.Node) []string {
	return pluck(nodes, func(n *inproc.Node) string { return n.Name })
}

func nodeNamed(t *testing.T, c *inproc.Cluster, name string) *inproc.Node {
	t.Helper()
	return only(t, filter(c.Nodes, func(n *inproc.Node) bool { return n.Name == name }))
}

func running(c *inproc.Cluster) []*inproc.Node {
	return filter(c.Nodes, func(n *inproc.Node) bool { return n.Node != nil })
}

// awaitLeader waits until a running node is the leader, and returns it and another running node.
func awaitLeader(t *testing.T, c *inproc.Cluster) (leader, follower *inproc.Node) {
	t.Helper()
	up := running(c)
	st := awaitStatus(t, up[0], "a leader that runs", func(st *ops.StatusAnswer) bool {
		return st.Counts != nil && slices.Contains(namesOf(up), st.Leader)
	})
	leader = nodeNamed(t, c, st.Leader)
	return leader, filter(up, func(n *inproc.Node) bool { return n != leader })[0]
}

// kill cuts the power of a node, and returns a follower once the remaining nodes have a leader.
func kill(t *testing.T, c *inproc.Cluster, n *inproc.Node) *inproc.Node {
	t.Helper()
	n.Kill()
	_, follower := awaitLeader(t, c)
	return follower
}

// contents maps the keys of a bucket to the data of their objects.
type contents map[string][]byte

// numbered returns count small objects whose keys begin with prefix.
func numbered(prefix string, count int) contents {
	c := contents{}
	for i := range count {
		key := fmt.Sprintf("%s%03d", prefix, i)
		c[key] = []byte("the body of " + key)
	}
	return c
}

func (s *site) putAll(t *testing.T, bucket string, objects contents) {
	t.Helper()
	for key, body := range objects {
		put(t, s.s3, bucket, key, body)
	}
}

func (s *site) remove(t *testing.T, bucket string, keys ...string) {
	t.Helper()
	for some := range slices.Chunk(keys, 1000) {
		objects := pluck(some, func(key string) types.ObjectIdentifier { return types.ObjectIdentifier{Key: &key} })
		a, err := s.s3.DeleteObjects(t.Context(), &s3.DeleteObjectsInput{Bucket: &bucket, Delete: &types.Delete{Objects: objects}})
		require.NoError(t, err)
		require.Empty(t, a.Errors)
	}
}

func (s *site) keys(t *testing.T, bucket string) (keys []string) {
	t.Helper()
	for pages := s3.NewListObjectsV2Paginator(s.s3, &s3.ListObjectsV2Input{Bucket: &bucket}); pages.HasMorePages(); {
		page, err := pages.NextPage(t.Context())
		require.NoError(t, err)
		keys = append(keys, pluck(page.Contents, func(o types.Object) string { return *o.Key })...)
	}
	return keys
}

// requireContents requires that a bucket has exactly these objects.
func (s *site) requireContents(t *testing.T, bucket string, want contents) {
	t.Helper()
	got := contents{}
	for _, key := range s.keys(t, bucket) {
		got[key] = get(t, s.s3, bucket, key)
	}
	require.Equal(t, want, got, "bucket %s at %s", bucket, s.node.Name)
}

func (s *site) requireReadOnly(t *testing.T, bucket string) {
	t.Helper()
	key := "refused"
	_, err := s.s3.PutObject(t.Context(), &s3.PutObjectInput{Bucket: &bucket, Key: &key})
	require.ErrorContains(t, err, "AccessDenied")
}

// limitObjects sets a bucket's quota on the number of objects. Zero removes the quota.
func (s *site) limitObjects(t *testing.T, bucket string, objects int) {
	t.Helper()
	q := fmt.Appendf(nil, `{"BucketName":%q,"Objects":%d}`, bucket, objects)
	require.NoError(t, s.rest.JSON(t.Context(), http.MethodPost, "/admin/v1/usage/PutQuota", nil, bytes.NewReader(q), int64(len(q)), new(struct{})))
}

// asRemote returns the request with which another store adds this site's bucket of the same name as
// a remote.
func (s *site) asRemote(bucket string) *ops.RemoteAddRequest {
	return &ops.RemoteAddRequest{
		Bucket: bucket, SecretKey: inproc.RootSecret,
		RemoteSettings: ops.RemoteSettings{Endpoint: s.node.S3URL(), AccessKey: inproc.RootKey},
	}
}

// awaitInSync waits until the only remote of a bucket has all changes.
func (s *site) awaitInSync(t *testing.T, bucket string) ops.Replication {
	t.Helper()
	q := &ops.ReplicateWaitRequest{ReplicationScope: ops.ReplicationScope{Bucket: bucket}, TimeoutMs: waitMax.Milliseconds()}
	return only(t, await(t, s, ops.ReplicateWait, q, func(a *ops.ReplicationAnswer) bool {
		return only(t, a.Replications).State == ops.ReplicationInSync
	}).Replications)
}

// awaitReplication waits until the only replication of a bucket satisfies ok.
func (s *site) awaitReplication(t *testing.T, bucket string, ok func(ops.Replication) bool) ops.Replication {
	t.Helper()
	return await(t, s, ops.ReplicateStatus, &ops.ReplicationScope{Bucket: bucket}, func(a *ops.ReplicationAnswer) bool {
		return ok(only(t, a.Replications))
	}).Replications[0]
}

func (s *site) awaitRole(t *testing.T, bucket, role string) {
	t.Helper()
	s.awaitReplication(t, bucket, func(r ops.Replication) bool { return r.Pair.Role == role })
}

// awaitRestore waits until a restore job has the given state.
func (s *site) awaitRestore(t *testing.T, id, state string) ops.RestoreJob {
	t.Helper()
	return await(t, s, ops.UndoJobs, &ops.RestoreJobsRequest{IDs: []string{id}}, func(a *ops.RestoreJobs) bool {
		return only(t, a.Jobs).State == state
	}).Jobs[0]
}

// awaitMoves waits until no shard moves are running, planned or blocked.
func (s *site) awaitMoves(t *testing.T) *ops.RebalanceAnswer {
	t.Helper()
	return await(t, s, ops.RebalanceStatus, nil, func(a *ops.RebalanceAnswer) bool {
		return a.State == "idle" && a.Moving+a.Planned+a.Blocked == 0
	})
}
