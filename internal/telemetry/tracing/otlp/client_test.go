package otlp

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/encoding"
)

// rejectsTwo is an ExportTraceServiceResponse with rejected_spans 2 and error_message "no".
const rejectsTwo = "\x0a\x06\x08\x02\x12\x02no"

// No import may register the gzip compressor, because gRPC would then announce it in every call
// between nodes.
func TestGzipIsNotRegistered(t *testing.T) {
	require.Nil(t, encoding.GetCompressor("gzip"))
}

func TestResponsesOfTheCollector(t *testing.T) {
	for name, c := range map[string]struct {
		statuses  []int
		body, err string
	}{
		"accepted":  {statuses: []int{200}},
		"repeated":  {statuses: []int{503, 200}},
		"refused":   {statuses: []int{401}, err: "401 Unauthorized"},
		"moved":     {statuses: []int{302}, err: "302 Found"},
		"in part":   {statuses: []int{200}, body: rejectsTwo, err: `the collector rejected 2 spans: "no"`},
		"other use": {statuses: []int{202}, body: "{}"},
	} {
		t.Run(name, func(t *testing.T) {
			var requests atomic.Int64
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Location", "/elsewhere")
				w.WriteHeader(c.statuses[requests.Add(1)-1])
				_, _ = w.Write([]byte(c.body))
			}))
			defer server.Close()
			client := &client{settings: settings{endpoint: server.URL, protocol: protocolHTTP, timeout: time.Minute}}
			require.NoError(t, client.Start(t.Context()))
			if err := client.UploadTraces(t.Context(), nil); c.err == "" {
				require.NoError(t, err)
			} else {
				require.ErrorContains(t, err, c.err)
			}
			require.EqualValues(t, len(c.statuses), requests.Load())
			require.NoError(t, client.Stop(t.Context()))
		})
	}
}

func FuzzPartialSuccess(f *testing.F) {
	f.Add([]byte(rejectsTwo))
	f.Add([]byte("\x10\x01\x0a\x00"))
	f.Fuzz(func(t *testing.T, response []byte) {
		if err := partialSuccess(response); err != nil {
			require.Positive(t, err.(rejectedError).spans)
		}
	})
}
