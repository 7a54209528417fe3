package origin

import (
	"crypto/md5"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/client/egress"
	"minikv/internal/errs"
)

// serve returns a server for the bucket "old" on a test server that runs h.
func serve(t *testing.T, h http.HandlerFunc) *server {
	server := httptest.NewServer(h)
	client := egress.New(egress.Options{Allowed: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}})
	t.Cleanup(func() { client.Close(); server.Close() })
	return newServer(&document{Origin: Origin{Endpoint: server.URL, Bucket: "old"}}, "", client)
}

func etagOf(content string) string { return fmt.Sprintf(`"%x"`, md5.Sum([]byte(content))) }

// writePage writes a ListObjectsV2 response for objects whose content equals their key.
func writePage(w io.Writer, token string, keys ...string) {
	fmt.Fprintf(w, "<ListBucketResult><EncodingType>url</EncodingType><IsTruncated>%t</IsTruncated><NextContinuationToken>%s</NextContinuationToken>", token != "", token)
	for _, key := range keys {
		fmt.Fprintf(w, "<Contents><Key>%s</Key><Size>%d</Size><ETag>%s</ETag></Contents>", url.QueryEscape(key), len(key), etagOf(key))
	}
	fmt.Fprint(w, "</ListBucketResult>")
}

func writeObject(w http.ResponseWriter, etag, content string) {
	w.Header().Set("ETag", etag)
	w.Header().Set("Last-Modified", "Thu, 01 Jan 2026 00:00:00 GMT")
	w.Header().Set("Content-Length", strconv.Itoa(len(content)))
	fmt.Fprint(w, content)
}

// TestLookupFindsOnlyTheExactKey checks that lookup never returns another key's object. The fake
// origin applies every path normalization that is known from real servers and proxies.
func TestLookupFindsOnlyTheExactKey(t *testing.T) {
	listed := []string{"100%", "a b", "dir/", "private//a", "private/a", "ü"}
	src := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if q := r.URL.Query(); q.Has("list-type") {
			var keys []string
			for _, key := range listed {
				if prefix := q.Get("prefix"); strings.HasPrefix(prefix, "/") { // MinIO prepends the leading slash to each key
					key = "/" + key
				}
				if strings.HasPrefix(key, q.Get("prefix")) && key > q.Get("start-after") {
					keys = append(keys, key)
				}
			}
			writePage(w, "", keys...)
			return
		}
		p := r.URL.Path
		if twice, err := url.QueryUnescape(p); err == nil {
			p = twice
		}
		p, _, _ = strings.Cut(strings.NewReplacer(`\`, "/", "u\u0308", "ü", "__XLDIR__", "/").Replace(p), ";")
		switch p = strings.TrimRight(path.Clean(p), ". "); {
		case p == "/old/dir":
			writeObject(w, etagOf("dir/"), "dir/")
		case p == "/other/a" || slices.Contains(listed, strings.TrimPrefix(p, "/old/")):
			key := strings.TrimPrefix(p, "/old/")
			writeObject(w, etagOf(key), key)
		case p != "/old":
			w.WriteHeader(http.StatusNotFound)
		}
	})
	for _, key := range []string{"100%", "dir/", "private/a", "ü"} {
		d, err := src.lookup(t.Context(), key, 0)
		require.NoError(t, err, key)
		require.EqualValues(t, len(key), d.row.GetSize(), key)
	}
	for _, key := range []string{
		"/private/a", "./private/a", "x/../private/a", "private/./a", "private///a", "private/a/", `private\a`, "private%2Fa",
		"%70rivate/a", "private/a;x", "private/a.", "private/a ", "u\u0308", "../other/a", "%2e%2e/other/a", "/", ".", "..",
		"a+b", "dir__XLDIR__",
	} {
		for part := range uint32(2) {
			d, err := src.lookup(t.Context(), key, part)
			require.NoError(t, err, key)
			require.Nil(t, d.row, key)
		}
	}
	_, err := src.lookup(t.Context(), "private//a", 0)
	require.ErrorContains(t, err, "does not answer its path with that object")
	page, _, err := src.list(t.Context(), "/private/", "", "")
	require.NoError(t, err)
	require.Empty(t, page)
}

func TestListIsNeverSilentlyShort(t *testing.T) {
	type page struct{ token, keys string }
	for name, c := range map[string]struct {
		pages       map[string]page // keyed by continuation token or, without one, by start-after
		after, want string
	}{
		"empty pages":         {pages: map[string]page{"": {"1", ""}, "1": {"2", ""}, "2": {"", "a b"}}, want: "a b"},
		"start-after ignored": {pages: map[string]page{"": {"1", "a b"}, "b": {"1", "a b"}, "1": {"", "c"}}, after: "b", want: "c"},
		"start-after shown":   {pages: map[string]page{"b": {"", "b c"}}, after: "b", want: "c"},
		"folder by folder":    {pages: map[string]page{"": {"1", "d/1 d/2"}, "d/2": {"", "d.txt z"}}, after: "d/2", want: "not in byte order"},
		"token repeats":       {pages: map[string]page{"": {"1", ""}, "1": {"1", ""}}, want: "no new continuation token"},
		"maintenance page":    {want: "which is not a listing"},
	} {
		src := serve(t, func(w http.ResponseWriter, r *http.Request) {
			at := r.URL.Query().Get("continuation-token")
			if at == "" {
				at = r.URL.Query().Get("start-after")
			}
			if p, ok := c.pages[at]; ok {
				writePage(w, p.token, strings.Fields(p.keys)...)
			} else {
				fmt.Fprint(w, "<html><body>Back soon</body></html>")
			}
		})
		found, _, err := src.list(t.Context(), "", "", c.after)
		if err != nil {
			require.ErrorContains(t, err, c.want, name)
			require.Greater(t, len(c.want), 3, "%s: %v", name, err)
			continue
		}
		var keys []string
		for _, f := range found {
			keys = append(keys, f.Key)
		}
		require.Equal(t, c.want, strings.Join(keys, " "), name)
	}
}

// TestNonMD5ETagIsAcceptedButCorruptionIsNot checks that an ETag that is not an MD5 is accepted,
// while data that is damaged in transit is rejected (I10).
func TestNonMD5ETagIsAcceptedButCorruptionIsNot(t *testing.T) {
	var gets atomic.Int64
	src := serve(t, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/old/odd":
			writeObject(w, etagOf("salted"), "text")
		case r.Method == http.MethodGet && gets.Add(1) == 1:
			writeObject(w, etagOf("text"), "tezt")
		default:
			writeObject(w, etagOf("text"), "text")
		}
	})
	read := func(key string) (string, error) {
		d, err := src.lookup(t.Context(), key, 0)
		require.NoError(t, err)
		body, err := src.open(t.Context(), key, d.row, 0, d.row.Size)
		require.NoError(t, err)
		defer body.Close()
		content, err := io.ReadAll(body)
		return string(content), err
	}
	_, err := read("damaged")
	require.True(t, errs.Is(err, errs.Corrupt), "%v", err)
	for _, key := range []string{"odd", "damaged"} {
		content, err := read(key)
		require.NoError(t, err)
		require.Equal(t, "text", content)
	}
}
