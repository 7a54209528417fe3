package gateway

import (
	"bytes"
	"crypto/hmac"
	"crypto/md5"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/sigv4"
)

// upload describes a form upload (PostObject). If conditions is nil, its policy gets one condition
// for each field.
type upload struct {
	fields          []string // alternating names and values
	conditions      []any
	extraConditions []any // appended to the policy's conditions
	expires         time.Duration
	unsigned        bool
	v2              bool
	secret          string // appended to alice's secret, to make it wrong
	filename        string // as sent between quotes; "-" sends no file name
	file            string
	tail            string // form data that follows the file
}

const day = 24 * time.Hour

// body encodes the form as multipart/form-data, as browsers do.
func (u upload) body() []byte {
	fields, signature := u.fields, ""
	if !u.unsigned {
		now := time.Now().UTC()
		if !u.v2 {
			fields = append(fields[:len(fields):len(fields)], "x-amz-algorithm", "AWS4-HMAC-SHA256",
				"x-amz-date", now.Format("20060102T150405Z"), "x-amz-credential", aliceKey+now.Format("/20060102")+"/us-east-1/s3/aws4_request")
		}
		fields, signature = u.sign(fields, now)
	}
	var b bytes.Buffer
	for i := 0; i < len(fields); i += 2 {
		fmt.Fprintf(&b, "--XX\r\nContent-Disposition: form-data; name=%q\r\n\r\n%s\r\n", fields[i], fields[i+1])
	}
	if signature != "" {
		name := map[bool]string{true: "signature", false: "x-amz-signature"}[u.v2]
		fmt.Fprintf(&b, "--XX\r\nContent-Disposition: form-data; name=%q\r\n\r\n%s\r\n", name, signature)
	}
	b.WriteString("--XX\r\nContent-Disposition: form-data; name=\"file\"")
	if u.filename != "-" {
		b.WriteString(`; filename="` + u.filename + "\"\r\nContent-Type: text/plain")
	}
	b.WriteString("\r\n\r\n" + u.file + "\r\n--XX" + u.tail + "--\r\n")
	return b.Bytes()
}

func (u upload) sign(fields []string, now time.Time) (signed []string, signature string) {
	conditions := u.conditions
	if conditions == nil {
		conditions = []any{map[string]string{"bucket": "bkt"}}
		for i := 0; i < len(fields); i += 2 {
			if i > 1 && strings.EqualFold(fields[i], fields[i-2]) {
				continue // a repeated field is joined with the previous one
			}
			value, _, _ := strings.Cut(fields[i+1], "${")
			conditions = append(conditions, []string{"starts-with", "$" + fields[i], value})
		}
	}
	if u.expires == 0 {
		u.expires = time.Minute
	}
	secret := aliceSecret + u.secret
	text, _ := json.Marshal(map[string]any{"expiration": now.Add(u.expires).Format("2006-01-02T15:04:05.000Z"),
		"conditions": append(conditions, u.extraConditions...)})
	policy := base64.StdEncoding.EncodeToString(text)
	fields = append(fields, "policy", policy)
	if u.v2 {
		m := hmac.New(sha1.New, []byte(secret))
		m.Write([]byte(policy))
		return append(fields, "AWSAccessKeyId", aliceKey), base64.StdEncoding.EncodeToString(m.Sum(nil))
	}
	key := sigv4.DeriveKey(secret, sigv4.Scope{Date: now.Format("20060102"), Region: "us-east-1", Service: "s3"})
	m := hmac.New(sha256.New, key[:])
	m.Write([]byte(policy))
	return fields, hex.EncodeToString(m.Sum(nil))
}

func (f *testGateway) post(target string, u upload, header ...string) *testResponse {
	f.t.Helper()
	return f.send(f.request("POST", target, u.body(), append(header, "Content-Type", "multipart/form-data; boundary=XX")...))
}

