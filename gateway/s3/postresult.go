package s3

import (
	"fmt"
	"net/url"
	"strings"
)

// AppendPostResponse appends the answer of PostObject with success_action_status 201.
func AppendPostResponse(dst []byte, location, bucket, key, etag string) []byte {
	dst = AppendOpen(append(dst, xmlHeader...), "PostResponse") // without a namespace, as S3
	dst = AppendElement(dst, "Location", location)
	dst = AppendElement(dst, "Bucket", bucket)
	dst = appendEcho(dst, "Key", key)
	dst = AppendElement(dst, "ETag", etag)
	return AppendClose(dst, "PostResponse")
}

// Redirect is where the form wants the browser to go, with bucket, key and etag in its query; ""
// for nowhere, or what is no URL of a page.
func (f *Form) Redirect(bucket, etag string) string {
	to := f.Fields["success_action_redirect"]
	if to == "" {
		to = f.Fields["redirect"]
	}
	u, err := url.Parse(to)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return ""
	}
	if u.RawQuery != "" {
		u.RawQuery = escapeRawQuery(u.RawQuery) + "&"
	}
	u.RawQuery += "bucket=" + queryValue(bucket) + "&key=" + queryValue(f.Key) + "&etag=" + queryValue(etag)
	return u.String()
}

// queryValue writes a space as %20, which readers of queries take wherever they take '+'.
func queryValue(s string) string { return strings.ReplaceAll(url.QueryEscape(s), "+", "%20") }

// escapeRawQuery escapes what no URL may have, as browsers do in a query, and leaves all else as it
// is written.
func escapeRawQuery(query string) string {
	var b strings.Builder
	for _, c := range []byte(query) {
		if c <= ' ' || c >= 0x7F || c == '"' || c == '<' || c == '>' {
			fmt.Fprintf(&b, "%%%02X", c)
		} else {
			b.WriteByte(c)
		}
	}
	return b.String()
}
