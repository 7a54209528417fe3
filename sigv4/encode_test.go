package sigv4

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestPathForms(t *testing.T) {
	for _, c := range []struct{ raw, decoded, canonical string }{
		{"/", "/", "/"},
		{"/b/k", "/b/k", "/b/k"},
		{"/b//k/../x/./", "/b//k/../x/./", "/b//k/../x/./"},
		{"/b/a+b", "/b/a+b", "/b/a%2Bb"},
		{"/b/a%2Bb", "/b/a+b", "/b/a%2Bb"},
		{"/b/a%20b", "/b/a b", "/b/a%20b"},
		{"/b/a%2fb", "/b/a/b", "/b/a/b"},
		{"/b/%c3%bc", "/b/ü", "/b/%C3%BC"},
		{"/b/ü", "/b/ü", "/b/%C3%BC"},
		{"/b/100%25", "/b/100%", "/b/100%25"},
		{"/b/%2525", "/b/%25", "/b/%2525"},
		{"/b/%41~%7E", "/b/A~~", "/b/A~~"},
		{"/b/a\"<>&'()*;=@$#", "/b/a\"<>&'()*;=@$#", "/b/a%22%3C%3E%26%27%28%29%2A%3B%3D%40%24%23"},
		{"/b/%00", "/b/\x00", "/b/%00"},
	} {
		r, err := ParseRequest("GET", c.raw, exampleHost, nil, 0, nil)
		if err != nil || r.Path != c.decoded || r.CanonicalPath() != c.canonical {
			t.Errorf("%q: %+v, %v", c.raw, r, err)
		}
	}
	for _, raw := range []string{"/b/%", "/b/%2", "/b/%zz", "/b/%ff", "/b/\xff", "/b/%c3", "/b?a=%", "/b?%zz=1", "/b?a=%ff"} {
		_, err := ParseRequest("GET", raw, exampleHost, nil, 0, nil)
		wantCode(t, err, CodeInvalidURI, 400)
	}
}

func TestSplitTarget(t *testing.T) {
	for _, c := range []struct{ target, path, query string }{
		{"/a?b=c?d", "/a", "b=c?d"},
		{"/a", "/a", ""},
		{"http://h:1/a?b", "/a", "b"},
		{"http://h", "/", ""},
		{"http://h?b", "/", "b"},
		{"//a/b", "//a/b", ""},
		{"/http://x/y", "/http://x/y", ""},
		{"*", "*", ""},
		{"", "/", ""},
	} {
		if path, query := SplitTarget(c.target); path != c.path || query != c.query {
			t.Errorf("%q: %q %q", c.target, path, query)
		}
	}
}

func TestCanonicalQuery(t *testing.T) {
	for _, c := range []struct{ raw, canonical string }{
		{"", ""},
		{"lifecycle", "lifecycle="},
		{"b=2&a=1&a=0&A=9", "A=9&a=0&a=1&b=2"},
		{"a=b+c", "a=b%20c"},
		{"a=b%2Bc", "a=b%2Bc"},
		{"a=/&b=~", "a=%2F&b=~"},
		{"&&a&&", "a="},
		{"a=b=c", "a=b%3Dc"},
		{"a=b;c&d;e", "a=b%3Bc&d%3Be="},
		{"=v", "=v"},
		{"a%2Db=1&a=2", "a=2&a-b=1"},
		{"é=1&z=2", "%C3%A9=1&z=2"},
	} {
		q, err := ParseQuery(c.raw)
		got, _ := q.appendCanonical(nil, "", nil)
		if err != nil || string(got) != c.canonical {
			t.Errorf("%q: %q, %v", c.raw, got, err)
		}
	}
	if _, err := ParseQuery(strings.Repeat("a&", queryParamsMax+1)); err == nil {
		t.Error("too many parameters accepted")
	}
}

func TestQueryAccessors(t *testing.T) {
	q, err := ParseQuery("a=1&a=2&b&c=")
	if err != nil {
		t.Fatal(err)
	}
	if q.Get("a") != "1" || q.Count("a") != 2 || !q.Has("b") || q.Has("d") || q[2].HasValue || !q[3].HasValue {
		t.Errorf("%+v", q)
	}
	if got := fmt.Sprint(q.Values()); got != "map[a:[1 2] b:[] c:[]]" {
		t.Errorf("Values %s", got)
	}
}

// Decoding an encoded string returns the original, and encoding that again gives the same encoding
// (V1).
func TestEncodingRoundTrips(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := rapid.String().Draw(t, "s")
		for _, isQuery := range []bool{false, true} {
			decoded, strict, ok := reencode(encode(s, !isQuery), isQuery)
			if !ok || decoded != s || strict != encode(s, !isQuery) {
				t.Fatalf("%q: %q %q %v", s, decoded, strict, ok)
			}
		}
	})
}

func TestHeaderValuesForSigning(t *testing.T) {
	for _, c := range []struct {
		values []string
		want   string
	}{
		{[]string{"  a   b  c "}, "a b c"},
		{[]string{"a", " b "}, "a,b"},
		{[]string{""}, ""},
		{[]string{"   "}, ""},
		{[]string{"\t a\tb \t"}, "a\tb"},
		{[]string{"\"a  b\""}, "\"a b\""},
	} {
		if got := string(appendHeaderValues(nil, c.values)); got != c.want {
			t.Errorf("%q: %q", c.values, got)
		}
	}
}

// Go's HTTP server keeps some headers outside of http.Header. A signature must still cover them.
func TestHeadersOutsideHeaderMapAreSigned(t *testing.T) {
	hr, err := http.NewRequest("PUT", "http://"+exampleHost+"/k", nil)
	if err != nil {
		t.Fatal(err)
	}
	hr.ContentLength = 5
	if _, err := exampleSigner().Sign(hr, helloHash, exampleTime); err != nil {
		t.Fatal(err)
	}
	r, err := ParseRequest("PUT", "/k", exampleHost, hr.Header, 5, nil)
	if err != nil {
		t.Fatal(err)
	}
	res := mustVerify(t, exampleVerifier(), r)
	if strings.Join(res.SignedHeaders, ";") != "content-length;host;x-amz-content-sha256;x-amz-date" {
		t.Errorf("signed %v", res.SignedHeaders)
	}
	r.ContentLength = 6
	_, err = exampleVerifier().Verify(r, ServiceS3)
	wantCode(t, err, CodeSignatureDoesNotMatch, 403)

	r = request(t, "PUT", "/k", header("X-Amz-Date", "20130524T000000Z"))
	r.TransferEncoding = []string{"chunked"}
	for name, want := range map[string]string{"transfer-encoding": "chunked", "expect": "100-continue", "host": exampleHost} {
		var one [1]string
		if v, ok := r.headerValues(name, &one); !ok || v[0] != want {
			t.Errorf("%s: %q %v", name, v, ok)
		}
	}
}

func TestNewRequestParsesRawTarget(t *testing.T) {
	hr := httptest.NewRequest("GET", "/b/a%2Fb//c%20d?x=1+2&acl", nil)
	r, err := NewRequest(hr)
	if err != nil {
		t.Fatal(err)
	}
	if r.Path != "/b/a/b//c d" || r.Query.Get("x") != "1 2" || !r.Query.Has("acl") || r.Host != "example.com" {
		t.Errorf("%+v", r)
	}
}
