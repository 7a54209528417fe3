package rest

import (
	"bytes"
	"context"
	"crypto/md5"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/internal/digest"
	"minikv/internal/errs"
	"minikv/proto/metapb"
	"minikv/sigv4"
)

// fakeStore is a Store in memory, with one bucket.
type fakeStore struct {
	unreadable error // if not nil, returned by OpenRow
	mu         sync.Mutex
	bucket     *metapb.BucketRow
	rows       map[string]*metapb.ObjectRow
	bytes      map[string][]byte
	err        error // if not nil, returned by the object operations
	short      bool  // object bodies fail halfway through
	puts       int

	held     atomic.Int64 // bytes currently reserved with Hold
	holds    atomic.Int64 // successful calls of Hold
	reading  atomic.Int64 // open calls of Reading
	noMemory bool
}

func newFakeStore() *fakeStore {
	return &fakeStore{
		bucket: &metapb.BucketRow{Name: "minikv", Id: []byte("00000001"), Owner: "root-id"},
		rows:   map[string]*metapb.ObjectRow{}, bytes: map[string][]byte{},
	}
}

func (f *fakeStore) Allow(_ context.Context, ask objects.Ask) (objects.Permit, error) {
	if f.err != nil {
		return objects.Permit{}, f.err
	}
	return objects.Grant(f.bucket, ask)
}

// fakeHeld is a memory reservation that is counted in fakeStore.held until it is released.
type fakeHeld struct {
	f    *fakeStore
	n    int64
	got  int
	once sync.Once
}

func (h *fakeHeld) Got(n int) { h.got += n }
func (h *fakeHeld) Whole()    {}
func (h *fakeHeld) Release()  { h.once.Do(func() { h.f.held.Add(-h.n) }) }

func (f *fakeStore) Hold(_ context.Context, account string, interrupt func(), n int64) (Held, error) {
	if account == "" || interrupt == nil {
		return nil, errs.E("fake.Hold", errs.Invalid, "nobody's memory")
	}
	if f.noMemory {
		return nil, errs.E("fake.Hold", errs.SlowDown, "")
	}
	f.held.Add(n)
	f.holds.Add(1)
	return &fakeHeld{f: f, n: n}, nil
}

