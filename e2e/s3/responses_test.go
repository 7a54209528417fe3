//go:build !e2e

package s3

import (
	"bytes"
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
)

// TestS3APIResponseDetails checks the response headers and XML elements that clients depend on,
// including the elements that name the cause of an error.
func TestS3APIResponseDetails(t *testing.T) {
	t.Parallel()
	x := &inproc.Sender{Store: inproc.Start(t), T: t}
	owner := inproc.Callers[0]
	x.Reset()
	upload := "/bkt/k?uploadId=" + x.Upload
	const a, b = "0cc175b9c0f1b6a831c399e269772661", "92eb5ffee6ae2fec3ad71c777531578f" // MD5 of "a" and "b"
	part := func(number int, etag string) string {
		return fmt.Sprintf("<Part><PartNumber>%d</PartNumber><ETag>%s</ETag></Part>", number, etag)
	}
	complete := func(parts ...string) string {
		return "<CompleteMultipartUpload>" + strings.Join(parts, "") + "</CompleteMultipartUpload>"
	}
	md5Header := func(body string) []string {
		sum := md5.Sum([]byte(body))
		return []string{"content-md5", base64.StdEncoding.EncodeToString(sum[:])}
	}
	unknown := "<Delete><Object><Key>k</Key><VersionId>nonsense</VersionId></Object></Delete>"
	quiet := "<Delete><Quiet>true</Quiet><Object><Key>null</Key><VersionId>null</VersionId></Object></Delete>"
	const tagging = "<Tagging><TagSet/></Tagging>"
	const marker = "Allow:DELETE x-amz-delete-marker:true <Code>MethodNotAllowed</Code> <ResourceType>DeleteMarker</ResourceType>"
	for _, c := range []struct {
		method, target, body string
		header               []string
		status               int
		// want is a space-separated list of strings that the headers or the body must contain. A leading
		// "!" marks a string that must be absent.
		want string
	}{
		{"PUT", upload + "&partNumber=1", "a", nil, 200, `ETag:"` + a + `"`},
		{"PUT", upload + "&partNumber=2", "b", nil, 200, `ETag:"` + b + `"`},
		{"POST", upload, complete(part(1, a), part(2, b)), nil, 400,
			"<Code>EntityTooSmall</Code> <ProposedSize>1</ProposedSize> <MinSizeAllowed>5242880</MinSizeAllowed> <PartNumber>1</PartNumber> <ETag>" + a + "</ETag>"},
		{"POST", upload, complete(part(1, b)), nil, 400,
			"<Code>InvalidPart</Code> <UploadId>" + x.Upload + "</UploadId> <PartNumber>1</PartNumber> <ETag>" + b + "</ETag>"},
		{"POST", upload, complete(part(1, a)), []string{"x-amz-checksum-type", "COMPOSITE"}, 400, "<Code>InvalidRequest</Code>"},
		{"PUT", "/bkt/bad", "a", []string{"content-md5", "kutf/uauL+w61xx3dTFXjw=="}, 400,
			"<Code>BadDigest</Code> <ExpectedDigest>kutf/uauL+w61xx3dTFXjw==</ExpectedDigest> <CalculatedDigest>DMF1ucDxtqgxw5niaXcmYQ==</CalculatedDigest>"},
		{"PUT", upload + "&partNumber=3", "", []string{"x-amz-copy-source", "/bkt/k", "x-amz-copy-source-range", "bytes=4-5"}, 400, "<Code>InvalidRequest</Code>"},
		{"PUT", upload + "&partNumber=3", "", []string{"x-amz-copy-source", "/bkt/k", "x-amz-copy-source-range", "bytes=1-5"}, 400, "<Code>InvalidArgument</Code>"},
		{"GET", "/bkt/k?versionId=nonsense", "", nil, 400,
			"<Code>InvalidArgument</Code> <ArgumentName>versionId</ArgumentName> <ArgumentValue>nonsense</ArgumentValue>"},
		{"POST", "/bkt?delete", unknown, md5Header(unknown), 200, "<Error> <Code>NoSuchVersion</Code>"},
		{"GET", "/bkt/k", "", []string{"range", "bytes=0-", "x-amz-checksum-mode", "ENABLED"}, 206, "x-amz-checksum-crc64nvme: x-amz-checksum-type:FULL_OBJECT"},
		{"PUT", "/bkt/cached", "a", []string{"cache-control", "no-cache", "expires", "never"}, 200, ""},
		{"GET", "/bkt/cached", "", []string{"if-none-match", a}, 304, `ETag:"` + a + `" Last-Modified: Cache-Control:no-cache Expires:never`},
		{"GET", "/bkt/cached?response-cache-control=private", "", nil, 200, "Cache-Control:private Expires:never"},
		// In an unversioned bucket, each object has the version ID null.
		{"PUT", "/bkt/null", "", []string{"x-amz-copy-source", "/bkt/k?versionId=null"}, 200, "<CopyObjectResult"},
		{"GET", "/bkt/null?tagging&versionId=null", "", nil, 200, "<TagSet"},
		{"POST", "/bkt?delete", quiet, md5Header(quiet), 200, "<DeleteResult"},
		{"GET", "/bkt/null?versionId=null", "", nil, 404, "<Code>NoSuchVersion</Code>"},
		{"DELETE", "/bkt/cached?versionId=null", "", nil, 204, ""},
		{"DELETE", "/bkt/cached?versionId=null", "", nil, 204, ""},
		{"GET", "/bkt/cached", "", nil, 404, "<Code>NoSuchKey</Code> <Key>cached</Key>"},
		{"GET", "/none", "", nil, 404, "<Code>NoSuchBucket</Code> <BucketName>none</BucketName>"},
		{"GET", "/bkt?cors", "", nil, 404, "<BucketName>bkt</BucketName>"},
		{"PUT", "/bkt/copy", "a", []string{"x-amz-copy-source", "/bkt/k"}, 400, "<Code>InvalidRequest</Code>"},
		{"PUT", upload + "&partNumber=3", "a", []string{"x-amz-copy-source", "/bkt/k"}, 400, "<Code>InvalidRequest</Code>"},
		{"GET", "/bkt/k?response-etag=x", "", nil, 400, "<ArgumentName>response-etag</ArgumentName> <ArgumentValue>x</ArgumentValue>"},
		{"PUT", "/bkt/never?tagging&versionId=null", tagging, nil, 404, "<Code>NoSuchVersion</Code> <Key>never</Key> <VersionId>null</VersionId>"},
		// While versioning is suspended, the responses to uploads have no version ID, and the other
		// responses have the ID null.
		{"PUT", "/bkt?versioning", "<VersioningConfiguration><Status>Suspended</Status></VersioningConfiguration>", nil, 200, ""},
		{"PUT", "/bkt/null", "a", nil, 200, "!x-amz-version-id"},
		{"PUT", "/bkt/copy", "", []string{"x-amz-copy-source", "/bkt/null"}, 200, "x-amz-copy-source-version-id:null x-amz-version-id:null"},
		{"POST", upload, complete(part(1, a)), nil, 200, "!x-amz-version-id"},
		{"HEAD", "/bkt/null", "", nil, 200, "x-amz-version-id:null"},
		{"PUT", "/bkt/null?tagging", tagging, nil, 200, "x-amz-version-id:null"},
		{"DELETE", "/bkt/null", "", nil, 204, "x-amz-version-id:null x-amz-delete-marker:true"},
		{"PUT", "/bkt/null?tagging", tagging, nil, 405, marker},
		{"DELETE", "/bkt/null?tagging&versionId=null", "", nil, 405, marker + " x-amz-version-id:null"},
	} {
		answer, body := x.Do(x.URL, owner, c.method, c.target, c.body, c.header...)
		var got bytes.Buffer
		for name, values := range answer.Header {
			fmt.Fprintf(&got, "%s:%s\n", name, values[0])
		}
		got.Write(body)
		text := strings.ToLower(got.String())
		assert.Equal(t, c.status, answer.StatusCode, "%s %s\n%s", c.method, c.target, body)
		assert.NotContains(t, text, "<deleted>", "%s %s", c.method, c.target)
		for _, want := range strings.Fields(c.want) {
			if absent, ok := strings.CutPrefix(want, "!"); ok {
				assert.NotContains(t, text, strings.ToLower(absent), "%s %s", c.method, c.target)
				continue
			}
			assert.Contains(t, text, strings.ToLower(want), "%s %s", c.method, c.target)
		}
	}
	require.Equal(t, "404 NoSuchKey", x.Send(x.URL, owner, "GET", "/bkt/bad", ""))
}
