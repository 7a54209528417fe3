package target

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"minikv/internal/client/s3client"
	"minikv/internal/errs"
	"minikv/internal/vfs"
)

// mockBucket has the files "bad" and "good". respond reports whether it has answered a request.
func mockBucket(t *testing.T, respond func(w http.ResponseWriter, name string) bool) *bucket {
	do := func(r *http.Request) (*http.Response, error) {
		w := httptest.NewRecorder()
		if r.Header.Get("Range") == "" || !respond(w, path.Base(r.URL.Path)) {
			w.WriteHeader(http.StatusPartialContent)
			fmt.Fprint(w, "data")
		}
		return w.Result(), nil
	}
	client, err := s3client.Open(context.Background(), s3client.Config{URL: "http://127.0.0.1:1", HTTP: do, Credentials: s3client.Static("a", "b", "")})
	require.NoError(t, err)
	return &bucket{Location: Location{Bucket: "b"}, s3: &s3client.Bucket{Client: client}, versions: map[string][]string{"bad": nil, "good": nil}}
}

func TestABucketTellsDamageFromAnOutage(t *testing.T) {
	for name, c := range map[string]struct {
		status   int
		body     string
		everyone bool
		want     errs.Kind
	}{
		"an error":         {500, "", false, errs.Corrupt},
		"half a response":  {206, "da", false, errs.Corrupt},
		"no body":          {206, "", false, errs.Corrupt},
		"an outage":        {500, "", true, errs.Unavailable},
		"a broken network": {206, "", true, errs.Unavailable},
		"throttling":       {503, "<Error><Code>SlowDown</Code></Error>", false, errs.Unavailable},
		"no permission":    {403, "", false, errs.AccessDenied},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := mockBucket(t, func(w http.ResponseWriter, file string) bool {
				if file == "good" && !c.everyone {
					return false
				}
				w.WriteHeader(c.status)
				fmt.Fprint(w, c.body)
				return true
			})
			require.Equal(t, c.want, errs.KindOf(b.ReadAt(t.Context(), "bad", make([]byte, 4), 0)), name)
		})
	}
}

func TestADirectoryTellsDamageFromAnOutage(t *testing.T) {
	for _, cause := range []error{syscall.EIO, syscall.EBADMSG, syscall.Errno(117)} {
		for failing, want := range map[string]errs.Kind{"/repo/packs": errs.Corrupt, "/repo": errs.Unavailable} {
			d := &directory{root: "/repo", fs: vfs.NewInject(vfs.NewMem(), vfs.Hooks{Before: func(op vfs.Op) vfs.Fault {
				if op.Kind == vfs.OpRead && strings.HasPrefix(op.Path, failing) {
					return vfs.Fault{Err: cause}
				}
				return vfs.Fault{}
			}})}
			require.NoError(t, d.Create(t.Context(), "keys/1", []byte("key")))
			require.NoError(t, d.Create(t.Context(), "packs/1", []byte("data")))
			_, err := d.List(t.Context(), "keys")
			require.NoError(t, err)
			require.Equal(t, want, errs.KindOf(d.ReadAt(t.Context(), "packs/1", make([]byte, 4), 0)), "%v in %s", cause, failing)
		}
	}
}
