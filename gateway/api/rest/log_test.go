package rest

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"minikv/internal/errs"
)

// The log line of a failed request has the error code of the response, and the internal cause that
// the response does not reveal.
func TestLogHasErrorCodeAndCause(t *testing.T) {
	core, logs := observer.New(zapcore.InfoLevel)
	f := newFixture(t, func(c *Config) { c.Log = zap.New(core) })
	f.do("PUT", "/k", "x")
	f.store.err = errs.E("volume.Prepare", errs.Unavailable, "volume 3 did not sync")
	require.Equal(t, http.StatusServiceUnavailable, f.do("PUT", "/k", "x").StatusCode)
	f.store.err = nil
	require.Equal(t, http.StatusNotFound, f.do("GET", "/absent", "").StatusCode)
	require.Eventually(t, func() bool { return logs.FilterMessage("request").Len() == 3 }, time.Minute, time.Millisecond) // a request is logged after its response is sent

	lines := logs.FilterMessage("request").All()
	require.NotContains(t, lines[0].ContextMap(), "code")
	require.NotContains(t, lines[0].ContextMap(), "error")
	require.Equal(t, "ServiceUnavailable", lines[1].ContextMap()["code"])
	require.Contains(t, lines[1].ContextMap()["error"], "volume 3 did not sync")
	require.Equal(t, zapcore.WarnLevel, lines[1].Level)
	require.Equal(t, "NoSuchKey", lines[2].ContextMap()["code"])
}

// A client that disconnects in the middle of a download is not logged as a server failure.
func TestClientDisconnectIsLoggedAtInfoLevel(t *testing.T) {
	core, logs := observer.New(zapcore.InfoLevel)
	f := newFixture(t, func(c *Config) { c.Log = zap.New(core) })
	f.do("PUT", "/film", strings.Repeat("0123456789abcdef", 2<<20)) // larger than the socket buffers
	req, err := http.NewRequest("GET", f.url+"/film", nil)
	require.NoError(t, err)
	req.SetBasicAuth(rootKey, rootSecret)
	resp, err := http.DefaultTransport.RoundTrip(req)
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close()) // this also closes the connection
	require.Eventually(t, func() bool { return logs.FilterMessage("request").Len() == 2 }, time.Minute, time.Millisecond)
	line := logs.FilterMessage("request").All()[1]
	require.Equal(t, zapcore.InfoLevel, line.Level)
	require.Equal(t, "ClientClosed", line.ContextMap()["code"])
	require.IsType(t, 0.5, line.ContextMap()["took_ms"])
}
