package notify

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"minikv/coordinator"
	"minikv/gateway/auth/iam"
	"minikv/gateway/bucketconfig"
	"minikv/gateway/events/feed"
	"minikv/gateway/s3"
	workers "minikv/gateway/worker"
	"minikv/internal/client/egress"
	"minikv/internal/cluster/metaclient"
	"minikv/internal/config/notifyconfig"
	"minikv/internal/object"
	"minikv/internal/vfs"
	"minikv/proto/metapb"
)

const (
	rootID, tenantID = "root-id", "tenant-id"
	tenantAccount    = "222222222222"

	every = 5 * time.Millisecond // polling interval of the workers
	// waitMax limits the wait for a condition. Only a failing test waits that long.
	waitMax = 2 * time.Minute
)

var accounts = iam.NewDirectory([]iam.User{
	{Account: iam.Account{AccessKey: "root", CanonicalID: rootID, AccountID: "111111111111", Root: true}},
	{Account: iam.Account{AccessKey: "tenant", CanonicalID: tenantID, AccountID: tenantAccount}},
})

// store is a real coordinator in memory, with one bucket.
type store struct {
	t      *testing.T
	meta   *metaclient.Client
	bucket *metapb.BucketRow
}

func newStore(t *testing.T, owner string) *store {
	t.Parallel()
	cfg := coordinator.Config{
		FS: vfs.NewMem(), Dir: "/meta", Log: zap.NewNop(), Fatal: func(err error) { t.Error(err) }, BallastBytes: -1,
		Pool: coordinator.Pool{Shards: 1}, Volumes: []*metapb.VolumeRow{{Number: 1, Id: make([]byte, 16)}},
		Space: func() (free, total uint64, err error) { return 1 << 40, 1 << 40, nil },
	}
	cfg.Raft.SegmentBytes = 1 << 20
	coord, err := coordinator.Open(t.Context(), cfg)
	require.NoError(t, err)
	t.Cleanup(func() { _ = coord.Close() })
	require.NoError(t, coord.WaitReady(t.Context()))
	meta, err := metaclient.New(t.Context(), coord, metaclient.Config{RetryFor: waitMax})
	require.NoError(t, err)
	t.Cleanup(func() { _ = meta.Close() })
	s := &store{t: t, meta: meta}
	s.bucket = s.do(&metapb.Command{Op: &metapb.Command_CreateBucket{CreateBucket: &metapb.CreateBucket{Name: "bucket", Owner: owner}}}).GetBucket()
	return s
}

func (s *store) do(c *metapb.Command) *metapb.Result {
	r, err := s.meta.Do(s.t.Context(), c)
	require.NoError(s.t, err)
	return r
}

func (s *store) ref() *metapb.BucketRef {
	return &metapb.BucketRef{Name: s.bucket.Name, Id: s.bucket.Id, Revision: s.bucket.Revision}
}

func (s *store) batch(op *metapb.BatchOp) {
	s.do(&metapb.Command{Op: &metapb.Command_Batch{Batch: &metapb.Batch{Bucket: s.ref(), Ops: []*metapb.BatchOp{op}}}})
}

func (s *store) put(keys ...string) {
	for _, key := range keys {
		s.batch(&metapb.BatchOp{Key: key, Op: &metapb.BatchOp_Put{Put: &metapb.BatchPut{Object: &metapb.NewObject{Etag: make([]byte, 16)}}}})
	}
}

func (s *store) remove(key string) {
	s.batch(&metapb.BatchOp{Key: key, Op: &metapb.BatchOp_Delete{Delete: true}})
}

// await waits until a condition holds for all workers of the bucket, and returns the first worker's
// row.
func (s *store) await(holds func(*metapb.WorkerRow) bool) *metapb.WorkerRow {
	s.t.Helper()
	var rows []*metapb.WorkerRow
	require.Eventually(s.t, func() bool {
		a, _ := s.meta.Read(s.t.Context(), &metapb.Query{Q: &metapb.Query_Workers{Workers: &metapb.WorkersQuery{BucketId: s.bucket.Id}}})
		rows = a.GetWorkers().GetWorkers()
		return len(rows) > 0 && !slices.ContainsFunc(rows, func(w *metapb.WorkerRow) bool { return !holds(w) })
	}, waitMax, every)
	return rows[0]
}

