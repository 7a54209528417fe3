package replication_test

import (
	"context"
	"encoding/xml"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"minikv/coordinator"
	"minikv/coordinator/kv"
	"minikv/gateway"
	"minikv/gateway/auth/iam"
	"minikv/gateway/bucketconfig"
	"minikv/gateway/events/feed"
	"minikv/gateway/keyring"
	"minikv/gateway/objects"
	"minikv/gateway/replication"
	"minikv/gateway/worker"
	"minikv/internal/client/egress"
	"minikv/internal/client/s3client"
	"minikv/internal/cluster/metaclient"
	"minikv/internal/errs"
	"minikv/internal/ops"
	"minikv/internal/vfs"
	"minikv/proto/metapb"
	"minikv/volume"
	"minikv/volume/store"
)

const (
	bucket               = "bucket"
	accessKey, secretKey = "AKROOT", "the-secret-of-root"
	day                  = 10 * time.Second // length of a day for lifecycle rules
	otherAddressOfA      = "127.0.0.2:1"
	// clientHeader marks the test's own requests, which injected faults do not affect.
	clientHeader = "Test-Client"
)

var scope = ops.ReplicationScope{Bucket: bucket}

// site is a complete in-memory store with one bucket. Sites run on a simulated clock, and reach
// each other through in-memory pipes.
type site struct {
	t       *testing.T
	address string
	meta    *metaclient.Client
	volume  *volume.Server
	client  *s3client.Client
	config  replication.Config

	// The Service under test is separate from the gateway's own Service, which would dial the real
	// network.
	*replication.Service
	stop func() // stops the site's workers

	port          listener              // the S3 port
	fault         atomic.Pointer[fault] // injected into the requests of other sites
	losesProgress atomic.Bool           // if set, the checkpoints of the site's workers fail
}

// fault is an HTTP middleware that injects a failure. next is the site's real S3 handler.
type fault func(w http.ResponseWriter, r *http.Request, next http.Handler)

// withSites runs a test with two sites. The workers of both are running.
func withSites(t *testing.T, test func(t *testing.T, a, b *site)) {
	synctest.Test(t, func(t *testing.T) {
		sites := map[string]*site{}
		dial := func(_ context.Context, _, address string) (net.Conn, error) { return sites[address].port.dial() }
		network := egress.New(egress.Options{Allowed: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}, Dial: dial})
		// Both buckets have the same name, log index and time of creation.
		a, b := newSite(t, "127.0.0.1:1", network), newSite(t, "127.0.0.1:2", network)
		sites[a.address], sites[b.address] = a, b
		sites[otherAddressOfA] = a
		a.start()
		b.start()
		test(t, a, b)
	})
}

func newSite(t *testing.T, address string, network *egress.Client) *site {
	s := &site{t: t, address: address, port: listener{make(chan net.Conn), make(chan struct{})}}
	s.openStore()
	accounts := gateway.NewAccounts([]iam.User{{
		Account: iam.Account{AccessKey: accessKey, CanonicalID: "root-id", AccountID: "111111111111", Root: true}, SecretKey: secretKey,
	}}, nil)
	g, err := gateway.Open(t.Context(), gateway.Options{
		Accounts: accounts, Connect: gateway.Connected(s.meta, s), CustomerKeysPlain: true, LifecycleDay: day,
		RingSlots: []keyring.Slot{keyring.File{Read: func() ([]byte, error) { return make([]byte, 32), nil }}},
	})
	require.NoError(t, err)
	t.Cleanup(g.Close)
	ask := objects.Ask{Who: iam.Service, Action: iam.CreateBucket, Bucket: bucket}
	_, err = g.Objects.CreateBucket(t.Context(), ask, &metapb.CreateBucket{Owner: "root-id", Region: "us-east-1"}, nil)
	require.NoError(t, err)
	s.config = replication.Config{
		Meta: checkpoints{s.meta, &s.losesProgress}, Objects: g.Objects, Keys: g.Keys, Ring: g.Ring, Accounts: accounts.Directory(),
		Reach: network, Root: "root-id", Region: "us-east-1",
	}
	web := s3client.NewDirectHTTP(nil, 1, network.Dial)
	s.client = s3client.New(s3client.Config{
		URL: "http://" + address, Region: "us-east-1", Credentials: s3client.Static(accessKey, secretKey, ""), HTTP: web.Do,
	})
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if f := s.fault.Load(); f != nil && *f != nil && r.Header.Get(clientHeader) == "" {
			(*f)(w, r, g.S3())
		} else {
			g.S3().ServeHTTP(w, r)
		}
	})}
	go func() { _ = server.Serve(s.port) }()
	t.Cleanup(func() { _ = server.Close() })
	return s
}

