//go:build !e2e

package s3

import (
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base64"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/gateway"
)

func (x *sseFixture) setDefault(sse types.ServerSideEncryption, bucketKey bool) {
	x.T.Helper()
	_, err := x.c.PutBucketEncryption(x.T.Context(), &s3.PutBucketEncryptionInput{Bucket: x.bucket, ServerSideEncryptionConfiguration: &types.ServerSideEncryptionConfiguration{
		Rules: []types.ServerSideEncryptionRule{{ApplyServerSideEncryptionByDefault: &types.ServerSideEncryptionByDefault{SSEAlgorithm: sse}, BucketKeyEnabled: &bucketKey}},
	}})
	require.NoError(x.T, err)
}

// TestCopyInPlaceTakesDefaultEncryption checks that copying an object onto itself without
// encryption headers is valid if a default encryption applies or the source uses SSE-C.
func TestCopyInPlaceTakesDefaultEncryption(t *testing.T) {
	x := startSSEFixture(t)
	plain, store, kms, customer, another := x.modes[0], x.modes[1], x.modes[2], x.modes[4], x.modes[5]
	body := []byte("secret")
	copyInPlace := func(c *s3.Client, key string, source *sseMode) error {
		in := &s3.CopyObjectInput{Bucket: x.bucket, Key: &key, CopySource: aws.String("bucket/" + key)}
		in.CopySourceSSECustomerAlgorithm, in.CopySourceSSECustomerKey, in.CopySourceSSECustomerKeyMD5 = source.customerKeyParams()
		_, err := c.CopyObject(t.Context(), in)
		return err
	}
	at := func(url string) *s3.Client {
		return s3.New(x.c.Options(), func(o *s3.Options) { o.BaseEndpoint = &url })
	}
	for _, way := range []*sseMode{plain, store, kms, customer} {
		x.put(way.name, body, way)
	}
	requireStatus(t, copyInPlace(x.c, "plain", plain), 400, "InvalidRequest")
	requireStatus(t, copyInPlace(x.c, "customer", another), 403, "AccessDenied")
	require.NoError(t, copyInPlace(x.c, "customer", customer))
	x.requireObject("customer", body, store)

	// The store-wide default encryption makes the copy valid only if the object is not encrypted yet.
	encrypting := x.AnotherGateway(func(o *gateway.Options) { o.Encrypt = true })
	x.put("old", body, plain)
	require.NoError(t, copyInPlace(at(encrypting), "old", plain))
	x.requireObject("old", body, store)
	requireStatus(t, copyInPlace(at(encrypting), "old", plain), 400, "InvalidRequest")

	// The copies go through another gateway, whose cached bucket predates each change of the default
	// encryption.
	other := at(x.AnotherGateway())
	requireStatus(t, copyInPlace(other, "plain", plain), 400, "InvalidRequest")
	x.setDefault(types.ServerSideEncryptionAes256, false)
	for _, way := range []*sseMode{plain, store, kms} {
		require.NoError(t, copyInPlace(other, way.name, way), way.name)
		x.requireObject(way.name, body, store)
	}
	x.setDefault(types.ServerSideEncryptionAwsKms, false)
	_, err := other.CopyObject(t.Context(), &s3.CopyObjectInput{Bucket: x.bucket, Key: aws.String("copy"), CopySource: aws.String("bucket/plain")})
	require.NoError(t, err)
	x.requireObject("copy", body, kms)
}

