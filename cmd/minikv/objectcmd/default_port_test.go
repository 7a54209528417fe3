package objectcmd

import (
	"cmp"
	"net/http"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/ops"
)

func TestTransfersUseTheDefaultPortUnlessItMayBeAnotherStore(t *testing.T) {
	type stores = map[string]string // by port
	for name, c := range map[string]struct {
		stores      stores
		rest, named string
		want        string // empty for a refusal
	}{
		"found":                     {stores{"5200": "a", "9200": "a", "9000": "b"}, "5200", "9200", "9200"},
		"older release":             {stores{"5200": "", "9000": ""}, "5200", "", "9000"},
		"proxy at the default port": {stores{"5200": "a", "9000": ""}, "5200", "9000", "9000"},
		"mapped to the default":     {stores{"5200": "a", "9000": "a"}, "5200", "9200", "9000"},
		"only S3 is reachable":      {stores{"9000": "a"}, "5000", "", "9000"},
		"stopped beside a store":    {stores{"9000": "b"}, "5200", "", ""},
		"stopped beside MinIO":      {stores{"9000": "MinIO"}, "5000", "", ""},
		"starting":                  {stores{"5200": "", "9000": ""}, "5200", "9200", ""},
		"named port is unreachable": {stores{"5200": "a", "9000": "b"}, "5200", "9200", ""},
		"mapped beside a store":     {stores{"5200": "a", "9000": "b"}, "5200", "9000", ""},
	} {
		send := func(r *http.Request) (*http.Response, error) {
			store, listens := c.stores[r.URL.Port()]
			if !listens {
				return nil, syscall.ECONNREFUSED
			}
			header := http.Header{"Server": {"MinIO"}}
			if store != "MinIO" {
				header.Set("Server", "minikv")
				header.Set(ops.StoreHeader, store)
				header.Set(ops.S3PortHeader, c.named)
			}
			return &http.Response{StatusCode: http.StatusOK, Header: header, Body: http.NoBody}, nil
		}
		node, err := AskNode(t.Context(), send, "https://node.invalid:"+c.rest)
		require.NoError(t, err, name)
		link := node.PublicS3(t.Context())
		found, err := node.S3OrDefault(t.Context())
		if c.want == "" {
			require.ErrorContains(t, err, "MINIKV_S3_ENDPOINT", name)
			require.Equal(t, "https://node.invalid:"+cmp.Or(c.named, S3Port), link.URL, name)
			require.NotEmpty(t, link.Warning, name)
			continue
		}
		require.NoError(t, err, name)
		require.Equal(t, "https://node.invalid:"+c.want, found.URL, name)
		require.Equal(t, found, link, name)
		confirmed := c.stores[c.rest] != "" && c.stores[c.rest] == c.stores[c.want]
		require.Equal(t, confirmed, found.Warning == "", name)
	}
}
