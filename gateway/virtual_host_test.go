package gateway

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// SDKs put the bucket into the host name even if the server has no domain configured. Such a
// request must not be misread as a path-style request, which could return an empty listing, access
// another bucket's object, or create a bucket named after the key.
func TestBucketInTheHostWithoutDomain(t *testing.T) {
	f := newTestGateway(t, func(c *Options) { c.Domains, c.RESTBucket, c.RESTBucketOnDemand = nil, "minikv", true })
	as := func(host, method, target, body string, header ...string) *testResponse {
		t.Helper()
		req := f.request(method, target, []byte(body), header...)
		req.Host = host
		return f.send(sign(t, req, aliceKey, aliceSecret, []byte(body)))
	}
	for _, b := range []string{"minikv", "photos", "other"} {
		f.expect(200, "", "PUT", "/"+b, nil)
		f.expect(200, "", "PUT", "/"+b+"/1.jpg", []byte(b))
	}

	// Under localhost, the host name selects a bucket, and can also name a new bucket.
	f.want(as("new.localhost:9000", "PUT", "/", ""), 200, "")
	f.expect(200, "", "HEAD", "/new", nil)
	require.Contains(t, string(f.want(as("Photos.localhost", "GET", "/?list-type=2", ""), 200, "").body), "<Key>1.jpg</Key>")
	f.want(as("photos.localhost", "PUT", "/other/1.jpg", "in photos"), 200, "")
	require.Equal(t, "other", string(f.expect(200, "", "GET", "/other/1.jpg", nil).body))
	f.want(as("photos.localhost", "PUT", "/lock", ""), 200, "")
	f.expect(404, "NoSuchBucket", "GET", "/lock", nil)
	f.want(as("photos.localhost", "DELETE", "/new", ""), 204, "")
	f.expect(200, "", "HEAD", "/new", nil)
	require.Equal(t, "photos", string(f.want(as("photos.s3.localhost", "GET", "/1.jpg", ""), 200, "").body))
	f.want(as("none.localhost", "HEAD", "/", ""), 404, "NoSuchBucket")

	// Path-style requests still work if the server's own host name is minikv.localhost or any other
	// name.
	require.Equal(t, "photos", string(f.want(as("minikv.localhost", "GET", "/photos/1.jpg", ""), 200, "").body))
	require.Contains(t, string(f.want(as("minikv.localhost", "GET", "/?list-type=2", ""), 200, "").body), "<Key>1.jpg</Key>")
	require.Equal(t, "photos", string(f.want(as("s3.localhost", "GET", "/photos/1.jpg", ""), 200, "").body))
	require.Equal(t, "photos", string(f.want(as("other.test", "GET", "/photos/1.jpg", ""), 200, "").body))
	f.want(as("photos.test", "GET", "/?x-id=ListBuckets&prefix=ph", ""), 200, "")

	// Under other domains, a request that makes no sense in path style is refused, with a message that
	// explains why.
	for _, c := range []struct {
		host, method, target string
		status               int
		code                 string
	}{
		{"photos.test", "GET", "/?list-type=2&prefix=", 400, "InvalidRequest"},
		{"photos.test", "GET", "/?delimiter=%2F", 400, "InvalidRequest"},
		{"photos.test", "GET", "/?prefix=a%2F", 400, "InvalidRequest"},
		{"photos.test", "GET", "/?location", 405, "MethodNotAllowed"},
		{"photos.test", "PUT", "/", 405, "MethodNotAllowed"},
		{"photos.test", "POST", "/?delete", 405, "MethodNotAllowed"},
		{"photos.test", "PUT", "/lock?x-id=PutObject", 400, "InvalidRequest"},
		{"photos.test", "DELETE", "/new?x-id=DeleteObject", 400, "InvalidRequest"},
		{"photos.test", "GET", "/other?x-id=GetObject", 400, "InvalidRequest"},
		{"more.photos.localhost", "PUT", "/", 405, "MethodNotAllowed"},
	} {
		a := f.want(as(c.host, c.method, c.target, ""), c.status, c.code)
		require.Contains(t, a.err(t).Message, "domain", c.target)
		require.Contains(t, a.err(t).Message, "path-style", c.target)
	}
	f.want(as("photos.test", "PUT", "/lock", "", "x-amz-checksum-crc32", "AAAAAA=="), 400, "InvalidRequest")
	f.expect(404, "NoSuchBucket", "GET", "/lock", nil)
	f.expect(200, "", "HEAD", "/new", nil)
}

// If a new bucket has the same name as the first label of the server's host name, path-style
// requests for other buckets become requests for keys of the new bucket. The log explains that,
// once.
func TestBucketNamedLikeTheHostIsLoggedOnce(t *testing.T) {
	f := newTestGateway(t, func(c *Options) { c.Domains = nil })
	get := func(status int) {
		t.Helper()
		req := f.request("GET", "/photos/1.jpg", nil)
		req.Host = "files.localhost:9000"
		f.want(f.send(sign(t, req, aliceKey, aliceSecret, nil)), status, "")
	}
	f.expect(200, "", "PUT", "/photos", nil)
	f.expect(200, "", "PUT", "/photos/1.jpg", []byte("x"))
	get(200)
	f.expect(200, "", "PUT", "/files", nil)
	get(404)
	get(404)
	told := f.logs.FilterMessageSnippet("set domain to it").All()
	require.Len(t, told, 1)
	require.Equal(t, "files.localhost", told[0].ContextMap()["host"])
}

// A host name that equals a configured domain selects path style, even if a bucket is named like
// its first label.
func TestConfiguredDomainIsNotTakenForBucket(t *testing.T) {
	f := newTestGateway(t, func(c *Options) { c.Domains = []string{"photos.localhost"} })
	f.expect(200, "", "PUT", "/photos", nil)
	f.expect(200, "", "PUT", "/photos/1.jpg", []byte("x"))
	req := f.request("GET", "/photos/1.jpg", nil)
	req.Host = "photos.localhost:9000"
	f.want(f.send(sign(t, req, aliceKey, aliceSecret, nil)), 200, "")
}