func (s *site) openStore() {
	t := s.t
	cfg := coordinator.Config{
		FS: vfs.NewMem(), Dir: "/meta", Log: zap.NewNop(), Fatal: func(err error) { t.Error(err) }, BallastBytes: -1, Day: day,
		Pool: coordinator.Pool{Shards: 1}, Volumes: []*metapb.VolumeRow{{Number: 1, Id: make([]byte, 16)}},
		Space: func() (free, total uint64, err error) { return 1 << 40, 1 << 40, nil },
		KV:    kv.Options{CacheBytes: 1 << 20, MemTableBytes: 1 << 20},
	}
	cfg.Raft.SegmentBytes = 1 << 20
	coord, err := coordinator.Open(t.Context(), cfg)
	require.NoError(t, err)
	t.Cleanup(func() { _ = coord.Close() })
	require.NoError(t, coord.WaitReady(t.Context()))
	s.meta, err = metaclient.New(t.Context(), coord, metaclient.Config{})
	require.NoError(t, err)
	t.Cleanup(func() { _ = s.meta.Close() })
	s.volume, err = volume.Open("/volume", volume.Config{Store: store.Options{FS: vfs.NewMem(), Reserve: -1, Ballast: -1}})
	require.NoError(t, err)
	t.Cleanup(func() { _ = s.volume.Close() })
}

// Volume implements objects.Volumes.
func (s *site) Volume(n uint32) (objects.Volume, bool) { return s.volume, n == 1 }

// listener is a net.Listener whose connections are in-memory pipes.
type listener struct {
	conns  chan net.Conn
	closed chan struct{}
}

func (l listener) dial() (net.Conn, error) {
	client, server := net.Pipe()
	select {
	case l.conns <- server:
		return client, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l listener) Close() error {
	close(l.closed)
	return nil
}

func (l listener) Addr() net.Addr { return &net.TCPAddr{} }

// checkpoints wraps the metadata client, and fails the checkpoints of workers while lost is set.
type checkpoints struct {
	*metaclient.Client
	lost *atomic.Bool
}

func (c checkpoints) Do(ctx context.Context, cmd *metapb.Command) (*metapb.Result, error) {
	if cmd.GetAdvanceWorker() != nil && c.lost.Load() {
		return nil, errs.E("checkpoints", errs.NotProposed, "the checkpoint is lost")
	}
	return c.Client.Do(ctx, cmd)
}

// start starts a new service and its workers, as after a restart.
func (s *site) start() {
	service, hub := replication.New(s.config), feed.NewHub(feed.Config{Meta: s.meta, Node: "gateway"})
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { hub.Run(ctx) })
	running.Go(func() {
		worker.Run(ctx, worker.Config{Meta: s.meta, Node: "gateway", Log: zap.NewNop(), Tasks: []worker.Task{hub.Task(service.Kind())}})
	})
	s.Service, s.stop = service, func() {
		cancel()
		running.Wait()
		service.Close()
	}
	s.t.Cleanup(s.stop)
}

// advanceTime advances the simulated clock, and waits until all goroutines are blocked.
func advanceTime(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// fail injects a fault into the requests that the site receives from other sites. A nil fault ends
// the injection.
func (s *site) fail(f fault) { s.fault.Store(&f) }

// refuse returns a fault that responds to matching requests with an S3 error.
func refuse(status int, code string, matches func(*http.Request) bool) fault {
	return func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if !matches(r) {
			next.ServeHTTP(w, r)
			return
		}
		w.WriteHeader(status)
		fmt.Fprintf(w, "<Error><Code>%s</Code><Message>refused by the test</Message></Error>", code)
	}
}

var down = refuse(http.StatusServiceUnavailable, "ServiceUnavailable", func(*http.Request) bool { return true })

func isPut(key string) func(*http.Request) bool {
	return func(r *http.Request) bool { return r.Method == http.MethodPut && r.URL.Path == "/"+bucket+"/"+key }
}

// try sends a client request for target, which is KEY or KEY?QUERY. header holds alternating names
// and values.
func (s *site) try(method, target, body string, header ...string) (http.Header, string, error) {
	key, query, _ := strings.Cut(target, "?")
	q := s3client.Request{Method: method, Bucket: bucket, Key: key, Body: body, Header: http.Header{clientHeader: {"true"}}}
	q.Query, _ = url.ParseQuery(query)
	for pair := range slices.Chunk(header, 2) {
		q.Header.Set(pair[0], pair[1])
	}
	a, err := s.client.Send(s.t.Context(), q)
	if err != nil {
		return nil, "", err
	}
	defer a.Body.Close()
	text, err := io.ReadAll(a.Body)
	return a.Header, string(text), err
}

func (s *site) do(method, target, body string, header ...string) (http.Header, string) {
	s.t.Helper()
	h, text, err := s.try(method, target, body, header...)
	require.NoError(s.t, err)
	return h, text
}

// put sends a PUT request, and returns the id of the new version.
func (s *site) put(target, body string, header ...string) string {
	s.t.Helper()
	h, _ := s.do(http.MethodPut, target, body, header...)
	return h.Get("X-Amz-Version-Id")
}