func (f *fakeStore) Put(_ context.Context, req objects.PutRequest) (*metapb.PutResult, error) {
	b, err := io.ReadAll(req.Body.Reader)
	if err != nil {
		return nil, errs.Wrap("fake.Put", err)
	}
	if f.err != nil {
		return nil, f.err
	}
	d := objects.Digests{Size: uint64(len(b)), MD5: md5.Sum(b)}
	for _, a := range req.Body.Want {
		h := digest.NewHasher(digest.Options{Checksums: digest.SetOf(digest.Algorithm(a))})
		h.Write(b)
		sums := h.Sums()
		c := sums.Checksum(digest.Algorithm(a))
		d.Checksums = append(d.Checksums, &metapb.Checksum{Algorithm: a, Value: c.Bytes()})
	}
	if req.Body.Check != nil {
		if err := req.Body.Check(d); err != nil {
			return nil, errs.Wrap("fake.Put", err)
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.check(string(req.Key()), req.Conditions); err != nil {
		return nil, err
	}
	return f.set(string(req.Key()), b, req.Attributes, f.bucket.Owner), nil
}

func (f *fakeStore) set(key string, b []byte, a *metapb.Attributes, owner string) *metapb.PutResult {
	sum := md5.Sum(b)
	f.puts++
	row := &metapb.ObjectRow{Size: uint64(len(b)), Etag: sum[:], ModifiedMs: 1700000000123 + int64(f.puts), Attributes: a, Owner: owner, Version: []byte(key)}
	f.rows[key], f.bytes[key] = row, b
	return &metapb.PutResult{Etag: sum[:], Size: row.Size, ModifiedMs: row.ModifiedMs}
}

func (f *fakeStore) check(key string, c *metapb.Conditions) error {
	row := f.rows[key]
	tag := digest.ETagOf(row.GetEtag(), 0).String()
	switch {
	case c == nil:
	case row == nil && (c.IfMatchAny || len(c.IfMatch) > 0):
		return errs.E("fake", errs.NoSuchKey, "")
	case row != nil && c.IfNoneMatchAny, row != nil && slices.Contains(c.IfNoneMatch, tag),
		len(c.IfMatch) > 0 && !slices.Contains(c.IfMatch, tag):
		return errs.E("fake", errs.Precondition, "")
	}
	return nil
}

func (f *fakeStore) Stat(_ context.Context, ask objects.Ask, _ objects.GetRequest) (*objects.Object, error) {
	if err := ask.On(f.bucket); err != nil {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	row := f.rows[string(ask.Key)]
	return &objects.Object{Bucket: f.bucket, Row: row, Size: row.GetSize()}, f.err
}

func (f *fakeStore) Open(ctx context.Context, ask objects.Ask, req objects.GetRequest, choose func(*objects.Object) (uint64, uint64, error)) (*objects.Object, Body, error) {
	obj, err := f.Stat(ctx, ask, req)
	if err != nil {
		return nil, nil, err
	}
	off, n, err := choose(obj)
	if err != nil {
		return obj, nil, err
	}
	return obj, &fakeBody{Reader: bytes.NewReader(f.bytes[string(ask.Key)][off : off+n]), short: f.short}, nil
}

func (f *fakeStore) OpenRow(_ context.Context, _ objects.Ask, _ *metapb.BucketRow, e objects.ListEntry) (Body, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.unreadable != nil {
		return nil, f.unreadable
	}
	return &fakeBody{Reader: bytes.NewReader(f.bytes[string(e.Row.Version)])}, nil
}

func (f *fakeStore) Reading() func() {
	f.reading.Add(1)
	return sync.OnceFunc(func() { f.reading.Add(-1) })
}

func (f *fakeStore) Delete(_ context.Context, _ objects.Permit, keys []*metapb.DeleteKey) (*metapb.DeleteResults, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	res := &metapb.DeleteResults{}
	for _, k := range keys {
		r := &metapb.DeleteResult{}
		if err := f.check(k.Key, k.Conditions); err != nil {
			r.Failed, r.Kind = true, uint32(errs.KindOf(err))
		} else {
			delete(f.rows, k.Key)
		}
		res.Results = append(res.Results, r)
	}
	return res, f.err
}

// List is a simple reference implementation of a range: it filters and sorts all keys, and applies
// the limit.
func (f *fakeStore) List(_ context.Context, ask objects.Ask, q *metapb.ListObjectsQuery) (*objects.ListPage, error) {
	if err := ask.On(f.bucket); err != nil {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	var keys []string
	for k := range f.rows {
		if strings.HasPrefix(k, q.Prefix) && k >= q.Start && (q.End == "" || k < q.End) && (q.After == "" || k > q.After) {
			keys = append(keys, k)
		}
	}
	slices.Sort(keys)
	if q.Reverse {
		slices.Reverse(keys)
	}
	page := &objects.ListPage{Bucket: f.bucket}
	for _, k := range keys {
		if len(page.Entries) == int(q.Limit) {
			page.Truncated = true
			break
		}
		page.Entries = append(page.Entries, objects.ListEntry{Key: k, Row: f.rows[k]})
	}
	return page, f.err
}

func (*fakeStore) ListVersions(context.Context, objects.Ask, *metapb.ListVersionsQuery) (*metapb.ListVersionsAnswer, error) {
	return &metapb.ListVersionsAnswer{}, nil
}

func (f *fakeStore) Batch(_ context.Context, ask objects.Ask, ops []objects.BatchOp) (*objects.BatchResult, error) {
	ask.Action = iam.PutObject
	if err := ask.On(f.bucket); err != nil {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for i, op := range ops {
		if err := f.check(string(op.Key), op.Conditions); err != nil {
			return nil, &objects.BatchError{Op: i, Err: err}
		}
	}
	res := &metapb.BatchResult{}
	for _, op := range ops {
		row := f.rows[string(op.Key)]
		r := &metapb.BatchOpResult{Found: row != nil}
		switch {
		case op.Put != nil:
			r.Put = f.set(string(op.Key), op.Put.Value, op.Put.Attributes, op.Put.Owner)
		case op.From != "":
			from := string(op.From)
			r.Put = f.set(string(op.Key), f.bytes[from], f.rows[from].Attributes, f.rows[from].Owner)
			delete(f.rows, from)
		case op.Get:
			r.Row = row
		case op.Delete:
			delete(f.rows, string(op.Key))
		}
		res.Results = append(res.Results, r)
	}
	return &objects.BatchResult{BatchResult: res, Bucket: f.bucket}, f.err
}

type fakeBody struct {
	*bytes.Reader
	short bool
}

func (b *fakeBody) Close() error { return nil }

func (b *fakeBody) WriteTo(w io.Writer) (int64, error) {
	if !b.short {
		return b.Reader.WriteTo(w)
	}
	n, _ := io.CopyN(w, b.Reader, int64(b.Len()/2))
	return n, errs.E("fake", errs.Corrupt, "")
}

const (
	rootKey, rootSecret = "rootkey", "root-secret-0123"
	bobKey, bobSecret   = "bob", "bob-secret-01234"
)

type fixture struct {
	t      *testing.T
	store  *fakeStore
	server *Server
	url    string
	remote string // if set, replaces the client's address in requests
}

func newFixture(t *testing.T, change ...func(*Config)) *fixture {
	t.Helper()
	f := &fixture{t: t, store: newFakeStore()}
	dir := iam.NewDirectory([]iam.User{
		{Account: iam.Account{AccessKey: rootKey, CanonicalID: "root-id", Root: true}, SecretKey: rootSecret},
		{Account: iam.Account{AccessKey: bobKey, CanonicalID: "bob-id"}, SecretKey: bobSecret},
	})
	cfg := Config{Store: f.store, Bucket: "minikv", Directory: dir, Verifier: sigv4.NewVerifier(sigv4.Options{Keys: dir, Region: "us-east-1"}), IdleTimeout: time.Minute}
	for _, c := range change {
		c(&cfg)
	}
	cfg.Root = dir.ByKey(rootKey)
	f.server = New(cfg)
	router := f.server.router()
	h := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if f.remote != "" {
			r.RemoteAddr = f.remote
		}
		router.ServeHTTP(w, r)
	})
	s := httptest.NewUnstartedServer(h)
	s.Start()
	t.Cleanup(s.Close)
	f.url = s.URL
	return f
}

type testResponse struct {
	*http.Response
	text string
}

// do sends a request as root; pairs are header names and values.
func (f *fixture) do(method, path, body string, pairs ...string) testResponse {
	f.t.Helper()
	return f.doAs(rootKey, rootSecret, method, path, body, pairs...)
}

func (f *fixture) doAs(key, secret, method, path, body string, pairs ...string) testResponse {
	f.t.Helper()
	req, err := http.NewRequest(method, f.url, strings.NewReader(body))
	if err != nil {
		f.t.Fatal(err)
	}
	req.URL.Opaque = path // send the path without escaping or cleaning it
	if i := strings.IndexByte(path, '?'); i >= 0 {
		req.URL.Opaque, req.URL.RawQuery = path[:i], path[i+1:]
	}
	if strings.HasPrefix(path, "//") { // otherwise net/url would take the path for a host
		req.URL.Opaque = "//" + req.URL.Host + path
	}
	if key != "" {
		req.SetBasicAuth(key, secret)
	}
	for i := 0; i < len(pairs); i += 2 {
		req.Header[pairs[i]] = append(req.Header[pairs[i]], pairs[i+1])
		if pairs[i] == "Host" {
			req.Host = pairs[i+1]
		}
	}
	return f.send(req)
}

func (f *fixture) send(req *http.Request) testResponse {
	f.t.Helper()
	resp, err := http.DefaultTransport.RoundTrip(req)
	if err != nil {
		f.t.Fatalf("%s %s: %v", req.Method, req.URL, err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		f.t.Fatalf("%s %s: %v", req.Method, req.URL, err)
	}
	if resp.Header.Get("x-amz-request-id") == "" {
		f.t.Errorf("%s %s: no request id", req.Method, req.URL)
	}
	return testResponse{resp, string(b)}
}

// raw sends text on a new connection, and returns everything that the server sends until it closes
// the connection.
func (f *fixture) raw(text string) string {
	f.t.Helper()
	conn, err := net.Dial("tcp", strings.TrimPrefix(f.url, "http://"))
	if err != nil {
		f.t.Fatal(err)
	}
	defer conn.Close()
	if _, err := io.WriteString(conn, text); err != nil {
		f.t.Fatal(err)
	}
	b, _ := io.ReadAll(conn) // a connection reset is acceptable here
	return string(b)
}
