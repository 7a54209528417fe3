package audit

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"minikv/internal/client/egress"
)

// The webhook resends lines until the receiver accepts them, and its errors do not reveal the
// secret in its URL.
func TestWebhookRetriesAndHidesItsURL(t *testing.T) {
	got := make(chan string, 10)
	refuse := true
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil || refuse {
			refuse = false
			http.Redirect(w, r, "/elsewhere", http.StatusTemporaryRedirect)
			return
		}
		got <- r.Header.Get("Authorization") + " " + r.URL.RequestURI() + " " + string(body)
	}))
	defer server.Close()
	core, logs := observer.New(zap.WarnLevel)
	open := func(allowed ...netip.Prefix) *Log {
		l, err := Open(Options{Log: zap.New(core), Hook: HookOptions{
			URL: server.URL + "/hook?key=hidden", Token: "t0ken", Client: egress.New(egress.Options{Allowed: allowed})}})
		require.NoError(t, err)
		return l
	}
	l := open(netip.MustParsePrefix("127.0.0.0/8"))
	l.Write(true, Record{Key: "k"})
	require.Regexp(t, `^Bearer t0ken /hook\?key=hidden \{.*"key":"k".*\}\n$`, <-got)
	require.NoError(t, l.Close())
	require.EqualValues(t, 1, l.toHook.written.Load())

	l = open()
	l.Write(true, Record{Key: "k"})
	require.Eventually(t, func() bool { return logs.Len() == 2 }, time.Minute, time.Millisecond)
	l.hook.cancel()
	require.NoError(t, l.Close())
	require.EqualValues(t, 1, l.toHook.failed.Load())
	require.Empty(t, got)
	for _, e := range logs.All() {
		text, _ := e.ContextMap()["error"].(string)
		require.NotEmpty(t, text)
		require.NotContains(t, text, "hidden")
	}
	require.Contains(t, logs.All()[1].ContextMap()["error"], "not public")
}