// TestBucketKeyDefault checks that BucketKeyEnabled comes from the request's header if there is
// one, and otherwise from the bucket's default.
func TestBucketKeyDefault(t *testing.T) {
	x := startSSEFixture(t)
	ctx, key := t.Context(), aws.String("k")
	x.put("source", []byte("text"), x.modes[0])
	for _, byDefault := range []bool{true, false} {
		x.setDefault(types.ServerSideEncryptionAwsKms, byDefault)
		for _, sse := range []types.ServerSideEncryption{"", types.ServerSideEncryptionAwsKms, types.ServerSideEncryptionAes256} {
			for _, header := range []*bool{nil, aws.Bool(true), aws.Bool(false)} {
				want := sse != types.ServerSideEncryptionAes256 && (aws.ToBool(header) || header == nil && byDefault)
				put, err := x.c.PutObject(ctx, &s3.PutObjectInput{Bucket: x.bucket, Key: key, ServerSideEncryption: sse, BucketKeyEnabled: header})
				require.NoError(t, err)
				head, err := x.c.HeadObject(ctx, &s3.HeadObjectInput{Bucket: x.bucket, Key: key})
				require.NoError(t, err)
				copied, err := x.c.CopyObject(ctx, &s3.CopyObjectInput{Bucket: x.bucket, Key: key, CopySource: aws.String("bucket/source"), ServerSideEncryption: sse, BucketKeyEnabled: header})
				require.NoError(t, err)
				up, err := x.c.CreateMultipartUpload(ctx, &s3.CreateMultipartUploadInput{Bucket: x.bucket, Key: key, ServerSideEncryption: sse, BucketKeyEnabled: header})
				require.NoError(t, err)
				for i, got := range []*bool{put.BucketKeyEnabled, head.BucketKeyEnabled, copied.BucketKeyEnabled, up.BucketKeyEnabled} {
					require.Equal(t, want, aws.ToBool(got), "answer %d: default %t, %q, header set %t", i, byDefault, sse, header != nil)
				}
			}
		}
	}
}

// TestPartsOfFullObjectChecksum checks that responses omit the checksums of parts if the upload did
// not specify an algorithm, and never present a part's checksum as that of the whole object.
func TestPartsOfFullObjectChecksum(t *testing.T) {
	x := &inproc.Sender{Store: inproc.Start(t), T: t}
	owner := inproc.Callers[0]
	x.Reset()
	answer := func(method, target, body string, header ...string) (etag, all string) {
		t.Helper()
		a, b := x.Do(x.URL, owner, method, target, body, header...)
		require.Less(t, a.StatusCode, 300, "%s", b)
		var text strings.Builder
		require.NoError(t, a.Header.Write(&text))
		return a.Header.Get("ETag"), strings.ToLower(text.String() + string(b[:min(len(b), 4096)]))
	}
	upload := "/bkt/k?uploadId=" + x.Upload
	first, part := answer("PUT", upload+"&partNumber=1", strings.Repeat("x", partMin))
	_, copied := answer("PUT", upload+"&partNumber=2", "", "x-amz-copy-source", "bkt/k")
	_, listed := answer("GET", upload, "")
	for _, text := range []string{part, copied, listed} {
		require.NotContains(t, text, "checksum")
	}
	second, _ := answer("HEAD", "/bkt/k", "")
	answer("POST", upload, "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>"+first+"</ETag></Part>"+
		"<Part><PartNumber>2</PartNumber><ETag>"+second+"</ETag></Part></CompleteMultipartUpload>")
	for _, method := range []string{"GET", "HEAD"} {
		_, text := answer(method, "/bkt/k?partNumber=2", "", "x-amz-checksum-mode", "ENABLED")
		require.NotContains(t, text, "checksum")
	}
	_, attributes := answer("GET", "/bkt/k?attributes", "", "x-amz-object-attributes", "ObjectParts")
	require.Contains(t, attributes, "<objectparts><partscount>2</partscount></objectparts>")

	require.Equal(t, "200", x.CompleteUpload(owner, "/bkt/one", x.BeginUpload(owner, "/bkt/one")))
	_, whole := answer("GET", "/bkt/one?partNumber=1", "", "x-amz-checksum-mode", "ENABLED")
	require.Contains(t, whole, "x-amz-checksum-type: full_object", "the only part is the object")
}

