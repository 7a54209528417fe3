package gateway

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// timedWriter records the largest number of bytes that are written under one write deadline.
type timedWriter struct {
	*httptest.ResponseRecorder
	covered, most int
}

func (w *timedWriter) SetWriteDeadline(time.Time) error { w.covered = 0; return nil }

func (w *timedWriter) Write(p []byte) (int, error) {
	w.covered += len(p)
	w.most = max(w.most, w.covered)
	return w.ResponseRecorder.Write(p)
}

// Without the guard, as with HTTP/2, the write deadline is renewed for every 64 KiB, so that a slow
// client can finish a large download.
func TestUnguardedResponseRenewsWriteDeadline(t *testing.T) {
	f := newTestGateway(t)
	f.expect(200, "", "PUT", "/bkt", nil)
	big := bytes.Repeat([]byte("0123456789abcdef"), 1<<16) // 1 MiB
	f.expect(200, "", "PUT", "/bkt/big", big)
	req := sign(t, f.request("GET", "/bkt/big", nil), aliceKey, aliceSecret, nil)
	req.RequestURI, req.Host = req.URL.RequestURI(), f.addr
	w := &timedWriter{ResponseRecorder: httptest.NewRecorder()}
	f.server.S3().ServeHTTP(w, req)
	require.Equal(t, http.StatusOK, w.Code, "%s", w.Body)
	require.True(t, bytes.Equal(big, w.Body.Bytes()))
	require.LessOrEqual(t, w.most, 64<<10)
}
