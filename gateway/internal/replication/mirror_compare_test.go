package replication

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestAnAbortedResponseIsRecognizedInEachProtocol(t *testing.T) {
	for _, http2 := range []bool{false, true} {
		server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Length", "4")
			_, _ = w.Write([]byte("da"))
			if r.URL.Path == "/after-header" {
				_ = http.NewResponseController(w).Flush()
			}
			panic(http.ErrAbortHandler)
		}))
		server.EnableHTTP2 = http2
		server.StartTLS()
		get := func(path string) error {
			resp, err := server.Client().Get(server.URL + path)
			if err != nil {
				return err
			}
			defer resp.Body.Close()
			require.Equal(t, http2, resp.ProtoMajor == 2)
			_, err = io.ReadAll(resp.Body)
			return err
		}
		for _, path := range []string{"/before-header", "/after-header"} {
			err := get(path)
			assert.True(t, isAborted(err), "HTTP/2 %t, %s: %v", http2, path, err)
		}
		server.Close()
		err := get("/")
		require.Error(t, err)
		assert.False(t, isAborted(err), "a server that is down has not aborted a response: %v", err)
	}
}