func caughtUp(w *metapb.WorkerRow) bool {
	return object.PositionNumber(w.Position) == w.Head && w.Error == ""
}

func failsWith(text string) func(*metapb.WorkerRow) bool {
	return func(w *metapb.WorkerRow) bool { return strings.Contains(w.Error, text) }
}

func (s *store) service(targets ...notifyconfig.Target) *Service {
	service := New(Config{
		Meta: s.meta, Accounts: accounts, Region: "eu-west-1", Log: zap.NewNop(),
		Reach: egress.Options{Allowed: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("::1/128")}},
	})
	service.SetTargets(targets)
	s.t.Cleanup(service.Close)
	return service
}

// run runs the workers of a service as a gateway does.
func (s *store) run(node string, service *Service) (stop func()) {
	hub := feed.NewHub(feed.Config{Meta: s.meta, Node: node, Every: every})
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { hub.Run(ctx) })
	running.Go(func() {
		workers.Run(ctx, workers.Config{Meta: s.meta, Node: node, Every: every, Log: zap.NewNop(), Tasks: []workers.Task{hub.Task(service.Kind())}})
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	s.t.Cleanup(stop)
	return stop
}

const awsARN = "arn:aws:sqs:eu-west-1:111111111111:"

// rule returns the XML of a notification rule for the keys with a prefix. The events are separated
// by spaces.
func rule(id, arn, events, prefix string) string {
	return fmt.Sprintf("<QueueConfiguration><Id>%s</Id><Queue>%s</Queue><Event>%s</Event>"+
		"<Filter><S3Key><FilterRule><Name>prefix</Name><Value>%s</Value></FilterRule></S3Key></Filter></QueueConfiguration>",
		id, arn, strings.ReplaceAll(events, " ", "</Event><Event>"), prefix)
}

var allToHook = rule("all", awsARN+"hook", "s3:ObjectCreated:* s3:ObjectRemoved:*", "")

func (s *store) prepare(service *Service, skipTest bool, rules ...string) (*bucketconfig.Notification, error) {
	text := "<NotificationConfiguration>" + strings.Join(rules, "") + "</NotificationConfiguration>"
	d, err := bucketconfig.TypeOf(bucketconfig.NotificationName).Parse([]byte(text))
	require.NoError(s.t, err)
	n := d.(*bucketconfig.Notification)
	return n, service.Prepare(s.t.Context(), n, Request{Bucket: s.bucket, SkipTest: skipTest})
}

func (s *store) configure(service *Service, rules ...string) {
	n, err := s.prepare(service, true, rules...)
	require.NoError(s.t, err)
	s.bucket = s.do(&metapb.Command{Op: &metapb.Command_SetBucketConfig{SetBucketConfig: &metapb.SetBucketConfig{
		Bucket: s.ref(), Name: bucketconfig.NotificationName, Document: n.AppendXML(nil),
		Workers: &metapb.WorkerSet{Kind: bucketconfig.NotificationWorkers, Names: n.Targets},
	}}}).GetBucket()
}

// record holds the fields of an event record that the tests check.
type record struct {
	EventName, AWSRegion string
	S3                   struct {
		ConfigurationID string
		Bucket          struct{ Name string }
		Object          struct{ Key, Sequencer string }
	}
}

// webhook is a target on a loopback port.
type webhook struct {
	notifyconfig.Target

	mu       sync.Mutex
	refuses  func(key string) bool // if nil, the webhook accepts every event
	accepted []record
	refused  []record
	tests    int
}

func newWebhook(t *testing.T, name, format string) *webhook {
	h := new(webhook)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var message struct {
			Event   string
			Records []record
		}
		if json.NewDecoder(r.Body).Decode(&message) != nil {
			panic(http.ErrAbortHandler)
		}
		h.mu.Lock()
		defer h.mu.Unlock()
		key := ""
		if message.Event == "s3:TestEvent" {
			h.tests++
		} else {
			key = message.Records[0].S3.Object.Key
		}
		if h.refuses != nil && h.refuses(key) {
			h.refused = append(h.refused, message.Records...)
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		h.accepted = append(h.accepted, message.Records...)
	}))
	t.Cleanup(server.Close)
	h.Target = notifyconfig.Target{Name: name, Type: notifyconfig.Webhook, Format: format, URL: server.URL}
	return h
}

