package console

import (
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/gateway/s3"
)

// FuzzS3Target checks that the S3 API sees exactly the bucket and key that the page has named.
func FuzzS3Target(f *testing.F) {
	for _, key := range []string{"a/../b", "//", "%2F", "+ ", "a?b#c", "ü"} {
		f.Add("bucket", key, "versionId=1&response-expires=0")
	}
	f.Add("a/b", "", "x-key=a&%78-key=b")
	f.Add("bucket", "key", "response-%")
	f.Fuzz(func(t *testing.T, bucket, key, query string) {
		path, kept, err := s3Target(url.PathEscape(bucket), "x-key="+url.QueryEscape(key)+"&"+query)
		if err != nil {
			return
		}
		if target, err := s3.ParseTarget(path, "", nil); err == nil {
			require.Equal(t, []string{bucket, key}, []string{target.Bucket, target.Key})
		}
		require.NotContains(t, "&"+kept, "&response-")
	})
}

// FuzzTicket checks that no ticket, even one with a valid signature, can select a content type
// outside previewTypes.
func FuzzTicket(f *testing.F) {
	for _, showAs := range []string{"", pdfType, "text/html", ".png"} {
		f.Add((&signedTicket{ticket: ticket{Bucket: "bucket", Key: "k", Mode: "show"}, ShowAs: showAs}).encode())
	}
	f.Fuzz(func(t *testing.T, text string) {
		if ticket, err := decodeTicket(text); err == nil && ticket.ShowAs != "" {
			require.Regexp(t, `^((image|video|audio)/[a-z0-9+]+|application/pdf)$`, ticket.ShowAs)
		}
	})
}

func FuzzCookie(f *testing.F) {
	f.Add(base64URL.EncodeToString([]byte(`{"i":"id","k":"key","e":1}`)) + ".signature")
	f.Add("..")
	f.Fuzz(func(t *testing.T, value string) {
		if s, text, _, ok := parseCookie(value); ok {
			require.NotEmpty(t, s.AccessKey)
			require.True(t, strings.HasPrefix(value, text))
		}
	})
}
