//go:build !e2e

package replication

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awss3 "github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/inproc"
	"minikv/gateway"
	"minikv/gateway/objects"
	"minikv/internal/errs"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

// pairSite is one of the two stores of a primary and standby pair. The other site reaches it
// through a proxy that can inject faults.
type pairSite struct {
	*inproc.Sender
	t      *testing.T
	client *awss3.Client
	peer   *pairSite
	user   inproc.Caller // the user with which the other site signs its requests
	proxy  string
	fault  atomic.Pointer[proxyFault]
}

// proxyFault handles a request of size bytes at a site's proxy. It calls deliver to forward the
// request, and returns the response for the sender, or nil to drop the connection.
type proxyFault func(deliver func() *http.Response, size int) *http.Response

var (
	pairBucket             = aws.String("bkt")
	unreachable proxyFault = func(func() *http.Response, int) *http.Response { return nil }
)

// standbyPolicy is the user policy that docs/guides/disaster-recovery.md recommends for the other
// site.
const standbyPolicy = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:ReplicateObject","s3:ReplicateDelete",
	"s3:ReplicateTags","s3:ListBucketVersions","s3:GetObjectVersion","s3:BypassGovernanceRetention"],
	"Resource":["arn:aws:s3:::bkt","arn:aws:s3:::bkt/*"]}]}`

func startPairSite(t *testing.T) *pairSite {
	store := inproc.Start(t, func(o *gateway.Options) {
		o.Node, o.WorkerInterval, o.CustomerKeysPlain, o.InlineMax = "g", 20*time.Millisecond, true, 512
	})
	s := &pairSite{Sender: &inproc.Sender{Store: store, T: t}, t: t, client: store.Client(inproc.RootKey, inproc.RootSecret)}
	s.user = store.CreateUser(inproc.Root, "other-site", standbyPolicy)
	proxy := httptest.NewServer(http.HandlerFunc(s.forward))
	t.Cleanup(proxy.Close)
	s.proxy = proxy.URL
	return s
}

func (s *pairSite) forward(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	method, uri, host, header := r.Method, r.RequestURI, r.Host, r.Header.Clone()
	deliver := func() *http.Response {
		q, _ := http.NewRequestWithContext(s.t.Context(), method, s.URL+uri, bytes.NewReader(body))
		q.Host, q.Header = host, header.Clone()
		a, err := inproc.Transport.RoundTrip(q)
		if err != nil {
			return nil
		}
		defer a.Body.Close()
		text, _ := io.ReadAll(a.Body)
		a.Body = io.NopCloser(bytes.NewReader(text))
		return a
	}
	var a *http.Response
	if fault := s.fault.Load(); fault != nil {
		a = (*fault)(deliver, len(body))
	} else {
		a = deliver()
	}
	if a == nil {
		panic(http.ErrAbortHandler)
	}
	w.Header().Set("Content-Type", a.Header.Get("Content-Type"))
	w.WriteHeader(a.StatusCode)
	_, _ = io.Copy(w, a.Body)
}

// startPairSites starts two stores, and creates the bucket bkt in the first one.
func startPairSites(t *testing.T) (a, b *pairSite) {
	a, b = startPairSite(t), startPairSite(t)
	a.peer, b.peer = b, a
	a.Expect("200", inproc.Root, "PUT", "/bkt", "")
	return a, b
}

func (s *pairSite) remote() ops.RemoteAddRequest {
	return ops.RemoteAddRequest{Bucket: "bkt", SecretKey: s.peer.user.Secret, RemoteSettings: ops.RemoteSettings{
		Endpoint: s.peer.proxy, Region: "us-east-1", AccessKey: s.peer.user.Key,
	}}
}

// pair makes this site the primary and its peer the standby.
func (s *pairSite) pair() {
	q := s.remote()
	standby := s.peer.remote()
	mustOperate(s.peer, ops.ReplicateStandby, &standby)
	mustOperate(s, ops.ReplicatePrimary, &ops.PrimaryRequest{RemoteAddRequest: q, EnableVersioning: true})
}

func operateAt[Q, A any](t *testing.T, g *gateway.Gateway, op ops.Op[Q, A], q *Q) (*A, error) {
	return ops.Call(t.Context(), new(ops.Dispatcher).Add(g.Operations()...), op, q, nil)
}

func mustOperate[Q, A any](s *pairSite, op ops.Op[Q, A], q *Q) *A {
	s.t.Helper()
	a, err := operateAt(s.t, s.Gateway, op, q)
	require.NoError(s.t, err)
	return a
}

var pairScope = ops.ReplicationScope{Bucket: "bkt"}

func (s *pairSite) wait() ops.Replication {
	s.t.Helper()
	return mustOperate(s, ops.ReplicateWait, &ops.ReplicateWaitRequest{ReplicationScope: pairScope, TimeoutMs: 120_000}).Replications[0]
}

func (s *pairSite) role() string {
	return mustOperate(s, ops.ReplicateStatus, &pairScope).Replications[0].Pair.Role
}

// write sends a request for bkt that must succeed, and returns the version ID in the response.
func (s *pairSite) write(method, target, body string, header ...string) string {
	s.t.Helper()
	a, text := s.Do(s.URL, inproc.Root, method, "/bkt"+target, body, header...)
	require.Less(s.t, a.StatusCode, 300, "%s", text)
	return a.Header.Get("X-Amz-Version-Id")
}

// versions describes each version and delete marker of a bucket as clients see it, so that two
// sites can be compared.
func (s *pairSite) versions(bucket string) (all []string) {
	s.t.Helper()
	l, err := s.client.ListObjectVersions(s.t.Context(), &awss3.ListObjectVersionsInput{Bucket: &bucket})
	require.NoError(s.t, err)
	for _, m := range l.DeleteMarkers {
		all = append(all, fmt.Sprint("marker ", *m.Key, " ", *m.VersionId, *m.IsLatest, m.LastModified))
	}
	for _, v := range l.Versions {
		target := "/" + bucket + "/" + *v.Key + "?versionId=" + *v.VersionId
		a, body := s.Do(s.URL, inproc.Root, "GET", target, "", "X-Amz-Checksum-Mode", "ENABLED")
		_, tags := s.Do(s.URL, inproc.Root, "GET", target+"&tagging", "")
		_, parts := s.Do(s.URL, inproc.Root, "GET", target+"&attributes", "", "X-Amz-Object-Attributes", "ObjectParts,Checksum,StorageClass")
		for _, own := range []string{"Date", "X-Amz-Id-2", "X-Amz-Request-Id", "X-Amz-Replication-Status"} {
			a.Header.Del(own)
		}
		all = append(all, fmt.Sprint(*v.Key, " ", *v.VersionId, *v.IsLatest, v.LastModified, a.Header, *harness.ETagOf(string(body)), string(tags), string(parts)))
	}
	return all
}

func (s *pairSite) requireEqual() {
	s.t.Helper()
	require.Equal(s.t, ops.ReplicationInSync, s.wait().State)
	require.Equal(s.t, s.versions("bkt"), s.peer.versions("bkt"))
}

func tagging(value string) string {
	return "<Tagging><TagSet><Tag><Key>t</Key><Value>" + value + "</Value></Tag></TagSet></Tagging>"
}

// A standby gets every kind of version with the same ID and metadata, refuses writes, and takes
// over in a switch (I19).
func TestStandbyHasEveryKindOfVersion(t *testing.T) {
	t.Parallel()
	a, b := startPairSites(t)
	a.write("PUT", "/null", "from before versioning")
	a.write("PUT", "?versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
	a.write("PUT", "?object-lock", "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>")
	old := a.write("PUT", "/null", "covers it", "Content-Type", "text/x-test", "X-Amz-Meta-Colour", "blue", "X-Amz-Storage-Class", "STANDARD_IA")
	a.write("DELETE", "/null", "")
	a.pair()

	a.write("PUT", "/empty", "")
	a.write("PUT", "/s3", string(harness.Noise(1, 100_000)), "X-Amz-Server-Side-Encryption", "AES256")
	a.write("PUT", "/kms", "secret", "X-Amz-Server-Side-Encryption", "aws:kms", "X-Amz-Tagging", "a=b")
	a.write("PUT", "/copy", "", "X-Amz-Copy-Source", "/bkt/s3")
	up := harness.NewUpload(t, a.client, pairBucket, "parts", func(in *awss3.CreateMultipartUploadInput) {
		in.ServerSideEncryption = types.ServerSideEncryptionAwsKms
	})
	up.Must(2, harness.Noise(2, 5<<20))
	up.Must(7, []byte("the end"))
	_, err := up.Complete()
	require.NoError(t, err)
	until := time.Now().Add(time.Hour).UTC().Format(time.RFC3339)
	locked := a.write("PUT", "/locked", "x", "X-Amz-Object-Lock-Mode", "GOVERNANCE", "X-Amz-Object-Lock-Retain-Until-Date", until,
		"X-Amz-Checksum-Crc32", "jNwWgw==")
	a.requireEqual()

	a.write("PUT", "/null?tagging&versionId="+old, tagging("old"))
	a.write("PUT", "/s3?legal-hold", "<LegalHold><Status>ON</Status></LegalHold>")
	a.write("DELETE", "/null?versionId=null", "")
	a.write("DELETE", "/locked?versionId="+locked, "", "X-Amz-Bypass-Governance-Retention", "true")
	a.requireEqual()
	require.Zero(t, mustOperate(a, ops.ReplicateVerify, &ops.ReplicateVerifyRequest{ReplicationScope: pairScope, Deep: true}).Differences)
	for site, want := range map[*pairSite]string{a: "COMPLETED", b: "REPLICA"} {
		head, _ := site.Do(site.URL, inproc.Root, "HEAD", "/bkt/s3", "")
		require.Equal(t, want, head.Header.Get("X-Amz-Replication-Status"))
	}

	b.ServeREST()
	for _, q := range [][]string{
		{b.URL, "PUT", "/bkt/k", "x"}, {b.URL, "DELETE", "/bkt/s3", ""}, {b.URL, "POST", "/bkt/k?uploads", ""}, {b.URL, "PUT", "/bkt/s3?tagging", tagging("x")},
		{b.REST, "PUT", "/kv/k", "x"}, {b.REST, "POST", "/batch", `[{"op":"get","key":"kms"},{"op":"delete","key":"kms"}]`},
	} {
		require.Equal(t, inproc.Denied, b.Send(q[0], inproc.Root, q[1], q[2], q[3]), "%v", q)
	}
	require.Equal(t, "200", b.Send(b.REST, inproc.Root, "POST", "/batch", `[{"op":"get","key":"kms"}]`))
	a.Expect("409 InvalidBucketState", inproc.Root, "DELETE", "/bkt", "")
	a.Expect("204", inproc.Root, "DELETE", "/bkt?replication", "") // Deleting the replication rules does not affect the standby.

	mustOperate(a, ops.ReplicateSwitch, &ops.SwitchRequest{Bucket: "bkt"})
	a.Expect(inproc.Denied, inproc.Root, "PUT", "/bkt/k", "x")
	require.Greater(t, b.write("PUT", "/null", "after the switch"), old)
	b.requireEqual()

	for _, site := range []*pairSite{a, b} {
		mustOperate(site, ops.ReplicateUnpair, &ops.UnpairRequest{Bucket: "bkt"})
		require.Empty(t, mustOperate(site, ops.RemoteList, &pairScope).Remotes)
		site.write("PUT", "/null", "on its own")
	}
}

func TestStandbyReportsMissingVersions(t *testing.T) {
	t.Parallel()
	a, b := startPairSites(t)
	a.pair()
	a.wait()
	swallow := proxyFault(func(deliver func() *http.Response, size int) *http.Response {
		if size < 10_000 {
			return deliver()
		}
		return &http.Response{StatusCode: http.StatusOK, Header: http.Header{"Content-Type": {"application/vnd.minikv.standby"}}, Body: http.NoBody}
	})
	b.fault.Store(&swallow)
	a.write("PUT", "/swallowed", strings.Repeat("x", 10_000))
	a.wait()
	b.fault.Store(nil)
	report := mustOperate(a, ops.ReplicateVerify, &ops.ReplicateVerifyRequest{ReplicationScope: pairScope})
	require.Equal(t, []any{uint64(1), "swallowed", "missing"}, []any{report.Differences, report.First[0].Key, report.First[0].Kind})
	mustOperate(a, ops.ReplicateResync, &ops.ReplicateResyncRequest{ReplicationScope: pairScope})
	a.requireEqual()

	a.write("PUT", "/customer", "x", "X-Amz-Server-Side-Encryption-Customer-Algorithm", "AES256",
		"X-Amz-Server-Side-Encryption-Customer-Key", "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=",
		"X-Amz-Server-Side-Encryption-Customer-Key-Md5", "cLyPS3KoaSFGi/joRB3OUQ==")
	require.Equal(t, uint64(1), a.wait().Omitted)
	_, err := operateAt(t, a.Gateway, ops.ReplicateSwitch, &ops.SwitchRequest{Bucket: "bkt"})
	require.ErrorContains(t, err, "SSE-C")
	_, err = operateAt(t, b.Gateway, ops.ReplicatePromote, &ops.PromoteRequest{Bucket: "bkt"})
	require.ErrorContains(t, err, "is running")
	a.write("PUT", "/still-the-primary", "x")

	// No other bucket can write to the standby, even with the same credentials.
	a.Expect("200", inproc.Root, "PUT", "/stranger", "")
	q := ops.PrimaryRequest{RemoteAddRequest: a.remote(), EnableVersioning: true}
	q.Bucket, q.RemoteBucket = "stranger", "bkt"
	_, err = operateAt(t, a.Gateway, ops.ReplicatePrimary, &q)
	require.ErrorContains(t, err, "not a new standby")
}

func TestWaitFailsIfTheOtherSiteHasLeftThePair(t *testing.T) {
	t.Parallel()
	a, b := startPairSites(t)
	a.pair()
	a.wait()
	mustOperate(b, ops.ReplicateUnpair, &ops.UnpairRequest{Bucket: "bkt"})
	require.Eventually(t, func() bool {
		w, err := operateAt(t, a.Gateway, ops.ReplicateWait, &ops.ReplicateWaitRequest{ReplicationScope: pairScope, TimeoutMs: 1})
		return err == nil && w.Replications[0].State == ops.ReplicationFailing
	}, time.Minute, 100*time.Millisecond)
}

// dyingMeta simulates a gateway that crashes during a change of roles. It applies the next
// remaining SetPair commands, and calls die instead of returning the result of the last one. If
// remaining is 0, it calls die without applying the command.
type dyingMeta struct {
	objects.Metadata
	remaining atomic.Int32
	die       context.CancelFunc
}

func (m *dyingMeta) Do(ctx context.Context, c *metapb.Command) (*metapb.Result, error) {
	if c.GetSetPair() == nil {
		return m.Metadata.Do(ctx, c)
	}
	if m.remaining.Load() > 0 {
		res, err := m.Metadata.Do(ctx, c)
		if err != nil || m.remaining.Add(-1) > 0 {
			return res, err
		}
	}
	m.die()
	return nil, errs.E("dyingMeta", errs.IndeterminateResult, "the gateway has died")
}

// The two sites end up with the same versions although requests and responses are lost, and
// requests are replayed much later, even after the sites have swapped roles (I19). The switch is
// interrupted after each of its steps, and then run again.
func TestStandbySurvivesLateRequestsAndInterruptedSwitches(t *testing.T) {
	t.Parallel()
	primary, standby := startPairSites(t)
	primary.pair()
	var mu sync.Mutex
	var late []func() *http.Response
	network, client := rand.New(rand.NewPCG(1, 19)), rand.New(rand.NewPCG(2, 19))
	faulty := proxyFault(func(deliver func() *http.Response, _ int) *http.Response {
		mu.Lock()
		fate := network.IntN(16)
		late = append(late, deliver)
		mu.Unlock()
		if fate == 0 {
			return nil
		}
		a := deliver()
		if fate > 1 {
			return a
		}
		return nil
	})
	replay := func() {
		mu.Lock()
		all := late[:len(late):len(late)]
		mu.Unlock()
		for _, i := range client.Perm(len(all)) {
			all[i]()
		}
	}
	var written []string
	for steps := range int32(3) {
		standby.fault.Store(&faulty)
		for range 8 {
			key := fmt.Sprint("/k", client.IntN(3))
			written = append(written, key+"?versionId="+primary.write("PUT", key, strings.Repeat("x", client.IntN(1000))))
			primary.write("PUT", written[client.IntN(len(written))]+"&tagging", tagging(fmt.Sprint(client.Int())))
		}
		primary.wait()
		for range 3 {
			i := client.IntN(len(written))
			primary.write("DELETE", written[i], "")
			written = append(written[:i], written[i+1:]...)
			primary.write("PUT", written[client.IntN(len(written))]+"&tagging", tagging(fmt.Sprint(client.Int())))
		}
		standby.fault.Store(nil)
		primary.wait()
		replay()
		primary.requireEqual()

		ctx, die := context.WithCancel(t.Context())
		meta := &dyingMeta{Metadata: primary.Meta, die: die}
		meta.remaining.Store(steps + 1)
		dying := primary.OpenGateway(func(o *gateway.Options) { o.Node, o.Connect = "", gateway.Connected(meta, primary.Store) })
		_, _ = ops.Call(ctx, new(ops.Dispatcher).Add(dying.Operations()...), ops.ReplicateSwitch, &ops.SwitchRequest{Bucket: "bkt"}, nil)
		die()
		primary.Expect(inproc.Denied, inproc.Root, "PUT", "/bkt/k", "x")
		require.Equal(t, ops.RolePrimary, mustOperate(primary, ops.ReplicateSwitch, &ops.SwitchRequest{Bucket: "bkt"}).PeerRole)
		primary, standby = standby, primary
		replay()
		require.Equal(t, []string{ops.RolePrimary, ops.RoleStandby}, []string{primary.role(), standby.role()})
	}
	primary.requireEqual()
}

// When a former primary rejoins after a promotion, it lists the writes that never reached the other
// site, and saves them before it removes them (I19).
func TestRejoinListsAndSavesUnreplicatedWrites(t *testing.T) {
	t.Parallel()
	a, b := startPairSites(t)
	a.write("PUT", "?versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
	a.write("PUT", "?object-lock", "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>")
	a.pair()
	ids := map[string]string{}
	for _, key := range []string{"both", "removed-at-a", "removed-at-b", "tagged-at-a", "tagged-at-b", "deleted-at-a"} {
		ids[key] = a.write("PUT", "/"+key, key)
	}
	a.requireEqual()

	a.fault.Store(&unreachable)
	b.fault.Store(&unreachable)
	first, second := a.write("PUT", "/both", "first"), a.write("PUT", "/both", strings.Repeat("second", 1000))
	marker, held := a.write("DELETE", "/deleted-at-a", ""), a.write("PUT", "/held", "x")
	a.write("PUT", "/held?legal-hold", "<LegalHold><Status>ON</Status></LegalHold>")
	a.write("DELETE", "/removed-at-a?versionId="+ids["removed-at-a"], "")
	a.write("PUT", "/tagged-at-a?tagging", tagging("a"))
	mustOperate(b, ops.ReplicatePromote, &ops.PromoteRequest{Bucket: "bkt"})
	b.write("PUT", "/both", "at the new primary")
	b.write("DELETE", "/removed-at-b?versionId="+ids["removed-at-b"], "")
	b.write("PUT", "/tagged-at-b?tagging", tagging("b"))
	a.fault.Store(nil)
	b.fault.Store(nil)

	// The rejoin refuses to save the writes in a bucket where they would hide other objects, become
	// public or expire.
	for name, setup := range map[string][]string{
		"in-use":   {"/both", "mine"},
		"shared":   {"?policy", `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::shared/*"}]}`},
		"expiring": {"?lifecycle", "<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter/><Expiration><Days>1</Days></Expiration></Rule></LifecycleConfiguration>"},
	} {
		a.Expect("200", inproc.Root, "PUT", "/"+name, "")
		a.Expect("204", inproc.Root, "DELETE", "/"+name+"?publicAccessBlock", "")
		a.Expect("200", inproc.Root, "PUT", "/"+name+"?versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
		sum := md5.Sum([]byte(setup[1]))
		res, text := a.Do(a.URL, inproc.Root, "PUT", "/"+name+setup[0], setup[1], "Content-Md5", base64.StdEncoding.EncodeToString(sum[:]))
		require.Less(t, res.StatusCode, 300, "%s", text)
		before := a.versions(name)
		_, err := operateAt(t, a.Gateway, ops.ReplicateRejoin, &ops.RejoinRequest{Bucket: "bkt", SaveIn: name})
		require.ErrorContains(t, err, "bucket "+name+": it")
		require.Equal(t, before, a.versions(name))
	}

	// A rejoin that is interrupted after it has saved the writes can be repeated.
	dead := &dyingMeta{Metadata: a.Meta, die: func() {}}
	dying := a.OpenGateway(func(o *gateway.Options) { o.Node, o.Connect = "", gateway.Connected(dead, a.Store) })
	_, err := operateAt(t, dying, ops.ReplicateRejoin, &ops.RejoinRequest{Bucket: "bkt"})
	require.ErrorContains(t, err, "has died")
	a.Expect("200", inproc.Root, "HEAD", "/bkt-diverged-0/both", "")

	want := []string{
		"put both " + second + " true false", "put both " + first + " true false", "delete deleted-at-a " + marker + " false false",
		"put held " + held + " false true", "delete-version removed-at-a " + ids["removed-at-a"] + " false false",
		"tags tagged-at-a " + ids["tagged-at-a"] + " false false",
	}
	for _, dryRun := range []bool{true, false} {
		answer := mustOperate(a, ops.ReplicateRejoin, &ops.RejoinRequest{Bucket: "bkt", DryRun: dryRun})
		var got []string
		for _, w := range answer.Writes {
			got = append(got, fmt.Sprint(w.Kind, " ", w.Key, " ", w.Version, " ", w.Superseded, w.Stays))
		}
		require.Equal(t, want, got)
		require.Equal(t, []bool{dryRun, false}, []bool{answer.Role == ops.RoleDiverged, answer.Unsure})
		a.Expect(inproc.Denied, inproc.Root, "PUT", "/bkt/k", "x")
	}
	require.Equal(t, "bkt-diverged-0", mustOperate(a, ops.ReplicateRejoin, &ops.RejoinRequest{Bucket: "bkt"}).SavedIn)
	b.wait()
	report := mustOperate(b, ops.ReplicateVerify, &ops.ReplicateVerifyRequest{ReplicationScope: pairScope})
	require.Equal(t, []any{uint64(1), "held", "extra"}, []any{report.Differences, report.First[0].Key, report.First[0].Kind})
	for target, want := range map[string]string{
		"both?versionId=" + first: "first", "both": "secondsecond", "tagged-at-a?tagging": "<Value>a<", ".minikv-rejoin/000001.jsonl": `"delete-version"`,
	} {
		_, body := a.Do(a.URL, inproc.Root, "GET", "/bkt-diverged-0/"+target, "")
		require.Contains(t, string(body), want)
	}
}
