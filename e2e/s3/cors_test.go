//go:build !e2e

package s3

import (
	"net/http"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/gateway"
)

// TestCORSRules checks that valid CORS rules are returned as they were set, and that invalid ones
// get the same errors as on AWS.
func TestCORSRules(t *testing.T) {
	p := inproc.Start(t)
	c, bucket := p.Bucket()
	put := func(rules ...types.CORSRule) error {
		_, err := c.PutBucketCors(t.Context(), &s3.PutBucketCorsInput{Bucket: bucket, CORSConfiguration: &types.CORSConfiguration{CORSRules: rules}})
		return err
	}
	get := func() ([]types.CORSRule, error) {
		out, err := c.GetBucketCors(t.Context(), &s3.GetBucketCorsInput{Bucket: bucket})
		if err != nil {
			return nil, err
		}
		return out.CORSRules, nil
	}
	_, err := get()
	requireAPIError(t, err, "NoSuchCORSConfiguration", "")

	any, gets := []string{"*"}, []string{"GET"}
	// Terraform sends a MaxAgeSeconds of 0 if the attribute is unset, and expects to read it back.
	want := []types.CORSRule{
		{ID: aws.String("a & b"), AllowedOrigins: []string{"https://b.example", "http://*.a.example"}, AllowedMethods: []string{"PUT", "DELETE", "GET"},
			AllowedHeaders: []string{"x-amz-*", "Content-Type"}, ExposeHeaders: []string{"ETag", "x-amz-id-2"}, MaxAgeSeconds: aws.Int32(0)},
		{AllowedOrigins: any, AllowedMethods: gets},
	}
	require.NoError(t, put(want...))
	got, err := get()
	require.NoError(t, err)
	require.Equal(t, want, got)

	for _, refused := range []struct {
		code, text string
		rules      []types.CORSRule
	}{
		{"MalformedXML", "", []types.CORSRule{}},
		{"MalformedXML", "", []types.CORSRule{{AllowedOrigins: []string{}, AllowedMethods: gets}}},
		{"MalformedXML", "", []types.CORSRule{{AllowedOrigins: any, AllowedMethods: []string{}}}},
		{"MalformedXML", "", []types.CORSRule{{AllowedOrigins: any, AllowedMethods: gets, MaxAgeSeconds: aws.Int32(-1)}}},
		{"InvalidRequest", "Unsupported method is PATCH", []types.CORSRule{{AllowedOrigins: any, AllowedMethods: []string{"PATCH"}}}},
		{"InvalidRequest", "more than one wildcard", []types.CORSRule{{AllowedOrigins: []string{"http://*.*"}, AllowedMethods: gets}}},
		{"InvalidRequest", "more than one wildcard", []types.CORSRule{{AllowedOrigins: any, AllowedMethods: gets, AllowedHeaders: []string{"*-*"}}}},
		{"InvalidRequest", "wildcard", []types.CORSRule{{AllowedOrigins: any, AllowedMethods: gets, ExposeHeaders: any}}},
		{"InvalidRequest", "name of a header", []types.CORSRule{{AllowedOrigins: any, AllowedMethods: gets, ExposeHeaders: []string{"a\r\nb: c"}}}},
		{"InvalidRequest", "more than 65536 bytes", []types.CORSRule{{AllowedOrigins: []string{strings.Repeat("x", 64<<10)}, AllowedMethods: gets}}},
		{"InvalidRequest", "limit of 100 rules", exceedRuleLimit(types.CORSRule{AllowedOrigins: any, AllowedMethods: gets}, want[0])},
	} {
		requireAPIError(t, put(refused.rules...), refused.code, refused.text)
	}
	got, err = get()
	require.NoError(t, err)
	require.Equal(t, want, got, "what is refused changes nothing")

	_, err = c.DeleteBucketCors(t.Context(), &s3.DeleteBucketCorsInput{Bucket: bucket})
	require.NoError(t, err)
	_, err = get()
	requireAPIError(t, err, "NoSuchCORSConfiguration", "")
}

// exceedRuleLimit returns 100 copies of rule followed by last, which is one rule more than a bucket
// may have.
func exceedRuleLimit(rule, last types.CORSRule) (rules []types.CORSRule) {
	for range 100 {
		rules = append(rules, rule)
	}
	return append(rules, last)
}

