//go:build !e2e

package iam

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
)

// TestAdditionalRootKeysLoseRightsImmediately checks that an additional access key of the store's
// root loses its administrative rights as soon as it is deleted or given a policy, even for
// requests that do not otherwise read the metadata.
func TestAdditionalRootKeysLoseRightsImmediately(t *testing.T) {
	p := inproc.Start(t)
	root := inproc.Root
	x := &inproc.Sender{Store: p, T: t}
	x.ServeREST()
	profile := func(who inproc.Caller) string { return x.Send(x.REST, who, "GET", "/debug/pprof/heap", "") }
	removed := newAccessKey(p, root)
	require.Equal(t, "200", profile(removed))
	require.Empty(t, p.IAM(root, nil, "DeleteAccessKey", "AccessKeyId", removed.Key))
	require.Equal(t, inproc.Denied, profile(removed))
	require.Equal(t, "401 AccessDenied", profile(removed))

	limited := newAccessKey(p, root)
	require.Equal(t, "200", profile(limited))
	limit := func(policy string) {
		t.Helper()
		require.Empty(t, minioAdmin(p, p.URL, root, "POST", "update-service-account?accessKey="+limited.Key, `{"newPolicy":`+policy+`}`, nil))
	}
	limit(inproc.Allows("s3:*", "*"))
	require.Equal(t, inproc.Denied, profile(limited))
	require.Equal(t, "200", profile(root))

	limited = newAccessKey(p, root)
	require.Empty(t, p.IAM(limited, nil, "ListAccounts"))
	limit(inproc.Allows("iam:*", "*"))
	require.Equal(t, "AccessDenied", p.IAM(limited, nil, "ListAccounts"), "it is judged by its rights of now")
}