func TestPostObject(t *testing.T) {
	f := newTestGateway(t)
	f.expect(200, "", "PUT", "/bkt", nil)
	etag := fmt.Sprintf("\"%x\"", md5.Sum([]byte("hello")))
	for _, v2 := range []bool{false, true} {
		a := f.want(f.post("/bkt", upload{v2: v2, file: "hello", filename: "a.txt", fields: []string{"Key", "up/${filename}", "content-type", "text/x-a",
			"x-amz-meta-Color", "blue", "x-amz-meta-color", "red", "Cache-Control", "no-cache", "acl", "private", "x-ignore-me", "1", "x-amz-storage-class", "STANDARD_IA",
			map[bool]string{true: "x-amz-tagging", false: "tagging"}[v2], map[bool]string{true: "a=b", false: "<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"}[v2],
			"Content-MD5", "XUFAKrxLKna5cZ2REBfFkg==", "x-amz-checksum-sha1", "qvTGHdzF6KLavt4PO0gs2a6pQ00="}}), 204, "")
		require.Equal(t, etag, a.Header.Get("ETag"))
		require.Equal(t, "http://"+f.addr+"/bkt/up/a.txt", a.Header.Get("Location"))
		a = f.expect(200, "", "GET", "/bkt/up/a.txt", nil)
		require.Equal(t, "hello", string(a.body))
		for name, value := range map[string]string{"Content-Type": "text/x-a", "X-Amz-Meta-Color": "blue,red", "Cache-Control": "no-cache",
			"X-Amz-Tagging-Count": "1", "X-Amz-Storage-Class": "STANDARD_IA"} {
			require.Equal(t, value, a.Header.Get(name))
		}
		f.expect(204, "", "DELETE", "/bkt/up/a.txt", nil)
	}

	a := f.want(f.post("/bkt/", upload{file: "hello", fields: []string{"key", "a b/<ü>", "success_action_status", "201"}}), 201, "")
	location := "http://" + f.addr + "/bkt/a%20b/%3C%C3%BC%3E"
	require.Equal(t, `<?xml version="1.0" encoding="UTF-8"?>`+"\n<PostResponse><Location>"+location+"</Location><Bucket>bkt</Bucket>"+
		"<Key>a b/&lt;ü&gt;</Key><ETag>&quot;5d41402abc4b2a76b9719d911017c592&quot;</ETag></PostResponse>", string(a.body))
	require.Equal(t, location, a.Header.Get("Location"))
	a = f.want(f.post("/bkt/", upload{fields: []string{"key", "a\x01", "success_action_status", "201"}}, "X-Forwarded-Proto", "https"), 201, "")
	require.Equal(t, "https://"+f.addr+"/bkt/a%01", a.Header.Get("Location"), "behind a proxy that ends TLS")
	require.NoError(t, xml.Unmarshal(a.body, new(struct{})), "%s", a.body)

	for to, want := range map[string]string{
		"http://a.test/done":           "http://a.test/done?bucket=bkt&key=a%2Fb%20c&etag=%225d41402abc4b2a76b9719d911017c592%22",
		"https://a.test/?x=1#end":      "https://a.test/?x=1&bucket=bkt&key=a%2Fb%20c&etag=%225d41402abc4b2a76b9719d911017c592%22#end",
		"http://a.test/?x=%20a b\"ü":   "http://a.test/?x=%20a%20b%22%C3%BC&bucket=bkt&key=a%2Fb%20c&etag=%225d41402abc4b2a76b9719d911017c592%22",
		"/relative":                    "",
		"javascript:alert(1)":          "",
		"http://a.test/\r\nX-Evil: me": "",
	} {
		a := f.post("/bkt", upload{file: "hello", fields: []string{"key", "a/b c", "success_action_redirect", to, "success_action_status", "200"}})
		require.Empty(t, a.Header.Get("X-Evil"))
		if want == "" {
			f.want(a, 200, "")
			continue
		}
		f.want(a, 303, "")
		require.Equal(t, want, a.Header.Get("Location"))
	}
}

// TestPostObjectFileNames covers the kinds of file names that browsers and curl send.
func TestPostObjectFileNames(t *testing.T) {
	f := newTestGateway(t)
	f.expect(200, "", "PUT", "/bkt", nil)
	for _, c := range []struct{ sent, key, file string }{
		{"a.txt", "a.txt", "x"},
		{`C:\Program Files\dir\file.txt`, "file.txt", "x"},
		{"folder/file.txt", "file.txt", "x"},
		{"\u00fc \u65e5\u672c.txt", "\u00fc \u65e5\u672c.txt", "x"},
		{"\xfc.txt", "\u00fc.txt", "x"},
		{`say \"hi\".txt`, `say "hi".txt`, "x"}, // curl before 7.81
		{"say %22hi%22.txt", "say %22hi%22.txt", "x"},
		{"empty", "empty", ""},
		{"", "${filename}", ""}, // no file was chosen
		{"-", "${filename}", "a\r\n--XY\r\n--X\n"},
		{"${filename}", "${filename}", "x"},
	} {
		a := f.want(f.post("/bkt", upload{file: c.file, filename: c.sent, fields: []string{"key", "n/${filename}", "success_action_status", "201"}}), 201, "")
		require.Contains(t, string(a.body), "<Bucket>bkt</Bucket>", c.sent)
		got := f.expect(200, "", "GET", "/bkt/n/"+sigv4.EncodePath(c.key), nil)
		require.Equal(t, c.file, string(got.body), c.sent)
	}
}