func TestListingResponses(t *testing.T) {
	p := inproc.Start(t)
	ctx := t.Context()
	c, bucket := p.Bucket()
	x, root := &inproc.Sender{Store: p, T: t}, inproc.Callers[3]
	for _, prefix := range []string{"Logs", "my_", "a/b"} {
		out, err := c.ListBuckets(ctx, &s3.ListBucketsInput{Prefix: &prefix})
		require.NoError(t, err, prefix)
		require.Empty(t, out.Buckets)
	}
	x.Expect("200", root, "GET", "/?prefix=Logs", "", "Host", "s3.localhost")
	x.Expect("200", root, "GET", "/?prefix=dir/", "", "Host", "s3.example.org")
	x.Expect("400 InvalidRequest", root, "GET", "/?prefix=dir/", "", "Host", "bucket.example.org")

	for _, query := range []string{"", "?max-keys=0", "?list-type=2", "?list-type=2&metadata=true", "?versions", "?versions&max-keys=0"} {
		a, _ := x.Do(x.URL, root, "GET", "/bucket"+query, "")
		require.Equal(t, "us-east-1", a.Header.Get("x-amz-bucket-region"), query)
	}

	for _, key := range []string{"b", "c"} {
		x.Expect("200", root, "PUT", "/bucket/"+key, "")
	}
	in := &s3.ListObjectsV2Input{Bucket: bucket, StartAfter: aws.String("a"), MaxKeys: aws.Int32(1)}
	page, err := c.ListObjectsV2(ctx, in)
	require.NoError(t, err)
	require.Equal(t, "a", *page.StartAfter)
	in.ContinuationToken = page.NextContinuationToken
	page, err = c.ListObjectsV2(ctx, in)
	require.NoError(t, err)
	require.Nil(t, page.StartAfter)
}

func TestBucketAndObjectResponses(t *testing.T) {
	x := &inproc.Sender{Store: inproc.Start(t), T: t}
	owner, anonymous := inproc.Callers[0], inproc.Callers[2]
	x.Reset()
	header := func(name, method, target string, header ...string) string {
		a, _ := x.Do(x.URL, owner, method, target, "", header...)
		return a.Header.Get(name)
	}
	has := func(want string, who inproc.Caller, method, target, body string, header ...string) {
		t.Helper()
		_, got := x.Do(x.URL, who, method, target, body, header...)
		require.Contains(t, string(got), want)
	}

	x.Expect("200", owner, "PUT", "/ireland", "<CreateBucketConfiguration><LocationConstraint>EU</LocationConstraint></CreateBucketConfiguration>")
	has(">EU</LocationConstraint>", owner, "GET", "/ireland?location", "")
	require.Equal(t, "eu-west-1", header("x-amz-bucket-region", "HEAD", "/ireland"))

	x.Expect("200", owner, "PUT", "/bkt/meta", "", "x-amz-meta-city", "Zürich Nord", "x-amz-meta-binary", "=?UTF-8?B?AAE=?=")
	require.Equal(t, "=?UTF-8?Q?Z=C3=BCrich_Nord?=", header("x-amz-meta-city", "HEAD", "/bkt/meta"))
	require.Equal(t, "=?UTF-8?B?AAE=?=", header("x-amz-meta-binary", "HEAD", "/bkt/meta"))

	for _, target := range []string{"/bkt?tagging", "/bkt/k?tagging"} {
		require.Contains(t, []string{"200", "204"}, x.Send(x.URL, owner, "PUT", target, inproc.S3Bodies["PutObjectTagging"]))
		require.Contains(t, []string{"200", "204"}, x.Send(x.URL, owner, "PUT", target, "<Tagging/>"))
	}
	x.Expect("404 NoSuchTagSet", owner, "GET", "/bkt?tagging", "")
	has("<TagSet></TagSet>", owner, "GET", "/bkt/k?tagging", "")

	rule := "<AllowedHeader></AllowedHeader><AllowedMethod>GET</AllowedMethod><AllowedOrigin></AllowedOrigin><ExposeHeader></ExposeHeader>"
	x.Expect("200", owner, "PUT", "/bkt?cors", "<CORSConfiguration><CORSRule>"+rule+"</CORSRule></CORSConfiguration>")
	has(rule, owner, "GET", "/bkt?cors", "")
	has("Origin, request method", anonymous, "OPTIONS", "/bkt/k", "", "Origin", "https://a.example", "Access-Control-Request-Method", "GET")
	x.Expect("403 AccessForbidden", anonymous, "OPTIONS", "/bkt/k", "", "Origin", "https://a.example")

	part := func(n string) string {
		return "<Part><PartNumber>" + n + "</PartNumber><ETag>" + strings.Repeat("0", 32) + "</ETag></Part>"
	}
	has("<UploadId>"+x.Upload, owner, "POST", "/bkt/k?uploadId="+x.Upload, "<CompleteMultipartUpload>"+part("2")+part("1")+"</CompleteMultipartUpload>")

	require.Empty(t, header("x-amz-version-id", "PUT", "/bkt/copy", "x-amz-copy-source", "bkt/k"))
	x.Expect("200", owner, "PUT", "/bkt?versioning", "<VersioningConfiguration><Status>Suspended</Status></VersioningConfiguration>")
	require.Equal(t, "null", header("x-amz-version-id", "PUT", "/bkt/copy", "x-amz-copy-source", "bkt/k"))
	require.Empty(t, header("x-amz-version-id", "PUT", "/bkt/put"))

	x.SetOwnership("/bkt", "BucketOwnerEnforced")
	for _, target := range []string{"/bkt/k", "/bkt/k?acl", "/bkt?acl"} {
		x.Expect("400 InvalidArgument", owner, "PUT", target, "", "x-amz-acl", "no-such-acl")
		x.Expect("400 InvalidArgument", owner, "PUT", target, "", "x-amz-grant-read", "nonsense")
		x.Expect("400 AccessControlListNotSupported", owner, "PUT", target, "", "x-amz-acl", "public-read")
	}

	const past = "2020-01-01T00:00:00.000Z"
	x.Expect("200", owner, "PUT", "/locked", "", "x-amz-bucket-object-lock-enabled", "true")
	x.Expect("200", owner, "PUT", "/locked/k", "")
	x.Expect("400 MalformedXML", owner, "PUT", "/locked/k?legal-hold", "")
	has("<ArgumentName>RetainUntilDate</ArgumentName><ArgumentValue>"+past, owner, "PUT", "/locked/k?retention",
		"<Retention><Mode>GOVERNANCE</Mode><RetainUntilDate>"+past+"</RetainUntilDate></Retention>")
	has("<ArgumentName>x-amz-object-lock-retain-until-date</ArgumentName><ArgumentValue>"+past, owner, "PUT", "/locked/k", "",
		"x-amz-object-lock-mode", "GOVERNANCE", "x-amz-object-lock-retain-until-date", past)

	var summary struct {
		Keys []string `xml:"GetAccountSummaryResult>SummaryMap>entry>key"`
	}
	require.Empty(t, x.IAM(owner, &summary, "GetAccountSummary"))
	require.Subset(t, summary.Keys, []string{"UsersQuota", "GroupsQuota", "RolesQuota", "PoliciesQuota"})
}

