//go:build !e2e

package iam

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/internal/minio/minioadmin"
)

// TestMinIOArchives checks that importing an export of `mc admin cluster` restores a deleted user
// and its rights. Only the store's root may export and import, and only with an access key that has
// no policy.
func TestMinIOArchives(t *testing.T) {
	p := inproc.Start(t)
	p.Bucket()
	ask := func(key, secret, method, path string, body []byte, into any) error {
		c := minioadmin.Client{URL: p.URL, AccessKey: key, SecretKey: secret, HTTP: http.DefaultClient}
		return c.Do(t.Context(), minioadmin.Call{Method: method, Path: path, Body: body}, into)
	}
	root := inproc.Root
	for _, call := range [][3]string{
		{"PUT", "add-canned-policy?name=get", inproc.Allows("s3:GetObject", "arn:aws:s3:::bucket/*")},
		{"PUT", "add-user?accessKey=alice", `{"secretKey":"alice-secret","status":"enabled"}`},
		{"POST", "idp/builtin/policy/attach", `{"policies":["get","writeonly"],"user":"alice"}`},
		{"PUT", "add-service-account", `{"accessKey":"less","secretKey":"less-secret","policy":` + inproc.Allows("*", "*") + `}`},
	} {
		require.Empty(t, minioAdmin(p, p.URL, root, call[0], call[1], call[2], nil), call[1])
	}
	for _, path := range []string{"export-iam", "import-iam", "export-bucket-metadata", "import-bucket-metadata"} {
		method := map[byte]string{'e': "GET", 'i': "PUT"}[path[0]]
		for _, key := range []string{"alice", "less"} {
			require.ErrorContains(t, ask(key, key+"-secret", method, path, nil, nil), "AccessDenied", "%s %s", key, path)
		}
		require.ErrorContains(t, ask(inproc.OtherKey, inproc.OtherSecret, method, path, nil, nil), "AccessDenied", path)
		if method == "PUT" {
			require.ErrorContains(t, ask(inproc.RootKey, inproc.RootSecret, method, path, []byte("none"), nil), "not a zip file", path)
		}
	}

	var users, buckets []byte
	require.NoError(t, ask(inproc.RootKey, inproc.RootSecret, "GET", "export-iam", nil, &users))
	require.NoError(t, ask(inproc.RootKey, inproc.RootSecret, "GET", "export-bucket-metadata", nil, &buckets))
	x := &inproc.Sender{Store: p, T: t}
	alice := inproc.Caller{Name: "alice", Key: "alice", Secret: "alice-secret"}
	require.Equal(t, "200", x.Send(p.URL, root, "PUT", "/bucket/k", "v"))
	require.Empty(t, minioAdmin(p, p.URL, root, "DELETE", "remove-user?accessKey=alice", "", nil))
	require.Contains(t, x.Send(p.URL, alice, "GET", "/bucket/k", ""), "403")
	require.NoError(t, ask(inproc.RootKey, inproc.RootSecret, "PUT", "import-iam-v2", users, nil))
	require.NoError(t, ask(inproc.RootKey, inproc.RootSecret, "PUT", "import-bucket-metadata", buckets, nil))
	require.Equal(t, "200", x.Send(p.URL, alice, "GET", "/bucket/k", ""))
	require.Equal(t, "200", x.Send(p.URL, alice, "PUT", "/bucket/k", "v"))
}
