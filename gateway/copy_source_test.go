package gateway

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// A '+' in x-amz-copy-source stands for a space, as on S3. If only the key with a literal '+'
// exists, that key is copied.
func TestPlusInCopySource(t *testing.T) {
	f := newTestGateway(t)
	f.expect(200, "", "PUT", "/bkt", nil)
	copied := func(source string) string {
		t.Helper()
		f.expect(200, "", "PUT", "/bkt/copy", nil, "x-amz-copy-source", source)
		return string(f.expect(200, "", "GET", "/bkt/copy", nil).body)
	}
	f.expect(200, "", "PUT", "/bkt/a%2Bb", []byte("plus"))
	require.Equal(t, "plus", copied("/bkt/a+b"))
	f.expect(200, "", "PUT", "/bkt/a%20b", []byte("space"))
	require.Equal(t, "space", copied("/bkt/a+b"))
	require.Equal(t, "space", copied("bkt%2Fa+b"))
	require.Equal(t, "plus", copied("/bkt/a%2Bb"))
	f.expect(404, "NoSuchKey", "PUT", "/bkt/copy", nil, "x-amz-copy-source", "/bkt/none+b")
}
