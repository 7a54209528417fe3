//go:build e2e && long

package limits

import (
	"cmp"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"io"
	"maps"
	"mime/multipart"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/gateway"
	"minikv/gateway/api/rest"
	"minikv/gateway/identity"
	"minikv/gateway/s3"
	"minikv/internal/ops"
	"minikv/internal/throttle"
	"minikv/sigv4"
)

const (
	containerMiB = 128
	// floodBytes limits the bodies of one flood together. They would not fit into the container twice.
	floodBytes = 96 << 20
	// floodCallers is just below the connection limit of the REST port.
	floodCallers = 128
)

// A flood is one request that many callers send at once.
type flood struct {
	name, method, url, body string
	service                 string // that of the signature; s3 if empty
	header                  http.Header
	anonymous               bool
	want                    int  // if not 0, a status that some caller must get
	slow                    bool // the callers pause in each body
}

// slowBody pauses for a second at each third of its first 3 MiB or its length.
type slowBody struct {
	io.ReadCloser
	ctx        context.Context
	step, left int
	pauses     int
}

func (q *flood) paced(ctx context.Context, body io.ReadCloser, length int64) io.ReadCloser {
	if !q.slow || length <= 0 {
		return body
	}
	step := int(min(length, 3<<20)/3 + 1)
	return &slowBody{ReadCloser: body, ctx: ctx, step: step, left: step}
}

func (b *slowBody) Read(p []byte) (int, error) {
	if b.pauses == 3 {
		return b.ReadCloser.Read(p)
	}
	if b.left == 0 {
		if err := throttle.Sleep(b.ctx, time.Second); err != nil {
			return 0, err
		}
		b.left = b.step
		b.pauses++
	}
	n, err := b.ReadCloser.Read(p[:min(len(p), b.left)])
	b.left -= n
	return n, err
}

// flooder sends requests as root, so that no refusal keeps a body from being decoded.
type flooder struct {
	*harness.Node
	client *http.Client
}

func startFlooder(t *testing.T) flooder {
	jar, err := cookiejar.New(nil)
	require.NoError(t, err)
	f := flooder{
		Node:   harness.Start(t, harness.Options{Args: []string{"--iceberg", "--memory.limit", fmt.Sprint(containerMiB*9/10, "MiB")}}),
		client: &http.Client{Jar: jar, Transport: &http.Transport{DisableKeepAlives: true}},
	}
	f.must(t, "PUT", f.S3+"/data", "")
	f.must(t, "PUT", f.S3+"/data/key", "value")
	f.must(t, "POST", f.REST+"/console/session", fmt.Sprintf(`{"access_key":%q,"secret_key":%q}`, harness.RootUser, harness.RootPassword))
	return f
}