const corsRules = `<CORSConfiguration>
<CORSRule><AllowedOrigin>http://app.example</AllowedOrigin><AllowedMethod>PUT</AllowedMethod><AllowedMethod>GET</AllowedMethod><AllowedMethod>DELETE</AllowedMethod>
 <AllowedHeader>x-amz-*</AllowedHeader><AllowedHeader>Content-Type</AllowedHeader><ExposeHeader>ETag</ExposeHeader><ExposeHeader>x-amz-id-2</ExposeHeader>
 <MaxAgeSeconds>60</MaxAgeSeconds></CORSRule>
<CORSRule><AllowedOrigin>https://*.example</AllowedOrigin><AllowedMethod>POST</AllowedMethod></CORSRule>
<CORSRule><AllowedOrigin>*</AllowedOrigin><AllowedMethod>HEAD</AllowedMethod></CORSRule>
</CORSConfiguration>`

// corsHeaders formats the CORS headers of a response as one string. It includes Vary only if that
// header is missing or unexpected.
func corsHeaders(h http.Header) string {
	var parts []string
	for _, name := range []string{"Allow-Origin", "Allow-Credentials", "Allow-Methods", "Allow-Headers", "Expose-Headers", "Max-Age"} {
		if v := h.Values("Access-Control-" + name); len(v) > 0 {
			parts = append(parts, name+"="+strings.Join(v, "|"))
		}
	}
	if (len(parts) > 0) != (h.Get("Vary") == "Origin, Access-Control-Request-Headers, Access-Control-Request-Method") {
		parts = append(parts, "Vary="+h.Get("Vary"))
	}
	return strings.Join(parts, "; ")
}

// TestPreflight checks the responses to the OPTIONS requests that browsers send before a
// cross-origin request.
func TestPreflight(t *testing.T) {
	x := &inproc.Sender{Store: inproc.Start(t), T: t}
	x.Reset()
	ask := func(target, origin, method, headers string) string {
		var h []string
		for name, v := range map[string]string{"Origin": origin, "Access-Control-Request-Method": method, "Access-Control-Request-Headers": headers} {
			if v != "" {
				h = append(h, name, v)
			}
		}
		a, body := x.Do(x.URL, inproc.Callers[2], "OPTIONS", target, "", h...)
		if a.StatusCode == 200 {
			return corsHeaders(a.Header)
		}
		require.Empty(t, corsHeaders(a.Header))
		message, _, _ := strings.Cut(string(body), "</Message>")
		_, message, _ = strings.Cut(message, "<Message>")
		return a.Status[:3] + " " + message
	}
	const app = "http://app.example"
	require.Equal(t, "403 CORSResponse: CORS is not enabled for this bucket.", ask("/bkt/k", app, "GET", ""))
	require.Equal(t, "403 CORSResponse: Bucket not found", ask("/none/k", app, "GET", ""))
	require.Equal(t, "200", x.Send(x.URL, inproc.Callers[0], "PUT", "/bkt?cors", corsRules))

	const first = "Allow-Origin=http://app.example; Allow-Credentials=true; Allow-Methods=PUT, GET, DELETE; "
	const rest = "Expose-Headers=ETag, x-amz-id-2; Max-Age=60"
	const refused = "403 CORSResponse: This CORS request is not allowed. No CORS rule of the bucket allows its Origin, " +
		"request method / Access-Control-Request-Method and Access-Control-Request-Headers."
	for _, c := range []struct{ target, origin, method, headers, want string }{
		{"/bkt/k", app, "PUT", "", first + rest},
		{"/bkt/k?X-Amz-Signature=none&partNumber=1", app, "PUT", "Content-Type,X-AMZ-Meta-A", first + "Allow-Headers=content-type, x-amz-meta-a; " + rest},
		{"/bkt", app, "GET", "", first + rest},
		{"/bkt/k", app, "PUT", "x-other", refused},
		{"/bkt/k", app, "PUT", strings.Repeat("x-amz-a,", 257), refused},
		{"/bkt/k", app, "POST", "", refused},
		{"/bkt/k", app + ":8080", "PUT", "", refused},
		{"/bkt/k", "https://shop.example", "POST", "", "Allow-Origin=https://shop.example; Allow-Credentials=true; Allow-Methods=POST"},
		{"/bkt/k", "https://shop.example.org", "POST", "", refused},
		{"/bkt/k", "null", "HEAD", "", "Allow-Origin=*; Allow-Methods=HEAD"},
		{"/bkt/k", app, "HEAD", "range", refused},
		{"/bkt/k", "", "GET", "", "400 Insufficient information. Origin request header needed."},
		{"/bkt/k", app, "", "", refused},
		{"/bkt/k", app, "PATCH", "", "400 Invalid Access-Control-Request-Method: PATCH"},
		{"/", app, "GET", "", "403 CORSResponse: CORS is not enabled for this bucket."},
	} {
		require.Equal(t, c.want, ask(c.target, c.origin, c.method, c.headers), "%+v", c)
	}
}

