package command

import (
	"net/http"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/ops"
)

func TestTransfersFindTheS3PortOrUseTheDefault(t *testing.T) {
	for name, c := range map[string]struct {
		stores      map[string]string // by port
		named, want string
	}{
		"found":         {map[string]string{"5200": "a", "9200": "a"}, "9200", "9200"},
		"older release": {map[string]string{"5200": ""}, "", "9000"},
		"no REST API":   {nil, "", "9000"},
		"mapped port":   {map[string]string{"5200": "a"}, "9200", "9000"},
		"another store": {map[string]string{"5200": "a", "9200": "b"}, "9200", "9000"},
	} {
		send := func(r *http.Request) (*http.Response, error) {
			store, listens := c.stores[r.URL.Port()]
			if !listens {
				return nil, syscall.ECONNREFUSED
			}
			header := http.Header{}
			header.Set(ops.StoreHeader, store)
			header.Set(ops.S3PortHeader, c.named)
			return &http.Response{Header: header, Body: http.NoBody}, nil
		}
		require.Equal(t, "https://node.invalid:"+c.want, findS3OrDefault(t.Context(), send, "https://node.invalid:5200"), name)
	}
}
