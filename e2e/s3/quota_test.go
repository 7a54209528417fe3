//go:build !e2e

package s3

import (
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/gateway/identity"
	"minikv/sigv4"
)

// TestQuotaIsCheckedBeforeBodyIsRead checks that a PUT that is larger than the whole quota is
// refused before its body is sent.
func TestQuotaIsCheckedBeforeBodyIsRead(t *testing.T) {
	p := inproc.Start(t)
	_, _ = p.Bucket()
	who := p.Directory.ByKey(inproc.RootKey)
	put := func(quota string) {
		_, err := p.Gateway.Identities.Do(t.Context(), identity.Usage, "PutQuota", identity.Ask{
			Who: who, Decode: func(q any) error { return identity.FillJSON([]byte(quota), q) },
		})
		require.NoError(t, err)
	}
	for _, quota := range []string{`{"BucketName":"bucket","Bytes":1000}`, `{"AccountName":"111111111111","Bytes":1000}`} {
		put(quota)
		body, never := io.Pipe()
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPut, p.URL+"/bucket/large", body)
		require.NoError(t, err)
		req.ContentLength = 9 << 20
		_, err = sigv4.Signer{AccessKey: inproc.RootKey, SecretKey: inproc.RootSecret, Region: "us-east-1", Service: "s3"}.Sign(req, "UNSIGNED-PAYLOAD", time.Now())
		require.NoError(t, err)
		a, err := inproc.Transport.RoundTrip(req)
		require.NoError(t, err)
		text, err := io.ReadAll(a.Body)
		require.NoError(t, err)
		require.NoError(t, a.Body.Close())
		require.NoError(t, never.Close())
		require.Contains(t, string(text), "<Code>QuotaExceeded</Code>", quota)
		put(`{"BucketName":"bucket"}`)
	}
}