// TestCORSResponseHeaders checks that responses, including errors, have the CORS headers of the
// bucket's matching rule.
func TestCORSResponseHeaders(t *testing.T) {
	x := &inproc.Sender{Store: inproc.Start(t, func(c *gateway.Options) { c.Domains = []string{"s3.test"} }), T: t}
	x.Reset()
	require.Equal(t, "200", x.Send(x.URL, inproc.Callers[0], "PUT", "/bkt?cors", corsRules))
	const app = "http://app.example"
	const want = "Allow-Origin=http://app.example; Allow-Credentials=true; Allow-Methods=PUT, GET, DELETE; Expose-Headers=ETag, x-amz-id-2; Max-Age=60"
	owner, anonymous := inproc.Callers[0], inproc.Callers[2]
	for _, c := range []struct {
		who            inproc.Caller
		method, target string
		status         int
		origin, want   string
	}{
		{owner, "GET", "/bkt/k", 200, app, want},
		{owner, "PUT", "/bkt/new", 200, app, want},
		{owner, "GET", "/bkt/k", 200, "", ""},
		{owner, "GET", "/bkt/k", 200, "http://other.example", ""},
		{owner, "HEAD", "/bkt/k", 200, "http://other.example", "Allow-Origin=*; Allow-Methods=HEAD"},
		{owner, "GET", "/bkt/none", 404, app, want},
		{owner, "GET", "/bkt/k?torrent", 501, app, want},
		{anonymous, "GET", "/bkt/k", 403, app, want},
		{inproc.Caller{Name: "", Key: owner.Key, Secret: "wrong"}, "PUT", "/bkt/k", 403, app, want},
		{anonymous, "GET", "/bkt/k?X-Amz-Signature=x", 400, app, want},
		{owner, "GET", "/none/k", 404, app, ""},
		{owner, "GET", "/", 200, app, ""},
		{owner, "GET", "/empty", 200, app, ""},
	} {
		header := []string{"Origin", c.origin}
		if c.origin == "" {
			header = nil
		}
		a, body := x.Do(x.URL, c.who, c.method, c.target, "", header...)
		require.Equal(t, c.status, a.StatusCode, "%+v %s", c, body)
		require.Equal(t, c.want, corsHeaders(a.Header), "%+v", c)
	}

	// The rules also apply to virtual-hosted requests, under the configured domain and under
	// localhost. The presigned URL has expired, so the GET fails with 403.
	for _, host := range []string{"bkt.s3.test", "bkt.localhost:9000"} {
		for _, method := range []string{"GET", "OPTIONS"} {
			req, err := http.NewRequestWithContext(t.Context(), method, x.URL+"/k?AWSAccessKeyId="+inproc.OtherKey+"&Expires=1&Signature=x", nil)
			require.NoError(t, err)
			req.Host = host
			req.Header.Set("Origin", app)
			req.Header.Set("Access-Control-Request-Method", "GET")
			a, err := inproc.Transport.RoundTrip(req)
			require.NoError(t, err)
			require.NoError(t, a.Body.Close())
			require.Equal(t, map[string]int{"GET": 403, "OPTIONS": 200}[method], a.StatusCode)
			require.Equal(t, want, corsHeaders(a.Header), "%s %s", method, host)
		}
	}
}

// TestCORSSetting checks that the server's cors setting applies to every request except those for a
// bucket with its own CORS rules.
func TestCORSSetting(t *testing.T) {
	x := &inproc.Sender{Store: inproc.Start(t, func(c *gateway.Options) { c.CORS = []string{"*"} }), T: t}
	x.Reset()
	require.Equal(t, "200", x.Send(x.URL, inproc.Callers[0], "PUT", "/bkt?cors", corsRules))
	for target, status := range map[string]int{"/": 200, "/empty": 200, "/none": 404} {
		a, _ := x.Do(x.URL, inproc.Callers[0], "GET", target, "", "Origin", "http://any.example")
		require.Equal(t, status, a.StatusCode)
		require.Equal(t, "*", a.Header.Get("Access-Control-Allow-Origin"), target)
		require.Contains(t, a.Header.Get("Access-Control-Expose-Headers"), "ETag, ")
		a, _ = x.Do(x.URL, inproc.Callers[2], "OPTIONS", target, "", "Origin", "http://any.example", "Access-Control-Request-Method", "PUT",
			"Access-Control-Request-Headers", "authorization,x-amz-date")
		require.Equal(t, 200, a.StatusCode, target)
		require.Equal(t, "authorization, x-amz-date", a.Header.Get("Access-Control-Allow-Headers"))
	}
	a, _ := x.Do(x.URL, inproc.Callers[0], "GET", "/bkt/k", "", "Origin", "http://any.example")
	require.Empty(t, corsHeaders(a.Header), "a bucket's own rules count alone")
}
