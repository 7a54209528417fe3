package otlp

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// rejectsTwo is an ExportTraceServiceResponse with rejected_spans 2 and error_message "no".
const rejectsTwo = "\x0a\x06\x08\x02\x12\x02no"

func TestResponsesOfTheCollector(t *testing.T) {
	for name, c := range map[string]struct {
		statuses  []int
		body, err string
		lost      int64
	}{
		"accepted":  {statuses: []int{200}},
		"repeated":  {statuses: []int{503, 200}},
		"refused":   {statuses: []int{401}, body: "wrong TOKEN", err: "401 Unauthorized", lost: 5},
		"moved":     {statuses: []int{302}, err: "302 Found", lost: 5},
		"in part":   {statuses: []int{200}, body: rejectsTwo, err: "no", lost: 2},
		"other use": {statuses: []int{202}, body: "{}"},
	} {
		t.Run(name, func(t *testing.T) {
			var requests atomic.Int64
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Location", "/elsewhere")
				if c.body == rejectsTwo {
					w.Header().Set("Content-Type", "application/x-protobuf")
				}
				w.WriteHeader(c.statuses[requests.Add(1)-1])
				_, _ = w.Write([]byte(c.body))
			}))
			defer server.Close()
			client := newClient(settings{endpoint: server.URL, protocol: protocolHTTP, timeout: time.Minute})
			require.NoError(t, client.Start(t.Context()))
			err := client.UploadTraces(t.Context(), nil)
			require.Equal(t, c.lost, lostSpans(err, 5))
			if c.err == "" {
				require.NoError(t, err)
			} else {
				require.Contains(t, withoutBody(err), c.err)
				require.NotContains(t, withoutBody(err), "TOKEN")
			}
			require.EqualValues(t, len(c.statuses), requests.Load())
			require.NoError(t, client.Stop(t.Context()))
		})
	}
}
