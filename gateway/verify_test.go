package gateway

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base64"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/gateway/s3"
	"minikv/sigv4"
)

// operationTarget returns the path with query, and the headers, that select the S3 operation op.
func operationTarget(op *s3.Operation) (target string, header []string) {
	switch op.Level {
	case s3.LevelService:
		target = "/"
	case s3.LevelBucket:
		target = "/bkt"
	default:
		target = "/bkt/key"
	}
	var q []string
	if op.Query != "" {
		value := op.Value
		if op.Query == "partNumber" {
			value = "1"
		}
		q = append(q, op.Query+"="+value)
	}
	if op.Query2 != "" {
		q = append(q, op.Query2+"=x")
	}
	if len(q) > 0 {
		target += "?" + strings.Join(q, "&")
	}
	switch op.Header {
	case "":
	case "x-amz-copy-source":
		header = []string{op.Header, "/bkt/key"}
	case "content-type":
		header = []string{op.Header, "multipart/form-data; boundary=x"}
	default:
		header = []string{op.Header, "x"}
	}
	return target, header
}

// forge adds invalid credentials of the given type to req, and returns the error codes that the
// server may respond with. It returns nil if the type does not apply to the request's method.
func forge(t *testing.T, req *http.Request, kind sigv4.AuthType) (codes []string) {
	t.Helper()
	addQuery := func(q string) {
		if req.URL.RawQuery != "" {
			q = "&" + q
		}
		req.URL.RawQuery += q
	}
	switch kind {
	case sigv4.AuthAnonymous:
		return []string{"AccessDenied"}
	case sigv4.AuthHeaderV4:
		sign(t, req, aliceKey, "not her secret", nil)
		return []string{"SignatureDoesNotMatch"}
	case sigv4.AuthPresignedV4:
		signed, err := sigv4.Signer{AccessKey: aliceKey, SecretKey: "not her secret", Region: "us-east-1"}.
			Presign(req.Method, req.URL.String(), req.Header, time.Minute, time.Now())
		require.NoError(t, err)
		u, err := req.URL.Parse(signed)
		require.NoError(t, err)
		req.URL = u
		return []string{"SignatureDoesNotMatch"}
	case sigv4.AuthHeaderV2:
		req.Header.Set("Authorization", "AWS "+aliceKey+":c2lnbmF0dXJl")
		req.Header.Set("Date", time.Now().UTC().Format(http.TimeFormat))
		return []string{"SignatureDoesNotMatch"}
	case sigv4.AuthPresignedV2:
		addQuery("AWSAccessKeyId=" + aliceKey + "&Signature=x&Expires=9999999999")
		return []string{"SignatureDoesNotMatch"}
	case sigv4.AuthConflict:
		sign(t, req, aliceKey, aliceSecret, nil) // a valid signature is refused if there is a second one
		addQuery("X-Amz-Signature=x")
		return []string{"InvalidArgument"}
	case sigv4.AuthUnknown:
		req.Header.Set("Authorization", "Bearer token")
		return []string{"InvalidArgument"}
	case sigv4.AuthPostForm:
		if req.Method != http.MethodPost {
			return nil
		}
		u := upload{fields: []string{"key", "key"}, secret: "x"}
		req.Body, req.ContentLength = io.NopCloser(bytes.NewReader(u.body())), int64(len(u.body()))
		req.Header.Set("Content-Type", "multipart/form-data; boundary=XX")
		return []string{"SignatureDoesNotMatch", "AccessDenied", "MethodNotAllowed"} // only PostObject reads credentials from a form
	}
	t.Fatalf("no forgery for the new type %v", kind)
	return nil
}

// Every S3 operation refuses invalid credentials of every authentication type, and changes nothing.
func TestEveryOperationVerifiesEveryType(t *testing.T) {
	f := newTestGateway(t)
	f.expect(200, "", "PUT", "/bkt", nil)
	f.expect(200, "", "PUT", "/bkt/key", []byte("precious"))
	before := f.store.index
	ops := s3.Operations()
	require.Greater(t, len(ops), 100)
	for i := range ops {
		op := &ops[i]
		target, header := operationTarget(op)
		routed, _ := s3.Route(op.Method, op.Level, queryOfTarget(t, target), f.request(op.Method, target, nil, header...).Header)
		require.Equal(t, op.Name, routed.Name, "the walk must reach the operation")
		for _, kind := range sigv4.AuthTypes() {
			req := f.request(op.Method, target, nil, header...)
			codes := forge(t, req, kind)
			if codes == nil || kind == sigv4.AuthAnonymous && op.Header == "content-type" {
				continue
			}
			a := f.send(req)
			require.GreaterOrEqual(t, a.StatusCode, 400, "%s %s", op.Name, kind)
			if a.Request.Method != http.MethodHead {
				require.Contains(t, codes, a.err(t).Code, "%s %s: %s", op.Name, kind, a.body)
			}
			require.Equal(t, before, f.store.index, "%s %s changed something", op.Name, kind)
		}
	}
	require.Equal(t, "precious", string(f.expect(200, "", "GET", "/bkt/key", nil).body))
}