func (h *webhook) refuse(f func(key string) bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.refuses = f
}

func (h *webhook) records() (taken, refused []record) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.accepted), slices.Clone(h.refused)
}

func (h *webhook) testEvents() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.tests
}

// events returns "RULE EVENT KEY" for each accepted event, in order of arrival and without
// duplicates.
func (h *webhook) events() (all []string) {
	taken, _ := h.records()
	for i, r := range taken {
		if slices.Index(taken, r) == i {
			all = append(all, r.S3.ConfigurationID+" "+r.EventName+" "+r.S3.Object.Key)
		}
	}
	return all
}

func TestEachTargetGetsTheEventsOfItsOwnRules(t *testing.T) {
	s := newStore(t, rootID)
	aws, minio := newWebhook(t, "aws", notifyconfig.FormatAWS), newWebhook(t, "minio", notifyconfig.FormatMinIO)
	service := s.service(aws.Target, minio.Target)
	s.put("in/before")
	s.configure(service,
		rule("created", awsARN+"aws", "s3:ObjectCreated:*", "in/"),
		rule("removed", awsARN+"aws", "s3:ObjectRemoved:Delete", "out/"),
		rule("logs", "arn:minio:sqs::minio:webhook", "s3:ObjectCreated:Put", "logs/"))
	s.run("a", service)
	for _, key := range []string{"in/a b", "out/b", "logs/c", "other"} {
		s.put(key)
		s.remove(key)
	}
	s.await(caughtUp)
	assert.ElementsMatch(t, []string{"created ObjectCreated:Put in/a+b", "removed ObjectRemoved:Delete out/b"}, aws.events())
	assert.Equal(t, []string{"logs s3:ObjectCreated:Put logs%2Fc"}, minio.events())
	taken, _ := aws.records()
	assert.Equal(t, "bucket", taken[0].S3.Bucket.Name)
	assert.Equal(t, "eu-west-1", taken[0].AWSRegion)
}

func TestChangedRulesApplyToLaterChanges(t *testing.T) {
	s, hook := newStore(t, rootID), newWebhook(t, "hook", notifyconfig.FormatAWS)
	service := s.service(hook.Target)
	s.run("a", service)
	for _, prefix := range []string{"a", "b"} {
		s.configure(service, rule("only-"+prefix, awsARN+"hook", "s3:ObjectCreated:*", prefix))
		s.put("a", "b")
		s.await(caughtUp)
	}
	assert.Equal(t, []string{"only-a ObjectCreated:Put a", "only-b ObjectCreated:Put b"}, hook.events())
}