// remove sends a DELETE request, and returns the id of the delete marker.
func (s *site) remove(target string) string {
	s.t.Helper()
	h, _ := s.do(http.MethodDelete, target, "")
	return h.Get("X-Amz-Version-Id")
}

func (s *site) get(target string) string {
	s.t.Helper()
	_, text := s.do(http.MethodGet, target, "")
	return text
}

// header returns the x-amz-replication-status of an object.
func (s *site) header(key string, header ...string) string {
	s.t.Helper()
	h, _ := s.do(http.MethodHead, key, "", header...)
	return h.Get("X-Amz-Replication-Status")
}

func enableVersioning(sites ...*site) {
	for _, s := range sites {
		s.put("?versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
	}
}

// contents returns "KEY=BODY" for each version and "KEY deleted" for each delete marker, ordered by
// key and then newest first.
func (s *site) contents() (all []string) {
	s.t.Helper()
	var listing struct {
		Entries []struct {
			XMLName        xml.Name
			Key, VersionId string
		} `xml:",any"`
	}
	require.NoError(s.t, xml.Unmarshal([]byte(s.get("?versions")), &listing))
	for _, e := range listing.Entries {
		switch e.XMLName.Local {
		case "Version":
			all = append(all, e.Key+"="+s.get(e.Key+"?versionId="+e.VersionId))
		case "DeleteMarker":
			all = append(all, e.Key+" deleted")
		}
	}
	return all
}

func (s *site) row() *metapb.BucketRow {
	a, err := s.meta.Read(s.t.Context(), &metapb.Query{Q: &metapb.Query_GetConfig{GetConfig: &metapb.GetConfigQuery{Bucket: bucket}}})
	require.NoError(s.t, err)
	return a.GetGetConfig().GetBucket()
}

// asRemote returns the request with which another site adds this site as a remote.
func (s *site) asRemote() *ops.RemoteAddRequest {
	return &ops.RemoteAddRequest{Bucket: bucket, SecretKey: secretKey, RemoteSettings: ops.RemoteSettings{
		Name: "other", Endpoint: "http://" + s.address, Region: "us-east-1", AccessKey: accessKey,
	}}
}

// replicate adds the rule that q describes, and waits until the existing objects are sent.
func (s *site) replicate(to *site, q ops.ReplicateAddRequest) ops.Replication {
	s.t.Helper()
	q.RemoteAddRequest = *to.asRemote()
	_, err := s.Add(s.t.Context(), &q)
	require.NoError(s.t, err)
	return s.wait()
}

// setRules replaces the site's replication rules. Each argument is the XML of a rule without its
// destination and priority. Later rules get higher priorities.
func (s *site) setRules(to *site, rules ...string) {
	s.t.Helper()
	remote, err := s.AddRemote(s.t.Context(), to.asRemote())
	require.NoError(s.t, err)
	text := "<ReplicationConfiguration>"
	for i, rule := range rules {
		text += fmt.Sprintf("<Rule><Priority>%d</Priority>%s<Destination><Bucket>%s</Bucket></Destination></Rule>", i+1, rule, remote.ARN)
	}
	parsed, err := bucketconfig.ParseReplication([]byte(text + "</ReplicationConfiguration>"))
	require.NoError(s.t, err)
	require.NoError(s.t, s.SetRules(s.t.Context(), func() (*metapb.BucketRow, error) { return s.row(), nil }, parsed))
}

func noProgress(any) error { return nil }

// wait waits up to a minute for the existing changes to be sent, and returns the replication's
// state.
func (s *site) wait() ops.Replication {
	s.t.Helper()
	a, err := s.Wait(s.t.Context(), &ops.ReplicateWaitRequest{ReplicationScope: scope, TimeoutMs: 60_000}, noProgress)
	require.NoError(s.t, err)
	return a.Replications[0]
}

// sync calls wait, and requires the resulting state to be in-sync.
func (s *site) sync() ops.Replication {
	s.t.Helper()
	d := s.wait()
	require.Equal(s.t, ops.ReplicationInSync, d.State, "%+v", d)
	return d
}

func (s *site) status() ops.Replication {
	s.t.Helper()
	a, err := s.Status(s.t.Context(), &scope)
	require.NoError(s.t, err)
	return a.Replications[0]
}

func (s *site) resync(deletes bool) {
	s.t.Helper()
	_, err := s.Resync(s.t.Context(), &ops.ReplicateResyncRequest{ReplicationScope: scope, Delete: deletes})
	require.NoError(s.t, err)
	s.sync()
}

// verify runs Verify, and returns the report and "KIND KEY" for each difference.
func (s *site) verify(deep bool) (report *ops.ReplicaReport, differences []string) {
	s.t.Helper()
	report, err := s.Verify(s.t.Context(), &ops.ReplicateVerifyRequest{ReplicationScope: scope, Deep: deep}, noProgress)
	require.NoError(s.t, err)
	for _, d := range report.First {
		differences = append(differences, d.Kind+" "+d.Key)
	}
	return report, differences
}
