package s3client

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The suite in e2e/migration runs the methods of Bucket against real servers. This file covers the
// responses that those servers do not send.

const someETag = "0123456789abcdef0123456789abcdef"

func bucketAt(t *testing.T, h http.HandlerFunc) *Bucket {
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	return &Bucket{Client: New(Config{URL: server.URL, Credentials: Static("key", "secret", ""), HTTP: server.Client().Do}), Name: "b"}
}

func someUpload(parts ...Part) *Upload {
	return &Upload{Key: "k", Size: 1, Parts: parts, Data: func(_ context.Context, _, _ int64, send func(io.Reader) error) error {
		return send(strings.NewReader("x"))
	}}
}

func errorOf[T any](_ T, err error) error { return err }

func TestAProxysPageIsNeverASuccess(t *testing.T) {
	for name, page := range map[string]struct{ body, etag string }{
		"HTML": {body: "<html><body>Back soon</body></html>"}, "a file": {"<!DOCTYPE html><p>Back soon", `"5f3a-264"`},
		"JSON": {body: `{"status":"maintenance"}`}, "nothing": {},
	} {
		b, ctx := bucketAt(t, func(w http.ResponseWriter, _ *http.Request) {
			if page.etag != "" {
				w.Header().Set("ETag", page.etag)
			}
			fmt.Fprint(w, page.body)
		}), t.Context()
		begun := someUpload(Part{Size: 1, ETag: someETag})
		begun.ID = "id"
		all := map[string]error{
			"List": errorOf(b.List(ListOptions{}).Next(ctx)), "Versions": errorOf(b.Versions(ListOptions{}).Next(ctx)),
			"Stat": errorOf(b.Stat(ctx, "k", "", 0)), "Delete": errorOf(b.Delete(ctx, "k", "", Condition{}, nil)),
			"PutObject": errorOf(b.Upload(ctx, someUpload())), "Begin": errorOf(b.Begin(ctx, begun)),
			"SendPart": errorOf(b.SendPart(ctx, begun, "id", 0)), "Complete": errorOf(b.Upload(ctx, begun)),
		}
		p := b.Properties(Entry{Key: "k", ETag: someETag}, nil)
		// An empty response is valid for the subresource requests, so only pages with a body apply.
		if page.body != "" {
			all["Tags"], all["SetTags"] = errorOf(p.Tags(ctx)), p.SetTags(ctx, []Tag{{"a", "b"}})
			all["Retention"], all["SetLegalHold"] = errorOf(p.Retention(ctx)), p.SetLegalHold(ctx, true)
		}
		for method, err := range all {
			require.ErrorIs(t, err, ErrGarbled, "%s, answered with %s", method, name)
		}
	}
}

func TestIfMatchFallsBackToAnUnquotedETag(t *testing.T) {
	var conditions []string
	current := someETag
	b := bucketAt(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("ETag", `"`+current+`"`)
		if r.Method == http.MethodHead {
			return
		}
		conditions = append(conditions, r.Header.Get("If-Match"))
		if r.Header.Get("If-Match") != current {
			w.WriteHeader(http.StatusPreconditionFailed)
		}
	})
	u := someUpload()
	u.Condition.ETag = "other"
	require.Equal(t, http.StatusPreconditionFailed, Status(errorOf(b.Upload(t.Context(), u))))
	u.Condition.ETag = someETag
	for range 2 {
		require.NoError(t, errorOf(b.Upload(t.Context(), u)))
	}
	require.Equal(t, []string{`"other"`, `"` + someETag + `"`, someETag, someETag}, conditions)
}

func TestStatStopsRequestingChecksumsAfterA403(t *testing.T) {
	refused := 0
	b := bucketAt(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("ETag", someETag)
		if r.Header.Get("X-Amz-Checksum-Mode") != "" {
			refused++
			w.WriteHeader(http.StatusForbidden)
		}
	})
	for range 2 {
		o, err := b.Stat(t.Context(), "k", "", 0)
		require.NoError(t, err)
		require.Equal(t, someETag, o.ETag)
	}
	require.Equal(t, 1, refused)
}

func TestCompleteReportsAnErrorDocumentAfterStatus200(t *testing.T) {
	b := bucketAt(t, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `<?xml version="1.0"?>  <Error><Code>InternalError</Code></Error>`)
	})
	u := someUpload(Part{Size: 1, ETag: someETag})
	u.ID = "id"
	_, err := b.Upload(t.Context(), u)
	require.Equal(t, "InternalError", Code(err))
	require.True(t, Temporary(err))
}

func TestIgnoredSubresourceIsReportedAsUnsupported(t *testing.T) {
	b := bucketAt(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("ETag", `"`+someETag+`"`)
		fmt.Fprint(w, "<Tagging><TagSet><Tag><Key>in the object</Key></Tag></TagSet></Tagging>")
	})
	require.ErrorIs(t, errorOf(b.Properties(Entry{Key: "k", ETag: someETag}, nil).Tags(t.Context())), ErrUnsupported)
}