// An event is retried until the target accepts it, even by the worker's next holder, and the later
// events of its key wait for it (I18).
func TestRefusedEventIsRetriedInOrder(t *testing.T) {
	s, hook := newStore(t, rootID), newWebhook(t, "hook", notifyconfig.FormatAWS)
	require.NotEqual(t, feed.LaneOf("stuck"), feed.LaneOf("free"))
	hook.refuse(func(key string) bool { return key == "stuck" })
	service := s.service(hook.Target)
	s.configure(service, allToHook)
	stop := s.run("a", service)
	s.put("stuck")
	s.remove("stuck")
	s.put("free")
	row := s.await(func(w *metapb.WorkerRow) bool { return failsWith("503")(w) && len(hook.events()) > 0 })
	require.Equal(t, row.Head-3, object.PositionNumber(row.Position))
	stop()
	_, refused := hook.records()
	require.Len(t, slices.Compact(refused), 1, "every attempt has the same record")

	hook.refuse(nil)
	s.run("b", s.service(hook.Target))
	s.await(caughtUp)
	require.Equal(t, []string{"all ObjectCreated:Put free", "all ObjectCreated:Put stuck", "all ObjectRemoved:Delete stuck"}, hook.events())
	taken, _ := hook.records()
	taken = slices.DeleteFunc(taken, func(r record) bool { return r.S3.Object.Key != "stuck" })
	assert.Equal(t, refused[0], taken[0])
	removal := slices.IndexFunc(taken, func(r record) bool { return r != taken[0] })
	assert.Less(t, taken[0].S3.Object.Sequencer, taken[removal].S3.Object.Sequencer)
}

// A FIFO queue drops a message whose id it has already seen, so two events must never share an id.
func TestAnEventKeepsItsOwnIDInEveryAttempt(t *testing.T) {
	s := newStore(t, rootID)
	var mu sync.Mutex
	bodies := map[string]string{} // keyed by deduplication id
	queue := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id, body := r.FormValue("MessageDeduplicationId"), r.FormValue("MessageBody")
		mu.Lock()
		defer mu.Unlock()
		if first, repeated := bodies[id]; repeated {
			assert.Equal(t, first, body)
			fmt.Fprint(w, `{"MessageId":"1"}`)
		}
		// The first attempt gets no receipt, so the worker retries it.
		bodies[id] = body
	}))
	t.Cleanup(queue.Close)
	service := s.service(notifyconfig.Target{Name: "hook", Type: notifyconfig.SQS, Format: notifyconfig.FormatAWS, URL: queue.URL + "/1/queue.fifo"})
	s.configure(service, allToHook)
	s.put("a", "a", "b")
	s.run("a", service)
	s.await(caughtUp)
	mu.Lock()
	defer mu.Unlock()
	assert.Len(t, bodies, 3)
}

func TestEventsWaitWhileNoGatewayHasTheTarget(t *testing.T) {
	s, old, moved := newStore(t, rootID), newWebhook(t, "hook", notifyconfig.FormatAWS), newWebhook(t, "hook", notifyconfig.FormatAWS)
	service := s.service(old.Target)
	s.configure(service, allToHook)
	s.run("a", service)
	s.put("first")
	s.await(caughtUp)

	service.SetTargets(nil)
	s.await(func(w *metapb.WorkerRow) bool {
		return w.Node == "" && failsWith("no running gateway has the target hook:webhook")(w)
	})
	s.put("second")
	// An existing rule is accepted although this gateway lacks its target.
	s.configure(service, allToHook)

	s.run("b", s.service(moved.Target))
	s.await(caughtUp)
	assert.Equal(t, []string{"all ObjectCreated:Put first"}, old.events())
	assert.Equal(t, []string{"all ObjectCreated:Put second"}, moved.events())
}

func TestAnAccountSendsOnlyWhileTheTargetListsIt(t *testing.T) {
	s, hook := newStore(t, tenantID), newWebhook(t, "hook", notifyconfig.FormatAWS)
	shared := hook.Target
	shared.Accounts = []string{tenantAccount}
	service := s.service(hook.Target)
	_, err := s.prepare(service, false, allToHook)
	require.ErrorContains(t, err, "is not a target of this gateway that the bucket's account may use")

	service.SetTargets([]notifyconfig.Target{shared})
	s.configure(service, allToHook)
	service.SetTargets([]notifyconfig.Target{hook.Target})
	_, err = s.prepare(service, false, allToHook)
	require.NoError(t, err, "a rule that exists may stay")
	s.run("a", service)
	s.put("key")
	s.await(func(w *metapb.WorkerRow) bool { return failsWith("may not use the target")(w) || caughtUp(w) })
	require.Empty(t, hook.events())
	require.Zero(t, hook.testEvents())

	service.SetTargets([]notifyconfig.Target{shared})
	s.await(caughtUp)
	assert.Equal(t, []string{"all ObjectCreated:Put key"}, hook.events())
}