// sender signs a request, and returns a function that sends it.
func (f flooder) sender(t *testing.T, q flood) func() (*http.Response, error) {
	signed, err := http.NewRequestWithContext(t.Context(), q.method, q.url, strings.NewReader(q.body))
	require.NoError(t, err)
	sum := md5.Sum([]byte(q.body))
	signed.Header.Set("Content-MD5", base64.StdEncoding.EncodeToString(sum[:]))
	signed.Header.Set("X-Minikv-Proof", strings.Repeat("p", 52))
	if q.service != "" {
		signed.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	maps.Copy(signed.Header, q.header)
	signer := sigv4.Signer{AccessKey: harness.RootUser, SecretKey: harness.RootPassword, Region: "us-east-1", Service: cmp.Or(q.service, "s3")}
	if strings.Contains(q.url, "/minio/admin/") {
		signer.Region = ""
	}
	_, err = signer.Sign(signed, fmt.Sprintf("%x", sha256.Sum256([]byte(q.body))), time.Now())
	require.NoError(t, err)
	if q.anonymous {
		signed.Header = q.header
	}
	return func() (*http.Response, error) {
		r := signed.Clone(t.Context())
		r.Body, _ = signed.GetBody() // cannot fail for a string
		r.Body = q.paced(t.Context(), r.Body, r.ContentLength)
		return f.client.Do(r)
	}
}

func (f flooder) must(t *testing.T, method, url, body string) []byte {
	resp, err := f.sender(t, flood{method: method, url: url, body: body})()
	require.NoError(t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.Less(t, resp.StatusCode, 300, "%s: %s", url, text)
	return text
}

// staysWithinLimit samples the server's private memory while work runs.
func (f flooder) staysWithinLimit(t *testing.T, work func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		work()
	}()
	peakKiB := 0
	for running := true; running; {
		select {
		case <-done:
			running = false
		case <-time.After(2 * time.Millisecond):
		}
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", f.Pid()))
		require.NoError(t, err)
		_, value, _ := strings.Cut(string(status), "RssAnon:")
		var kib int
		_, err = fmt.Sscan(value, &kib)
		require.NoError(t, err)
		peakKiB = max(peakKiB, kib)
	}
	t.Logf("peak: %d MiB", peakKiB>>10)
	if !assert.Less(t, peakKiB>>10, containerMiB) {
		f.Restart() // so that the next flood is not blamed
	}
}

// run sends a flood, and returns the number of responses by status. A server that refuses a body
// may close the connection while it is being sent, which counts as status 0.
func (f flooder) run(t *testing.T, q flood) map[int]int {
	send := f.sender(t, q)
	statuses := make([]int, min(floodCallers, floodBytes/max(len(q.body), 1)))
	f.staysWithinLimit(t, func() {
		var callers sync.WaitGroup
		for i := range statuses {
			callers.Go(func() {
				if resp, err := send(); err == nil {
					statuses[i] = resp.StatusCode
					_, _ = io.Copy(io.Discard, q.paced(t.Context(), resp.Body, resp.ContentLength))
					resp.Body.Close()
				}
			})
		}
		callers.Wait()
	})
	counts := map[int]int{}
	for _, status := range statuses {
		counts[status]++
	}
	t.Log("statuses:", counts)
	assert.Zero(t, counts[http.StatusInternalServerError])
	assert.Zero(t, counts[http.StatusUnauthorized])
	if q.want != 0 {
		assert.NotZero(t, counts[q.want], "responses with status %d", q.want)
	}
	return counts
}

// filled repeats item between head and tail, up to size bytes.
func filled(size int, head, item, tail string) string {
	return head + strings.Repeat(item, (size-len(head)-len(tail))/len(item)) + tail
}

// jsonFloods returns floods with the most text, the most elements and the longest name. Each has
// an unknown field, so that no operation takes effect.
func jsonFloods(name, url string, size int) []flood {
	longKey := `"` + strings.Repeat("k", 1000) + `",`
	return []flood{
		{name: name + " text", method: "POST", url: url, body: filled(size, `{"keys":[`, longKey, `"k"],"unknown":1}`)},
		{name: name + " elements", method: "POST", url: url, body: filled(size, `{"keys":[`, `"k",`, `"k"],"unknown":1}`)},
		{name: name + " field", method: "POST", url: url, body: filled(size, `{"`, "<", `":1}`)},
	}
}

func (f flooder) restFloods(t *testing.T, each func(...flood)) {
	sizes := map[string]int{"find": 4 << 20, "zip": 4 << 20, "batch": 9 << 20}
	for _, route := range rest.Routes() {
		prefix, _, _ := strings.Cut(route.Path, "{")
		switch {
		case route.Operation == "admin":
			for i, op := range ops.All() {
				floods := jsonFloods("admin "+op.Name, f.REST+prefix+op.Name, ops.RequestMax)
				if i > 0 {
					floods = floods[:1] // the route refuses the others before they reach an operation
				}
				each(floods...)
			}
		case strings.HasSuffix(route.Path, "{verb}"):
			for _, name := range identity.Names(route.Operation) {
				each(jsonFloods(route.Operation+" "+name, f.REST+prefix+name, 64<<10)...)
			}
		case slices.Equal(route.Methods, []string{"POST"}):
			require.Contains(t, sizes, route.Operation, "add the route's largest body")
			each(jsonFloods("rest "+route.Operation, f.REST+route.Path, sizes[route.Operation])...)
		}
	}
}

func (f flooder) s3Floods(t *testing.T, each func(...flood)) {
	_, upload, _ := strings.Cut(string(f.must(t, "POST", f.S3+"/data/key?uploads=", "")), "<UploadId>")
	upload, _, _ = strings.Cut(upload, "<")
	f.must(t, "PUT", f.S3+"/data/large", strings.Repeat("v", 3<<20))
	values := map[string]string{"uploadId": upload, "partNumber": "1"}
	bodies := map[string]string{
		"DeleteObjects": filled(s3.DeleteBodyMax, "<Delete>", "<Object><Key>"+strings.Repeat("k", 8400)+"</Key></Object>", "</Delete>"),
		"CompleteMultipartUpload": filled(s3.CompleteBodyMax,
			"<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>", "e", "</ETag></Part></CompleteMultipartUpload>"),
		"PutBucketCors":    filled(s3.SmallBodyMax, "<CORSConfiguration><CORSRule>", "<AllowedHeader/>", "</CORSRule></CORSConfiguration>"),
		"PutBucketTagging": filled(s3.SmallBodyMax, "<Tagging><TagSet>", "<Tag><Key>k</Key><Value/></Tag>", "</TagSet></Tagging>"),
		"PutBucketPolicy":  filled(s3.SmallBodyMax, `{"Statement":[`, "{},", "{}]}"),
	}
	for _, op := range s3.Operations() {
		hasBody := op.Method == "PUT" || op.Method == "POST"
		if !hasBody || op.State == s3.NotImplemented {
			continue
		}
		target := f.S3 + "/data"
		if op.Level == s3.LevelObject {
			target += "/key"
		}
		query := url.Values{op.Query: {values[op.Query]}, op.Query2: {values[op.Query2]}}
		query.Del("")
		switch op.Header {
		case "x-amz-copy-source":
			source := http.Header{"X-Amz-Copy-Source": {"/data/large"}}
			if op.Name == "CopyObject" { // with another encryption, it cannot share the source's data
				source.Set("X-Amz-Server-Side-Encryption", "AES256")
			}
			each(flood{name: "s3 " + op.Name, method: op.Method, url: target + "?" + query.Encode(), header: source, want: http.StatusOK})
			continue
		case "content-type":
			each(f.formFlood(t))
			continue
		}
		body := cmp.Or(bodies[op.Name], filled(s3.SmallBodyMax, "<!--", "c", "-->"))
		each(flood{name: "s3 " + op.Name, method: op.Method, url: target + "?" + query.Encode(), body: body})
	}
	for _, service := range []string{identity.IAM, identity.STS} {
		body := filled(64<<10, "Action=Unknown", "&member", "")
		each(flood{name: "query " + service, method: "POST", url: f.S3 + "/", body: body, service: service})
	}
	f.must(t, "POST", f.REST+"/admin/v1/iam/CreateUser", `{"UserName":"simulated"}`)
	_, arn, _ := strings.Cut(string(f.must(t, "POST", f.REST+"/admin/v1/iam/GetUser", `{"UserName":"simulated"}`)), "arn:")
	arn, _, _ = strings.Cut(arn, `"`)
	largest := url.Values{"Action": {"SimulatePrincipalPolicy"}, "PolicySourceArn": {"arn:" + arn}}
	for i := range 1000 {
		largest.Set(fmt.Sprint("ActionNames.member.", i+1), "s3:GetObject")
	}
	each(flood{name: "query simulation", method: "POST", url: f.S3 + "/", body: largest.Encode(), service: identity.IAM, want: http.StatusOK})
}

// formFlood returns a form upload with nearly the most bytes of fields, to a public bucket.
func (f flooder) formFlood(t *testing.T) flood {
	f.must(t, "PUT", f.S3+"/forms", "")
	f.must(t, "DELETE", f.S3+"/forms?publicAccessBlock=", "")
	f.must(t, "PUT", f.S3+"/forms?policy=",
		`{"Statement":{"Effect":"Allow","Principal":"*","Action":"s3:PutObject","Resource":"arn:aws:s3:::forms/*"}}`)
	var body strings.Builder
	form := multipart.NewWriter(&body)
	require.NoError(t, form.WriteField("key", "key"))
	for body.Len() < 19<<10 {
		require.NoError(t, form.WriteField(fmt.Sprint("x-ignore-", body.Len()), ""))
	}
	require.NoError(t, form.WriteField("file", strings.Repeat("v", 1<<20)))
	require.NoError(t, form.Close())
	return flood{
		name: "s3 PostObject", method: "POST", url: f.S3 + "/forms", body: body.String(),
		header: http.Header{"Content-Type": {form.FormDataContentType()}}, anonymous: true, want: http.StatusNoContent,
	}
}

// standbyFloods sends requests of the standby protocol. All its operations share one message, which
// is decoded before the operation is known.
func (f flooder) standbyFloods(each func(...flood)) {
	const (
		requestMax = 1 << 20
		describe   = "\x08\x01"                     // field 1, the operation
		emptyPart  = "\x62\x00"                     // field 12
		part       = "\x62\x0e\x12\x0c0123456789ab" // the same with an ETag
	)
	send := func(name, body string, want int) {
		header := http.Header{"Minikv-Standby-Request": {fmt.Sprintf("%d:%x", len(body), sha256.Sum256([]byte(body)))}}
		each(flood{name: "standby " + name, method: "POST", url: f.S3 + "/data?minikv-standby=", body: body, header: header, want: want})
	}
	send("short", filled(16<<10, describe, emptyPart, ""), http.StatusOK)
	send("largest", filled(requestMax, describe, part, ""), http.StatusOK)
	send("elements", filled(requestMax, describe, emptyPart, ""), http.StatusBadRequest)
}

func (f flooder) extensionFloods(t *testing.T, each func(...flood)) {
	const selectionBytes = 900 << 10
	for _, name := range gateway.Extensions() {
		if path, ok := strings.CutPrefix(name, "console POST "); ok {
			each(jsonFloods(name, f.REST+"/console"+path, selectionBytes)...)
		}
		if call, ok := strings.CutPrefix(name, "minio-admin "); ok {
			size := 64 << 10
			if slices.Contains([]string{"minikv-kms-key", "minikv-import-record", "minikv-storage-rules", "minikv-leading-slashes"}, call) {
				size = 256 << 10
			}
			if strings.HasPrefix(call, "import-") || call == "minikv-sync-iam" {
				size = 32 << 20
			}
			each(flood{name: name, method: "PUT", url: f.S3 + "/minio/admin/v3/" + call, body: filled(size, "[", "0,", "0]")})
		}
	}
	var ticket struct{ URL string }
	selection := filled(selectionBytes, `{"bucket":"data","zip":{"keys":[`, `"`+strings.Repeat("k", 40)+`",`, `"k"]}}`)
	require.NoError(t, json.Unmarshal(f.must(t, "POST", f.REST+"/console/ticket", selection), &ticket))
	each(flood{name: "console download", method: "GET", url: f.REST + "/console/" + ticket.URL})
}

// TestLargestBodiesKeepTheMemoryLimit floods each operation of the APIs' tables that takes a body.
func TestLargestBodiesKeepTheMemoryLimit(t *testing.T) {
	f := startFlooder(t)
	each := func(floods ...flood) {
		for _, q := range floods {
			t.Run(strings.ReplaceAll(q.name, "/", "-"), func(t *testing.T) { f.run(t, q) })
		}
	}
	f.extensionFloods(t, each)
	f.standbyFloods(each)
	f.s3Floods(t, each)
	f.restFloods(t, each)
	f.must(t, "POST", f.REST+"/admin/v1/objects/find", `{"bucket":"data"}`) // no reservation has leaked
}

// TestSlowClientsKeepTheMemoryLimit floods each way to upload or download objects with callers that
// pause. All of them must be served.
func TestSlowClientsKeepTheMemoryLimit(t *testing.T) {
	f := startFlooder(t)
	data := strings.Repeat("0123456789", 300_000)
	var created struct{ UploadId string }
	require.NoError(t, xml.Unmarshal(f.must(t, "POST", f.S3+"/data/parts?uploads=", ""), &created))
	f.must(t, "POST", f.REST+"/batch", batchOf(2, 1, 900_000))
	for _, q := range []flood{
		{name: "PutObject", method: "PUT", url: f.S3 + "/data/large", body: data},
		{name: "UploadPart", method: "PUT", url: f.S3 + "/data/parts?partNumber=1&uploadId=" + created.UploadId, body: data},
		f.formFlood(t),
		{name: "GetObject", method: "GET", url: f.S3 + "/data/large"},
		{name: "REST put", method: "PUT", url: f.REST + "/large", body: data},
		{name: "REST get", method: "GET", url: f.REST + "/large"},
		{name: "batch of puts", method: "POST", url: f.REST + "/batch", body: batchOf(3, 2, 900_000)},
		{name: "batch of gets", method: "POST", url: f.REST + "/batch", body: `[{"op":"get","key":"long/k0"},{"op":"get","key":"long/k1"}]`},
	} {
		t.Run(q.name, func(t *testing.T) {
			q.slow = true
			for status := range f.run(t, q) {
				assert.Equal(t, 2, status/100, "some callers got %d", status)
			}
		})
	}
}

func TestLongestResponsesKeepTheMemoryLimit(t *testing.T) {
	f := startFlooder(t)
	var creators sync.WaitGroup
	for i := range 33 {
		creators.Go(func() {
			for j := range 300 {
				f.must(t, "PUT", fmt.Sprintf("%s/bucket-%d-%d", f.S3, i, j), "")
			}
		})
	}
	creators.Wait()
	f.must(t, "POST", f.REST+"/batch", batchOf(1000, 900, 1))
	admin := f.REST + "/admin/v1/"
	f.must(t, "POST", admin+"iam/CreateUser", `{"UserName":"keys"}`)
	policy := filled(20_000, `{"Statement":{"Effect":"Allow","Action":"s3:*","Resource":"*"}`, " ", "}")
	newKey := func(description int) string {
		return fmt.Sprintf(`{"UserName":"keys","PolicyDocument":%q,"Description":%q}`, policy, strings.Repeat("d", description))
	}
	require.Zero(t, f.run(t, flood{method: "POST", url: admin + "iam/CreateAccessKey", body: newKey(8<<10 + 1)})[http.StatusOK])
	for range 100 {
		f.must(t, "POST", admin+"iam/CreateAccessKey", newKey(8<<10))
	}
	for i := range 300 {
		f.must(t, "POST", admin+"kms/CreateKey", fmt.Sprintf(`{"Name":"key-%d","Description":%q}`, i, strings.Repeat("d", 8<<10)))
	}
	for _, q := range []flood{
		{name: "kms keys", method: "POST", url: admin + "kms/ListKeys"},
		{name: "buckets", method: "GET", url: f.S3 + "/"},
		{name: "keys as JSON", method: "POST", url: admin + "iam/ListAccessKeys", body: `{"UserName":"keys"}`},
		{name: "keys as XML", method: "POST", url: f.S3 + "/", body: "Action=ListAccessKeys&UserName=keys", service: identity.IAM},
		{name: "find", method: "POST", url: admin + "objects/find", body: `{"bucket":"minikv"}`},
		{name: "zip", method: "POST", url: admin + "objects/zip", body: `{"bucket":"minikv","prefixes":[""]}`},
		{name: "undo status", method: "POST", url: admin + "undo/status"},
		{name: "status", method: "POST", url: admin + "status"},
		{name: "usage", method: "GET", url: f.S3 + "/minio/admin/v3/datausageinfo"},
	} {
		t.Run(q.name, func(t *testing.T) { require.NotZero(t, f.run(t, q)[http.StatusOK]) })
	}
}

func TestStalledWatchersKeepTheMemoryLimit(t *testing.T) {
	f := startFlooder(t)
	_, start, _ := strings.Cut(string(f.must(t, "GET", f.REST+"/watch?follow=false", "")), "id: ")
	start, _, _ = strings.Cut(start, "\n")
	for range 4 {
		f.must(t, "POST", f.REST+"/batch", strings.ReplaceAll(batchOf(1000, 900, 1), "kkk", "<<<")) // events escape these
	}
	watch := f.REST + "/watch?follow=false&after=" + start
	send := f.sender(t, flood{method: "GET", url: watch})
	f.staysWithinLimit(t, func() {
		for range 70 {
			resp, err := send()
			require.NoError(t, err)
			defer resp.Body.Close()
			require.Equal(t, http.StatusOK, resp.StatusCode)
		}
		require.Equal(t, 4000, strings.Count(string(f.must(t, "GET", watch, "")), `"key":`))
		f.must(t, "POST", f.REST+"/admin/v1/objects/find", `{"bucket":"data"}`) // takes the memory of a stalled watcher
	})
}
