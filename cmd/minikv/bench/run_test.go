package bench

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/cmd/minikv/bench/wire"
	"minikv/sigv4"
)

// TestRunFollowsRegionAndDetectsWrongContents checks that Run switches to the signing region that a
// server asks for, and reports reads that return other bytes than were written.
func TestRunFollowsRegionAndDetectsWrongContents(t *testing.T) {
	var made, removed atomic.Bool
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		bucket := r.URL.Path == "/b"
		switch {
		case !strings.Contains(r.Header.Get("Authorization"), "/garage/s3/"):
			w.WriteHeader(400)
			io.WriteString(w, "<Error><Code>AuthorizationHeaderMalformed</Code><Region>garage</Region></Error>")
		case bucket && r.Method == http.MethodPut:
			made.Store(strings.Contains(string(body), "<LocationConstraint>garage<"))
		case bucket && r.Method == http.MethodDelete:
			removed.Store(true)
			w.WriteHeader(204)
		case bucket && r.Method == http.MethodGet:
			w.WriteHeader(404)
			io.WriteString(w, "<Error><Code>NoSuchBucket</Code></Error>")
		case r.Method == http.MethodGet:
			io.WriteString(w, strings.Repeat("x", 1000))
		}
	}))
	defer s.Close()
	sizes, err := ParseSizes("1000")
	require.NoError(t, err)
	report, err := Run(t.Context(), Config{
		Servers: []*wire.Server{{Origin: s.URL, Timeout: time.Minute, Signer: sigv4.Signer{AccessKey: "a", SecretKey: "s", Region: "us-east-1"}}},
		Ops:     []Op{Put, Get}, Sizes: sizes, Clients: 2, Objects: 5, Bucket: "b", PartSize: 5 << 20, Shrinks: 1,
	})
	require.ErrorIs(t, err, errWrongContents)
	require.True(t, made.Load())
	require.True(t, removed.Load())
	require.EqualValues(t, 5, report.Results[0].Requests)
	require.Equal(t, map[string]int64{"wrong bytes": 5}, report.Results[1].Errors)
}