func TestFormUploadErrors(t *testing.T) {
	x := &inproc.Sender{Store: inproc.Start(t), T: t}
	owner, anonymous := inproc.Callers[0], inproc.Callers[2]
	x.Reset()
	for _, contentType := range []string{"", "text/plain", "application/x-www-form-urlencoded"} {
		for _, who := range []inproc.Caller{anonymous, owner} {
			x.Expect("412 PreconditionFailed", who, "POST", "/bkt", "key=k", "Content-Type", contentType)
		}
	}
	policy := base64.StdEncoding.EncodeToString([]byte(`{"expiration":"2999-01-01T00:00:00Z","conditions":[{"bucket":"bkt"},{"key":"k"},["content-length-range",0,10]]}`))
	mac := hmac.New(sha1.New, []byte(owner.Secret))
	mac.Write([]byte(policy))
	form := inproc.FormOf(anonymous, "policy", policy, "AWSAccessKeyId", owner.Key, "signature", base64.StdEncoding.EncodeToString(mac.Sum(nil)))
	form = strings.Replace(form, "\r\ntext\r\n", "\r\n"+strings.Repeat("x", 100000)+"\r\n", 1)
	_, body := x.Do(x.URL, anonymous, "POST", "/bkt", form, "Content-Type", "multipart/form-data; boundary=x")
	require.Contains(t, string(body), "<ProposedSize>100000</ProposedSize><MaxSizeAllowed>10</MaxSizeAllowed>")
}