// TestPostObjectRefusals lists the checks of a form upload in the order in which they run. Where
// possible, each upload also has the errors of later rows, to prove that order. None of the uploads
// stores anything.
func TestPostObjectRefusals(t *testing.T) {
	f := newTestGateway(t)
	f.expect(200, "", "PUT", "/bkt", nil)
	f.want(f.doBob("PUT", "/bobs", nil), 200, "")
	before := f.store.index
	key := []string{"key", "k"}
	long := strings.Repeat("x", 20<<10)
	bob := []any{map[string]string{"bucket": "bobs"}, []string{"starts-with", "$key", ""}, []string{"starts-with", "$x-amz-date", ""},
		[]string{"starts-with", "$x-amz-algorithm", ""}, []string{"starts-with", "$x-amz-credential", ""}}
	for _, c := range []struct {
		name   string
		target string
		u      upload
		status int
		code   string
		words  string
	}{
		{"too much before the file", "/bkt", upload{fields: []string{"x-amz-meta-a", long}, secret: "x"}, 400, "MaxPostPreDataLengthExceededError", "20480"},
		{"names that grow", "/bkt", upload{filename: long[:200], fields: []string{"a", strings.Repeat("${filename}", 200)}}, 400, "MaxPostPreDataLengthExceededError", ""},
		{"no key", "/bkt", upload{fields: []string{"a", "b"}, secret: "x"}, 400, "InvalidArgument", "must contain a field named"},
		{"signature", "/bkt", upload{fields: key, secret: "x", expires: -day}, 403, "SignatureDoesNotMatch", ""},
		{"signature of version 2", "/bkt", upload{fields: key, secret: "x", v2: true}, 403, "SignatureDoesNotMatch", ""},
		{"anonymous, no bucket", "/nosuchbucket", upload{fields: key, unsigned: true}, 404, "NoSuchBucket", ""},
		{"anonymous", "/bkt", upload{fields: key, unsigned: true}, 403, "AccessDenied", "Access Denied"},
		{"long key", "/bkt", upload{fields: []string{"key", long[:1025]}, expires: -day}, 400, "KeyTooLongError", ""},
		{"expired", "/bkt", upload{fields: key, conditions: bob, expires: -day}, 403, "AccessDenied", "Invalid according to Policy: Policy expired."},
		{"other bucket", "/bkt", upload{fields: key, conditions: bob}, 403, "AccessDenied", `Policy Condition failed: ["eq", "$bucket", "bobs"]`},
		{"other key", "/bkt", upload{fields: []string{"key", "k", "a", "b"}, conditions: []any{[]string{"starts-with", "$Key", "up/"}}}, 403, "AccessDenied",
			`Policy Condition failed: ["starts-with", "$Key", "up/"]`},
		{"field without a condition", "/bobs", upload{fields: []string{"key", "k", "acl", "none", "name", "b"}, conditions: bob}, 403, "AccessDenied", "Extra input fields: acl, name"},
		{"acl", "/bkt", upload{fields: []string{"key", "k", "acl", "aws-exec-read"}}, 501, "NotImplemented", "x-amz-acl"},
		{"condition", "/bkt", upload{fields: []string{"key", "k", "If-None-Match", "*"}}, 501, "NotImplemented", "If-None-Match"},
		{"trailer", "/bkt", upload{fields: []string{"key", "k", "x-amz-trailer", "x-amz-checksum-crc32"}}, 400, "InvalidRequest", ""},
		{"no header", "/bkt", upload{fields: []string{"key", "k", "x-amz-meta-a b", "c"}}, 400, "InvalidArgument", ""},
		{"tags", "/bkt", upload{fields: []string{"key", "k", "tagging", "a=b"}}, 400, "MalformedXML", ""},
		{"tags twice", "/bkt", upload{fields: []string{"key", "k", "tagging", "a=b", "x-amz-tagging", "a=b"}}, 400, "InvalidArgument", ""},
		{"other's bucket", "/bobs", upload{fields: key, conditions: bob, extraConditions: []any{[]any{"content-length-range", 1, 2}}}, 403, "AccessDenied", "Access Denied"},
		{"no bucket", "/nosuchbucket", upload{fields: key, conditions: append([]any{map[string]string{"bucket": "nosuchbucket"}}, bob[1:]...)}, 404, "NoSuchBucket", ""},
		{"too small", "/bkt", upload{fields: key, file: "1234", extraConditions: []any{[]any{"content-length-range", 5, 9}}}, 400, "EntityTooSmall", ""},
		{"too large", "/bkt", upload{fields: key, file: "1234", extraConditions: []any{[]any{"content-length-range", "1", "3"}}}, 400, "EntityTooLarge", ""},
		{"digest", "/bkt", upload{fields: []string{"key", "k", "Content-MD5", "XUFAKrxLKna5cZ2REBfFkg=="}, file: "other"}, 400, "BadDigest", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			a := f.post(c.target, c.u)
			require.Equal(t, c.status, a.StatusCode, "%s", a.body)
			require.Equal(t, c.code, a.err(t).Code)
			require.Contains(t, string(a.body), strings.ReplaceAll(c.words, `"`, "&quot;"))
			require.Equal(t, before, f.store.index)
		})
	}
	u := upload{fields: key, file: "hello"}
	for name, c := range map[string]struct {
		body string
		code string
	}{
		"cut off":   {strings.TrimSuffix(string(u.body()), "\r\n--XX--\r\n"), "MalformedPOSTRequest"},
		"no file":   {strings.Replace(string(u.body()), `name="file"`, `name="files[]"`, 1), "InvalidArgument"},
		"two files": {strings.Replace(string(u.body()), "hello\r\n--XX", "hello\r\n--XX\r\nContent-Disposition: form-data; name=\"file\"\r\n\r\nhi\r\n--XX", 1), "InvalidArgument"},
		"encoded":   {strings.Replace(string(u.body()), "; name=\"file\"", "; name=\"file\"\r\nContent-Transfer-Encoding: base64", 1), "NotImplemented"},
		"no form":   {"key=k&file=hello", "MalformedPOSTRequest"},
		"no names":  {"--XX\r\n\r\nhello\r\n--XX--\r\n", "MalformedPOSTRequest"},
	} {
		a := f.send(f.request("POST", "/bkt", []byte(c.body), "Content-Type", "multipart/form-data; boundary=XX"))
		require.Equal(t, c.code, a.err(t).Code, name)
	}
	f.expect(400, "InvalidRequest", "POST", "/bkt", u.body(), "Content-Type", "multipart/form-data; boundary=XX")
	f.want(f.send(f.request("POST", "/bkt", u.body(), "Content-Type", "multipart/form-data")), 400, "MalformedPOSTRequest")
	f.want(f.post("/bkt", u, "If-None-Match", "*"), 501, "NotImplemented")
	f.want(f.post("/bkt", u, "X-Amz-Expected-Bucket-Owner", "222222222222"), 403, "AccessDenied")
	f.want(f.post("/bkt/k", u), 405, "MethodNotAllowed")
	f.want(f.post("/", u), 405, "MethodNotAllowed")
	f.want(f.post("/bkt?delete", u), 403, "AccessDenied")
	require.Equal(t, before, f.store.index)
}

// A form upload works in both addressing styles. Fields after the file are ignored, and the
// connection stays usable.
func TestPostObjectVirtualHost(t *testing.T) {
	f := newTestGateway(t)
	f.expect(200, "", "PUT", "/bkt", nil)
	u := upload{file: "hello", fields: []string{"key", "k"}, tail: "\r\nContent-Disposition: form-data; name=\"submit\"\r\n\r\nUpload\r\n--XX"}
	for _, host := range []string{"bkt.s3.test", "bkt.localhost:9000", "localhost:9000"} {
		req := f.request("POST", map[bool]string{true: "/", false: "/bkt"}[strings.HasPrefix(host, "bkt")], u.body(), "Content-Type", `multipart/form-data; boundary="XX"`)
		req.Host = host
		require.Equal(t, http.StatusNoContent, f.send(req).StatusCode, host)
		require.Equal(t, "hello", string(f.expect(200, "", "GET", "/bkt/k", nil).body))
		f.expect(204, "", "DELETE", "/bkt/k", nil)
	}
}
