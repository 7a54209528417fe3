package accesslog

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNoSecretsInLogs(t *testing.T) {
	for uri, want := range map[string]string{
		"/b/k": "/b/k",
		"/b/k?versionId=1&X-Amz-Signature=s&X-Amz-Date=d":                     "/b/k?versionId=1&X-Amz-Signature=-&X-Amz-Date=d",
		"/b/k?x-amz-server-side-encryption-customer%2dkey=s&a":                "/b/k?x-amz-server-side-encryption-customer%2dkey=-&a",
		"/b/k?X-Amz-Copy-Source-Server-Side-Encryption-Customer-Key=s&a=b":    "/b/k?X-Amz-Copy-Source-Server-Side-Encryption-Customer-Key=-&a=b",
		"/b/k?x-amz-server-side-encryption-customer-key-MD5=m&Signature=s%3D": "/b/k?x-amz-server-side-encryption-customer-key-MD5=m&Signature=-",
	} {
		require.Equal(t, want, withoutSecrets(uri))
	}
}
