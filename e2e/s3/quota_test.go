//go:build !e2e

package s3

import (
	"encoding/json"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/gateway/identity"
	"minikv/proto/metapb"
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

// TestUsageIsMarkedUntilInitialCountEnds uses a bucket at a format level without usage counts. The
// usage of the bucket and of its account must be marked as Counting until the initial count ends,
// regardless of which buckets the request selects.
func TestUsageIsMarkedUntilInitialCountEnds(t *testing.T) {
	p := inproc.StartAtLevel(t, 1, nil, 0)
	_, _ = p.Bucket()
	x := &inproc.Sender{Store: p, T: t}
	x.ServeREST()
	root := inproc.Root
	for _, key := range []string{"a", "b", "c"} {
		require.Equal(t, "200", x.Send(p.URL, root, "PUT", "/bucket/"+key, "four"))
	}
	type usage struct {
		Buckets []identity.BucketUsage
		Account identity.Holds
	}
	ask := func(prefix string) (u usage) {
		_, text := x.Do(x.REST, root, "POST", "/admin/v1/usage/ListUsage", `{"Prefix":"`+prefix+`"}`)
		require.NoError(t, json.Unmarshal(text, &u), "%s", text)
		return u
	}
	require.Equal(t, usage{Buckets: []identity.BucketUsage{}, Account: identity.Holds{Counting: true}}, ask("none"))
	u := ask("")
	require.True(t, u.Buckets[0].Counting)
	require.True(t, u.Account.Counting)

	a, err := p.Meta.Read(t.Context(), &metapb.Query{Q: &metapb.Query_GetBucket{GetBucket: &metapb.GetBucketQuery{Name: "bucket"}}})
	require.NoError(t, err)
	// Advance the count one key at a time, with the command that the leader proposes in the background
	// every second.
	for u.Buckets[0].Counting {
		_, err := p.Meta.Do(t.Context(), &metapb.Command{Op: &metapb.Command_CountUsage{CountUsage: &metapb.CountUsage{Bucket: "bucket", Id: a.GetBucket().Id, Limit: 1}}})
		require.NoError(t, err)
		before := u.Buckets[0].Objects
		u = ask("")
		require.Equal(t, u.Buckets[0].Counting, u.Account.Counting)
		require.GreaterOrEqual(t, u.Buckets[0].Objects, before)
		require.Equal(t, 4*u.Buckets[0].Objects, u.Buckets[0].Bytes)
	}
	require.Equal(t, identity.Holds{Objects: 3, Bytes: 12}, u.Account)
	require.Equal(t, u.Account, ask("none").Account)
}