func TestEventsThatAreTrimmedBeforeTheyAreSentCountAsLost(t *testing.T) {
	s, hook := newStore(t, rootID), newWebhook(t, "hook", notifyconfig.FormatAWS)
	hook.refuse(func(key string) bool { return key == "old" })
	service := s.service(hook.Target)
	s.configure(service, allToHook)
	s.run("a", service)
	s.put("old", "old")
	s.await(failsWith("503"))
	s.do(&metapb.Command{Op: &metapb.Command_TrimFeed{TrimFeed: &metapb.TrimFeed{BucketId: s.bucket.Id, Bytes: 1 << 30, Unsent: true}}})
	s.put("new")
	assert.EqualValues(t, 2, s.await(caughtUp).Lost)
	assert.Equal(t, []string{"all ObjectCreated:Put new"}, hook.events())
}

func TestPrepareRefusesRulesThatWouldNeverSendAnything(t *testing.T) {
	s, hook := newStore(t, rootID), newWebhook(t, "hook", notifyconfig.FormatAWS)
	twin := hook.Target
	twin.Name = "twin"
	queue := twin
	queue.Type = notifyconfig.SQS
	service := s.service(hook.Target, twin, queue)
	for _, c := range []struct{ arn, events, want string }{
		{awsARN + "hook", "s3:ObjectCreated:* s3:ObjectAccessed:*", ""},
		{"arn:minio:sqs::twin:webhook", "s3:ObjectCreated:* s3:Replication:*", ""},
		{awsARN + "hook", "s3:ObjectCreated:* s3:Replication:*", "is not implemented"},
		{awsARN + "hook", "s3:ObjectAccessed:*", "is not implemented"},
		{awsARN + "hook", "s3:ObjectCreated:Typo", "is not supported"},
		{awsARN + "hook", "s3:ObjectCreated:PutTagging", "only for targets with the format minio"},
		{awsARN + "twin", "s3:ObjectCreated:*", "names 2 targets"},
		{awsARN + "unknown", "s3:ObjectCreated:*", "is not a target"},
		{"arn:minio:sqs::hook:kafka", "s3:ObjectCreated:*", "MINIO_NOTIFY_KAFKA_ENABLE_hook"},
	} {
		_, err := s.prepare(service, true, rule("id", c.arn, c.events, ""))
		if c.want == "" {
			assert.NoError(t, err, "%v", c)
		} else if assert.Error(t, err, "%v", c) {
			assert.Contains(t, s3.ErrorOf(err).Message, c.want)
		}
	}
	assert.Zero(t, hook.testEvents())
}

func TestRefusedTestEventFailsAndOnlyRootSeesTheReason(t *testing.T) {
	s, hook := newStore(t, rootID), newWebhook(t, "hook", notifyconfig.FormatAWS)
	hook.Accounts = []string{notifyconfig.AnyAccount}
	hook.refuse(func(string) bool { return true })
	service := s.service(hook.Target)
	_, err := s.prepare(service, false, rule("a", awsARN+"hook", "s3:ObjectCreated:*", "a"), rule("b", awsARN+"hook", "s3:ObjectCreated:*", "b"))
	require.ErrorContains(t, err, "did not accept the test event: the target responded with 503")
	require.Equal(t, 1, hook.testEvents(), "one for each target, not for each rule")

	s.bucket.Owner = tenantID
	_, err = s.prepare(service, false, allToHook)
	require.ErrorContains(t, err, "did not accept the test event")
	require.NotContains(t, err.Error(), "503")

	hook.refuse(nil)
	_, err = s.prepare(service, false, allToHook)
	assert.NoError(t, err)
}
