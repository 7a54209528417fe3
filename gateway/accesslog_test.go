package gateway

import (
	"bytes"
	"context"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"minikv/internal/object"
)

// logLine waits until a request with the given operation has been logged, and returns its log
// entry.
func (f *testGateway) logLine(operation string) (line observer.LoggedEntry) {
	f.t.Helper()
	require.Eventually(f.t, func() bool {
		for _, e := range f.logs.FilterMessage("request").All() {
			line = e
			if e.ContextMap()["operation"] == operation {
				return true
			}
		}
		return false
	}, time.Minute, 10*time.Millisecond)
	return line
}

// Video players request the rest of a file and disconnect at the next seek. That is not logged as a
// server error.
func TestClientDisconnectIsLoggedAtInfoLevel(t *testing.T) {
	f := newTestGateway(t)
	f.expect(200, "", "PUT", "/bkt", nil)
	f.expect(200, "", "PUT", "/bkt/film", bytes.Repeat([]byte("0123456789abcdef"), 2<<20)) // larger than the socket buffers
	c, _ := f.dial()
	_, err := io.WriteString(c, headOf(t, sign(t, f.request("GET", "/bkt/film", nil, "Range", "bytes=5-"), aliceKey, aliceSecret, nil)))
	require.NoError(t, err)
	_, err = io.ReadFull(c, make([]byte, 300_000))
	require.NoError(t, err)
	require.NoError(t, c.Close())
	line := f.logLine("GetObject")
	require.Equal(t, zap.InfoLevel, line.Level, line.ContextMap())
	require.Equal(t, "ClientClosed", line.ContextMap()["code"])
	require.IsType(t, 0.5, line.ContextMap()["took_ms"])
}

func TestDeletedKeysAreLogged(t *testing.T) {
	f := newTestGateway(t)
	f.expect(200, "", "PUT", "/bkt", nil)
	body := "<Delete>"
	var want []any
	for _, c := range strings.Split("abcdefghijklmnopqrstuvwxyz", "") {
		want = append(want, strings.Repeat(c, 1000))
		body += "<Object><Key>" + strings.Repeat(c, 1000) + "</Key></Object>"
	}
	body += "</Delete>"
	a := f.expect(200, "", "POST", "/bkt?delete", []byte(body), "content-md5", md5Of([]byte(body)))
	lines := f.logs.FilterMessage("deleted").All()
	require.Len(t, lines, 2, "a line is not longer than journals take")
	var got []any
	for _, e := range lines {
		require.Equal(t, a.Header.Get("x-amz-request-id"), e.ContextMap()["request_id"])
		got = append(got, e.ContextMap()["keys"].([]any)...)
	}
	require.Equal(t, want, got)
}

// A download that Shutdown aborts is not logged as a client disconnect.
func TestDownloadAbortedByShutdownIsLoggedAsWarning(t *testing.T) {
	f := newTestGateway(t)
	f.expect(200, "", "PUT", "/bkt", nil)
	f.expect(200, "", "PUT", "/bkt/film", bytes.Repeat([]byte("0123456789abcdef"), 2<<20))
	c, _ := f.dial()
	_, err := io.WriteString(c, headOf(t, sign(t, f.request("GET", "/bkt/film", nil), aliceKey, aliceSecret, nil)))
	require.NoError(t, err)
	_, err = io.ReadFull(c, make([]byte, 300_000))
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.Error(t, f.server.Shutdown(ctx))
	line := f.logLine("GetObject")
	require.Equal(t, zap.WarnLevel, line.Level, line.ContextMap())
	require.NotEqual(t, "ClientClosed", line.ContextMap()["code"])
}

// If a blob is missing in the middle of a download, the response is shorter than its
// Content-Length, so the client cannot mistake it for the whole object. If nothing has been sent
// yet, the client gets an error response.
func TestMissingBlobTruncatesOrFailsDownload(t *testing.T) {
	f := newTestGateway(t)
	f.expect(200, "", "PUT", "/bkt", nil)
	f.expect(200, "", "PUT", "/bkt/film", bytes.Repeat([]byte("0123456789abcdef"), 512<<10)) // 8 blobs
	f.store.mu.Lock()
	last := slices.MaxFunc(slices.Collect(maps.Keys(f.store.blobs)), func(a, b object.BlobID) int { return bytes.Compare(a[:], b[:]) })
	delete(f.store.blobs, last)
	f.store.mu.Unlock()
	resp, err := f.transport.RoundTrip(sign(t, f.request("GET", "/bkt/film", nil), aliceKey, aliceSecret, nil))
	require.NoError(t, err)
	defer resp.Body.Close()
	require.EqualValues(t, 8<<20, resp.ContentLength)
	_, err = io.Copy(io.Discard, resp.Body)
	require.ErrorIs(t, err, io.ErrUnexpectedEOF)
	f.expect(206, "", "GET", "/bkt/film", nil, "range", "bytes=0-99")
	a := f.do("GET", "/bkt/film", nil, "range", "bytes=-99")
	require.GreaterOrEqual(t, a.StatusCode, 500, "%s", a.body)
}
