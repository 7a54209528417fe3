//go:build !e2e

package s3

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/gateway/server/httpserver"
	"minikv/internal/policy"
	"minikv/sigv4"
)

// BenchmarkGet measures a GET of 1 KiB, from the parsed request to the end of the response. It runs
// once for 1,000 IAM users in turn, each with a 20 KB policy, and once for root, which is defined
// in the settings. The difference is the cost of IAM users.
func BenchmarkGet(b *testing.B) {
	p := inproc.Start(b)
	root := inproc.Root
	c, bucket := p.Bucket()
	_, err := c.PutObject(b.Context(), &s3.PutObjectInput{Bucket: bucket, Key: aws.String("k"), Body: strings.NewReader(strings.Repeat("v", 1<<10))})
	require.NoError(b, err)
	users := make([]inproc.Caller, 1000)
	for i := range users {
		var text strings.Builder
		text.WriteString(`{"Version":"2012-10-17","Statement":[`)
		for n := 0; text.Len() < policy.BytesMax-400; n++ {
			fmt.Fprintf(&text, `{"Effect":"Allow","Action":["s3:GetObject","s3:PutObject","s3:ListBucket"],`+
				`"Resource":["arn:aws:s3:::team-%d-%d","arn:aws:s3:::team-%d/home/${aws:username}/*"]},`, i, n, n)
		}
		text.WriteString(`{"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::bucket/*"}]}`)
		users[i] = p.CreateUser(root, fmt.Sprint("user-", i), text.String())
	}
	for name, who := range map[string][]inproc.Caller{"settings": {root}, "users": users} {
		b.Run(name, func(b *testing.B) { benchGet(p, b, who) })
	}
}

// benchGet calls the gateway's HTTP handler directly, without sending the requests over the
// network.
func benchGet(p *inproc.Store, b *testing.B, callers []inproc.Caller) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(b, err)
	defer func() { _ = l.Close() }()
	client, err := net.Dial("tcp", l.Addr().String())
	require.NoError(b, err)
	defer func() { _ = client.Close() }()
	guarded, err := httpserver.Guard(l, nil, 0).Accept()
	require.NoError(b, err)
	ctx := httpserver.ConnContext(context.Background(), guarded)
	requests := make([]*http.Request, len(callers))
	for i, who := range callers {
		requests[i], err = http.NewRequest("GET", p.URL+"/bucket/k", http.NoBody)
		require.NoError(b, err)
		_, err = sigv4.Signer{AccessKey: who.Key, SecretKey: who.Secret, Region: "us-east-1"}.Sign(requests[i], sigv4.EmptySHA256, time.Now())
		require.NoError(b, err)
		requests[i].RequestURI, requests[i].RemoteAddr = "/bucket/k", "127.0.0.1:1"
	}
	w := &discardWriter{h: http.Header{}}
	send := func(r *http.Request) {
		clear(w.h)
		p.Gateway.S3().ServeHTTP(w, r.WithContext(ctx))
		if w.status != http.StatusOK {
			b.Fatalf("status %d", w.status)
		}
	}
	for _, r := range requests {
		send(r) // The first request loads the caller into the gateway's cache.
	}
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		send(requests[i%len(requests)])
	}
}

// discardWriter is an http.ResponseWriter that discards the body.
type discardWriter struct {
	h      http.Header
	status int
}

func (d *discardWriter) Header() http.Header         { return d.h }
func (d *discardWriter) Write(p []byte) (int, error) { return len(p), nil }
func (d *discardWriter) WriteHeader(status int)      { d.status = status }
