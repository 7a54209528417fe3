package audit

import (
	"bytes"
	"cmp"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"minikv/internal/client/egress"
)

// However the receiver responds to one request body, all lines that it does not reject arrive, in
// order.
func TestRejectedLineDoesNotBlockWebhook(t *testing.T) {
	records := make([]Record, 1200) // one request with more than 1 MiB of records
	for i := range records {
		records[i].Key = strings.Repeat("k", 900)
	}
	records[700].Key = "odd"
	rejectOdd := func(status int) func([]byte) int {
		return func(body []byte) int {
			if bytes.Contains(body, []byte(`"odd"`)) {
				return status
			}
			return 0
		}
	}
	throttled := false
	for name, c := range map[string]struct {
		status func(body []byte) int // returns 0 to accept the body
		lost   int
	}{
		"a long answer": {func([]byte) int { return 0 }, 0},
		"a small body limit": {func(body []byte) int {
			if len(body) > 100<<10 {
				return http.StatusRequestEntityTooLarge
			}
			return 0
		}, 0},
		"a rate limit": {func([]byte) int {
			if !throttled {
				throttled = true
				return http.StatusTooManyRequests
			}
			return 0
		}, 0},
		"one line is too large": {rejectOdd(http.StatusRequestEntityTooLarge), 1},
		"one line is malformed": {rejectOdd(http.StatusBadRequest), 1},
		"one line is forbidden": {rejectOdd(http.StatusForbidden), 1},
	} {
		t.Run(name, func(t *testing.T) {
			var mu sync.Mutex
			var got []byte
			largest := 0
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				body, _ := io.ReadAll(r.Body)
				mu.Lock()
				defer mu.Unlock()
				largest = max(largest, len(body))
				status := c.status(body)
				if status == 0 {
					got = append(got, body...)
				}
				w.WriteHeader(cmp.Or(status, http.StatusOK))
				_, _ = w.Write(make([]byte, 2*hookResponseMax))
			}))
			defer server.Close()
			h := newWebhook(HookOptions{
				URL: server.URL, Client: egress.New(egress.Options{Allowed: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}}),
			}, zap.NewNop())
			defer h.close()
			var all, want bytes.Buffer
			for i := range records {
				records[i].appendLine(&all)
				if c.lost == 0 || records[i].Key != "odd" {
					records[i].appendLine(&want)
				}
			}
			q := newQueue("webhook", zap.NewNop(), h.write)
			q.offer(entry{lines: all.Bytes(), n: len(records)}, false)
			q.close()
			mu.Lock()
			defer mu.Unlock()
			require.True(t, bytes.Equal(want.Bytes(), got), "%d of %d bytes arrived", len(got), want.Len())
			require.LessOrEqual(t, largest, hookBodyMax)
			require.EqualValues(t, c.lost, q.failed.Load())
			require.EqualValues(t, len(records)-c.lost, q.written.Load())
		})
	}
}
