package s3client

import (
	"context"
	"fmt"
	"html"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func listed(ctx context.Context, l *Listing) (keys []string, err error) {
	for e, err := range l.All(ctx) {
		if err != nil {
			return keys, err
		}
		keys = append(keys, e.Key)
	}
	return keys, nil
}

func TestAListingOfVersionsIsWholeHoweverItsMarkerIsSpelled(t *testing.T) {
	spellings := []func(key string) string{
		url.QueryEscape,
		func(key string) string { return key }, // Ceph
		func(key string) string { return url.QueryEscape(key + "[minio_cache:v2,return:]") },
		func(key string) string { return url.QueryEscape(url.QueryEscape(key)) },
		func(key string) string { return url.QueryEscape(key + "~~") }, // beyond the next keys
		func(string) string { return "" },
	}
	var keys []string
	var spelling, size int
	b := bucketAt(t, func(w http.ResponseWriter, r *http.Request) {
		after, _, _ := strings.Cut(r.URL.Query().Get("key-marker"), "[minio_cache:")
		rest := slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return key <= after })
		page := rest[:min(size, len(rest))]
		fmt.Fprintf(w, "<ListVersionsResult><EncodingType>url</EncodingType><IsTruncated>%t</IsTruncated>", len(rest) > size)
		for _, key := range page {
			fmt.Fprintf(w, "<Version><Key>%s</Key><VersionId>1</VersionId></Version>", url.QueryEscape(key))
		}
		if len(rest) > size {
			marker := html.EscapeString(spellings[spelling](page[size-1]))
			fmt.Fprintf(w, "<NextKeyMarker>%s</NextKeyMarker><NextVersionIdMarker>1</NextVersionIdMarker>", marker)
		}
		fmt.Fprint(w, "</ListVersionsResult>")
	})
	rapid.Check(t, func(t *rapid.T) {
		keys = rapid.SliceOfNDistinct(rapid.StringMatching(`(%3A|%20|%25|[%+ :a]){1,3}`), 1, 20, rapid.ID).Draw(t, "keys")
		slices.Sort(keys)
		spelling = rapid.IntRange(0, len(spellings)-1).Draw(t, "spelling")
		size = rapid.IntRange(1, 5).Draw(t, "size")
		got, err := listed(t.Context(), b.Versions(ListOptions{}))
		require.NoError(t, err)
		require.Equal(t, keys, got)
	})
}

func TestAListingThatDoesNotContinueFails(t *testing.T) {
	objects := func(token string, keys ...string) string {
		return "<ListBucketResult><IsTruncated>true</IsTruncated><NextContinuationToken>" + token + "</NextContinuationToken><Contents><Key>" +
			strings.Join(keys, "</Key></Contents><Contents><Key>") + "</Key></Contents></ListBucketResult>"
	}
	for name, pages := range map[string][]string{
		"ignores the token": {objects("1", "a", "b"), objects("2", "a", "b")},
		"starts again":      {objects("1", "a"), objects("2", "b"), objects("3", "a")},
		"repeats a token":   {objects("1", "a"), objects("2", "b"), objects("1", "c")},
		"misreads the marker": {
			"<ListVersionsResult><IsTruncated>true</IsTruncated><Version><Key>a%3A</Key></Version></ListVersionsResult>",
			"<ListVersionsResult><IsTruncated>false</IsTruncated><KeyMarker>a:</KeyMarker></ListVersionsResult>",
		},
	} {
		sent := 0
		b := bucketAt(t, func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprint(w, pages[sent])
			sent++
		})
		listing := b.List(ListOptions{})
		if strings.Contains(pages[0], "Version") {
			listing = b.Versions(ListOptions{})
		}
		_, err := listed(t.Context(), listing)
		require.ErrorIs(t, err, ErrGarbled, name)
		require.Len(t, pages, sent, name)
	}
}
