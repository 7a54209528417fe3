package httpclient_test

import (
	"context"
	"errors"
	"net"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/client/httpclient"
	"minikv/internal/client/s3client"
)

// No other test of this package may use a proxy, because net/http reads the variables only once.
func TestProxyIsUsedOnlyOnRequest(t *testing.T) {
	t.Setenv("HTTPS_PROXY", "http://secure.invalid:1")
	t.Setenv("HTTP_PROXY", "http://plain.invalid:2")
	t.Setenv("NO_PROXY", "exempt.invalid")
	for _, c := range []struct {
		client     *http.Client
		url, dials string
	}{
		{httpclient.New(httpclient.Options{}), "https://s3.invalid", "s3.invalid:443"},
		{httpclient.New(httpclient.Options{Proxy: true}), "https://s3.invalid", "secure.invalid:1"},
		{httpclient.New(httpclient.Options{Proxy: true}), "http://s3.invalid", "plain.invalid:2"},
		{httpclient.New(httpclient.Options{Proxy: true}), "https://exempt.invalid", "exempt.invalid:443"},
		{s3client.NewHTTP(nil, 1), "https://s3.invalid", "secure.invalid:1"},
		{s3client.NewDirectHTTP(nil, 1, nil), "https://s3.invalid", "s3.invalid:443"},
	} {
		c.client.Transport.(*http.Transport).DialContext = func(_ context.Context, _, address string) (net.Conn, error) {
			return nil, errors.New("dials " + address)
		}
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, c.url, nil)
		require.NoError(t, err)
		_, err = c.client.Do(r)
		require.ErrorContains(t, err, "dials "+c.dials)
	}
}