// TestWebsiteRedirects checks that a redirect within the same site has a Location without a host,
// and that an error document can be a redirect.
func TestWebsiteRedirects(t *testing.T) {
	x := &inproc.Sender{Store: inproc.Start(t, func(c *gateway.Options) { c.Websites = []string{"web.test"} }), T: t}
	owner := inproc.Callers[0]
	x.Expect("200", owner, "PUT", "/bkt", "")
	x.Expect("200", owner, "PUT", "/bkt?website", "<WebsiteConfiguration><IndexDocument><Suffix>i</Suffix></IndexDocument>"+
		"<ErrorDocument><Key>error</Key></ErrorDocument></WebsiteConfiguration>")
	for key, to := range map[string]string{"dir/i": "", "/example.org/i": "", "moved": "/dir/", "error": "https://example.org/lost"} {
		header := []string{"x-amz-acl", "public-read"}
		if to != "" {
			header = append(header, "x-amz-website-redirect-location", to)
		}
		x.Expect("200", owner, "PUT", "/bkt/"+key, "page", header...)
	}
	for path, want := range map[string]string{
		"/dir": "302 /dir/", "/moved": "301 /dir/", "/none": "301 https://example.org/lost",
		"//example.org": "302 http://bkt.web.test//example.org/",
	} {
		for _, method := range []string{"GET", "HEAD"} {
			a, body := x.Do(x.URL, inproc.Caller{}, method, path, "", "Host", "bkt.web.test")
			require.Equal(t, want, a.Status[:4]+a.Header.Get("Location"), "%s %s", method, path)
			require.Empty(t, body)
		}
	}
}

// TestPutOfAFragmentIsRefused checks that a resumed upload, such as that of curl -C, does not
// replace the object with its last bytes.
func TestPutOfAFragmentIsRefused(t *testing.T) {
	t.Parallel()
	x := &inproc.Sender{Store: inproc.Start(t), T: t}
	x.Reset()
	owner := inproc.Callers[0]
	require.Equal(t, "200", x.Send(x.URL, owner, "PUT", "/bkt/k", "0123456789", "Content-Range", "bytes 0-9/10"))
	for _, fragment := range []string{"bytes 10-15/16", "bytes 0-5/16", "bytes 0-5/*", "bytes */6", "lines 1"} {
		require.Equal(t, "501 NotImplemented", x.Send(x.URL, owner, "PUT", "/bkt/k", "ABCDEF", "Content-Range", fragment), fragment)
	}
	_, body := x.Do(x.URL, owner, "GET", "/bkt/k", "")
	require.Equal(t, "0123456789", string(body))
}

// TestResumedPartIsRefused checks that UploadPart accepts a Content-Range that gives the position
// of the part in the object, and refuses one that can only be an offset within the part.
func TestResumedPartIsRefused(t *testing.T) {
	t.Parallel()
	x := &inproc.Sender{Store: inproc.Start(t), T: t}
	x.Reset()
	owner := inproc.Callers[0]
	_, body := x.Do(x.URL, owner, "POST", "/bkt/parts?uploads", "")
	_, id, _ := strings.Cut(string(body), "<UploadId>")
	id, _, _ = strings.Cut(id, "<")
	put := func(number, data, contentRange string) string {
		return x.Send(x.URL, owner, "PUT", "/bkt/parts?partNumber="+number+"&uploadId="+id, data, "Content-Range", contentRange)
	}
	require.Equal(t, "200", put("1", "0123456789", "bytes 0-9/5242890"))
	require.Equal(t, "200", put("2", "0123456789", "bytes 0-9/10"))
	require.Equal(t, "200", put("2", "0123456789", "bytes 5242880-5242889/5242890"))

	require.Equal(t, "501 NotImplemented", put("1", "ABCDEF", "bytes 10-15/16"))
	require.Equal(t, "501 NotImplemented", put("1", "ABCDEF", "bytes 5242880-5242885/5242886"))
	require.Equal(t, "501 NotImplemented", put("2", "ABCDEF", "Bytes 5242879-5242884/5242885"))
	_, body = x.Do(x.URL, owner, "GET", "/bkt/parts?uploadId="+id, "")
	require.Equal(t, 2, strings.Count(string(body), "<Size>10</Size>"), "%s", body)
}