// signV2 returns a path-style URL that is presigned for alice with Signature Version 2. signed is
// the part of the query that the signature covers.
func signV2(method, path, signed, query string) string {
	m := hmac.New(sha1.New, []byte(aliceSecret))
	m.Write([]byte(method + "\n\n\n9999999999\n" + path + signed))
	return path + "?" + query + "&Expires=9999999999&AWSAccessKeyId=" + aliceKey + "&Signature=" + url.QueryEscape(base64.StdEncoding.EncodeToString(m.Sum(nil)))
}

// Signature Version 2 covers only a fixed list of query parameters. Adding a parameter that is not
// on the list must not turn a presigned URL into another operation.
func TestPresignedV2(t *testing.T) {
	f := newTestGateway(t)
	f.expect(200, "", "PUT", "/bkt", nil)
	f.want(f.send(f.request("PUT", signV2("PUT", "/bkt/key", "", ""), []byte("by url"))), 200, "")
	get := signV2("GET", "/bkt/key", "?response-content-type=a/b", "response-content-type=a%2Fb")
	a := f.want(f.send(f.request("GET", get, nil)), 200, "")
	require.Equal(t, "by url", string(a.body))
	require.Equal(t, "a/b", a.Header.Get("Content-Type"))
	f.want(f.send(f.request("GET", get+"&versionId=null", nil)), 403, "SignatureDoesNotMatch")
	f.want(f.send(f.request("PUT", get, nil)), 403, "SignatureDoesNotMatch")
	f.want(f.send(f.request("GET", get, nil, "x-amz-checksum-mode", "ENABLED")), 403, "SignatureDoesNotMatch")
	f.want(f.send(f.request("GET", signV2("GET", "/bkt/", "", "list-type=2&prefix=k"), nil)), 200, "")

	before := f.store.index
	for _, op := range s3.Operations() {
		if op.Query == "" || op.Query == "list-type" || op.Level == s3.LevelService || sigv4.SignedByV2(op.Query) {
			continue
		}
		path := map[s3.Level]string{s3.LevelBucket: "/bkt/", s3.LevelObject: "/bkt/key"}[op.Level]
		a := f.send(f.request(op.Method, signV2(op.Method, path, "", op.Query+"&"+op.Query2), nil))
		require.Contains(t, []int{400, 501}, a.StatusCode, op.Name)
		require.Equal(t, before, f.store.index, op.Name)
	}
}

// Signature Version 2 does not cover the host. Under localhost, where the host may name a bucket,
// the signed path decides which bucket is meant.
func TestPresignedV2BelowLocalhost(t *testing.T) {
	f := newTestGateway(t, func(c *Options) { c.Domains = nil })
	for target, body := range map[string]string{"/photos/secret/k": "other", "/secret/k": "this"} {
		f.expect(200, "", "PUT", "/"+strings.Split(target, "/")[1], nil)
		f.expect(200, "", "PUT", target, []byte(body))
	}
	get := func(signed, sent string) *testResponse {
		req := f.request("GET", strings.Replace(signV2("GET", signed, "", ""), signed, sent, 1), nil)
		req.Host = "photos.localhost:9000"
		return f.send(req)
	}
	require.Equal(t, "this", string(f.want(get("/secret/k", "/secret/k"), 200, "").body))
	require.Equal(t, "other", string(f.want(get("/photos/secret/k", "/secret/k"), 200, "").body))
	f.want(get("/other/secret/k", "/secret/k"), 403, "SignatureDoesNotMatch")
}

func queryOfTarget(t *testing.T, target string) s3.Query {
	_, raw := sigv4.SplitTarget(target)
	q, err := s3.ParseQuery(raw)
	require.NoError(t, err)
	return q
}

// Every unsupported operation is recognized. It gets a 501 or the response for a configuration that
// was never set, and stores nothing.
func TestUnsupportedOperations(t *testing.T) {
	f := newTestGateway(t)
	f.expect(200, "", "PUT", "/bkt", nil)
	f.expect(200, "", "PUT", "/bkt/key", []byte("precious"))
	before := f.store.index
	ops := s3.Operations()
	for i := range ops {
		op := &ops[i]
		target, header := operationTarget(op)
		switch {
		case op.State == s3.Supported || op.Header == "content-type":
		case op.State == s3.NotImplemented:
			f.expect(501, "NotImplemented", op.Method, target, []byte("<x/>"), header...)
		default:
			a := f.do(op.Method, target, nil, header...)
			require.Contains(t, []int{200, 204, 400, 403, 404}, a.StatusCode, "%s: %s", op.Name, a.body)
			f.want(f.doBob(op.Method, target, nil, header...), 403, "AccessDenied")
			missing := strings.Replace(target, "/bkt", "/nosuchbucket", 1)
			f.expect(404, "NoSuchBucket", op.Method, missing, nil, header...)
		}
	}
	require.Equal(t, before, f.store.index)
}
