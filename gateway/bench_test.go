package gateway

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"net/http"
	"strconv"
	"testing"
	"time"

	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/gateway/server/httpserver"
	"minikv/proto/metapb"
	"minikv/sigv4"
)

// discard is a ResponseWriter without a connection.
type discard struct {
	h      http.Header
	status int
}

func (d *discard) Header() http.Header         { return d.h }
func (d *discard) Write(p []byte) (int, error) { return len(p), nil }
func (d *discard) WriteHeader(status int)      { d.status = status }

// benchServer returns the S3 handler of a gateway on the fake store, which holds one bucket with an
// object of 1 KiB.
func benchServer(b *testing.B) http.Handler {
	b.Helper()
	store := newFakeStore()
	g, err := Open(b.Context(), Options{Accounts: NewAccounts(testUsers, nil), Connect: Connected(store, store)})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(g.Close)
	objs := g.Objects
	ask := objects.Ask{Who: &iam.Account{CanonicalID: "alice-id"}, Action: iam.CreateBucket, Bucket: "bkt", Key: "k"}
	if _, err := objs.CreateBucket(context.Background(), ask, &metapb.CreateBucket{Owner: "alice-id"}, nil); err != nil {
		b.Fatal(err)
	}
	ask.Action = iam.PutObject
	permit, err := objs.Allow(context.Background(), ask)
	if err != nil {
		b.Fatal(err)
	}
	_, err = objs.Put(context.Background(), objects.PutRequest{Permit: permit,
		Body: objects.Body{Reader: bytes.NewReader(make([]byte, 1<<10)), Size: 1 << 10}, Attributes: &metapb.Attributes{ContentType: "text/plain"}})
	if err != nil {
		b.Fatal(err)
	}
	return g.S3()
}

// guardedContext returns a context like that of a request on a connection from httpserver.Guard.
func guardedContext(b *testing.B) context.Context {
	b.Helper()
	l := newPipeListener()
	go func() { _, _ = l.dial() }()
	c, err := httpserver.Guard(l, nil, 0).Accept()
	if err != nil {
		b.Fatal(err)
	}
	return httpserver.ConnContext(context.Background(), c)
}

func benchRequest(b *testing.B, s http.Handler, method, target string, body []byte, want int) {
	req, err := http.NewRequest(method, "http://127.0.0.1:9000"+target, nil)
	if err != nil {
		b.Fatal(err)
	}
	sum := sha256.Sum256(body)
	if _, err := (sigv4.Signer{AccessKey: aliceKey, SecretKey: aliceSecret, Region: "us-east-1"}).Sign(req, hex.EncodeToString(sum[:]), time.Now()); err != nil {
		b.Fatal(err)
	}
	req.RequestURI, req.RemoteAddr, req.Body = target, "127.0.0.1:1", http.NoBody
	reader := bytes.NewReader(body)
	if body != nil {
		req.Body, req.ContentLength = io.NopCloser(reader), int64(len(body))
		req.Header.Set("Content-Length", strconv.Itoa(len(body)))
	}
	ctx := guardedContext(b)
	w := &discard{h: http.Header{}}
	b.ReportAllocs()
	for b.Loop() {
		clear(w.h)
		reader.Reset(body)
		s.ServeHTTP(w, req.WithContext(ctx))
	}
	if w.status != want {
		b.Fatalf("status %d", w.status)
	}
}

func BenchmarkGet1KiB(b *testing.B) { benchRequest(b, benchServer(b), "GET", "/bkt/k", nil, 200) }

func BenchmarkPut1KiB(b *testing.B) {
	benchRequest(b, benchServer(b), "PUT", "/bkt/k", make([]byte, 1<<10), 200)
}

func BenchmarkHead(b *testing.B) { benchRequest(b, benchServer(b), "HEAD", "/bkt/k", nil, 200) }

func BenchmarkNotFound(b *testing.B) { benchRequest(b, benchServer(b), "GET", "/bkt/none", nil, 404) }
