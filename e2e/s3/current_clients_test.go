//go:build !e2e

package s3

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/feature/s3/transfermanager"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/inproc"
)

func TestANewerOperationIsNeverServedAsAnother(t *testing.T) {
	t.Parallel()
	x, owner := senderAs(t, false), inproc.Callers[0]
	for _, x.Presigns = range []bool{false, true} {
		for _, target := range []string{
			"/bkt/k?part&partNumber=1&uploadId=" + x.Upload, "/bkt?future-setting", "/bkt/k?futureProperty", "/bkt/k?x-id=GetFutureObject",
			"/bkt/k?x-id=GetObjectXYZ", "/bkt/k?x-id=GetPart",
		} {
			x.Expect("501 NotImplemented", owner, "GET", target, "")
		}
		x.Expect("200", owner, "GET", "/bkt/k?part=2&download=1&1700000000", "")
	}
	x.Expect("200", owner, "PUT", "/bkt/public", "text", "X-Amz-Acl", "public-read")
	x.Expect("200", inproc.Caller{}, "GET", "/bkt/public?download", "")
}

func TestAbsentFeaturesAreReadAsAbsent(t *testing.T) {
	t.Parallel()
	c, bucket := inproc.Start(t).Bucket()
	ctx, key := t.Context(), new("k")
	require.NoError(t, harness.PutKey(ctx, c, *bucket, *key, nil))
	annotations, err := c.ListObjectAnnotations(ctx, &s3.ListObjectAnnotationsInput{Bucket: bucket, Key: key})
	require.NoError(t, err)
	require.Empty(t, annotations.Annotations)
	_, err = c.ListObjectAnnotations(ctx, &s3.ListObjectAnnotationsInput{Bucket: bucket, Key: new("missing")})
	requireStatus(t, err, 404, "NoSuchKey")
	_, err = c.GetObjectAnnotation(ctx, &s3.GetObjectAnnotationInput{Bucket: bucket, Key: key, AnnotationName: key})
	requireStatus(t, err, 404, "NoSuchAnnotation")

	class, err := c.GetBucketDefaultStorageClass(ctx, &s3.GetBucketDefaultStorageClassInput{Bucket: bucket})
	require.NoError(t, err)
	in := &s3.PutBucketDefaultStorageClassInput{Bucket: bucket, DefaultStorageClassConfiguration: class.DefaultStorageClassConfiguration}
	require.EqualValues(t, "STANDARD", in.DefaultStorageClassConfiguration.DefaultStorageClass)
	_, err = c.PutBucketDefaultStorageClass(ctx, in)
	require.NoError(t, err)
	in.DefaultStorageClassConfiguration.DefaultStorageClass = "INTELLIGENT_TIERING"
	_, err = c.PutBucketDefaultStorageClass(ctx, in)
	requireStatus(t, err, 501, "NotImplemented")
}

func TestPartNumberIsThePositionOfAPart(t *testing.T) {
	t.Parallel()
	c, bucket := inproc.Start(t).Bucket()
	ctx, parts := t.Context(), [][]byte{noise(1, partMin), noise(2, partMin), noise(3, 100)}
	for _, numbers := range [][]int32{{2, 3, 4}, {1, 3, 10000}} {
		key := fmt.Sprint(numbers)
		u := harness.NewUpload(t, c, bucket, key, func(in *s3.CreateMultipartUploadInput) { in.ChecksumAlgorithm = types.ChecksumAlgorithmCrc32 })
		for i, number := range numbers {
			_, err := u.Put(number, parts[i], func(in *s3.UploadPartInput) { in.ChecksumAlgorithm = types.ChecksumAlgorithmCrc32 })
			require.NoError(t, err)
		}
		_, err := u.Complete()
		require.NoError(t, err)
		for i, want := range parts {
			position := int32(i + 1)
			out, err := c.GetObject(ctx, &s3.GetObjectInput{Bucket: bucket, Key: &key, PartNumber: &position, ChecksumMode: types.ChecksumModeEnabled})
			require.NoError(t, err)
			got, err := io.ReadAll(out.Body)
			require.NoError(t, err)
			require.True(t, bytes.Equal(want, got), "part %d of %s", position, key)

			attributes, err := c.GetObjectAttributes(ctx, &s3.GetObjectAttributesInput{
				Bucket: bucket, Key: &key, PartNumberMarker: new(fmt.Sprint(i)), ObjectAttributes: []types.ObjectAttributes{"ObjectParts"},
			})
			require.NoError(t, err)
			require.Equal(t, position, *attributes.ObjectParts.Parts[0].PartNumber)
			require.Equal(t, out.ChecksumCRC32, attributes.ObjectParts.Parts[0].ChecksumCRC32)
		}
		_, err = c.HeadObject(ctx, &s3.HeadObjectInput{Bucket: bucket, Key: &key, PartNumber: &numbers[2]})
		requireStatus(t, err, 416, "")

		out, err := transfermanager.New(c).GetObject(ctx, &transfermanager.GetObjectInput{Bucket: bucket, Key: &key})
		require.NoError(t, err)
		whole, err := io.ReadAll(out.Body)
		require.NoError(t, err)
		require.True(t, bytes.Equal(bytes.Join(parts, nil), whole))
	}
}

func TestAnEmptySessionTokenCountsAsNone(t *testing.T) {
	t.Parallel()
	x := senderAs(t, false)
	x.Expect("200", inproc.Callers[0], "GET", "/bkt/k", "", "X-Amz-Security-Token", "")
	session, _, code := x.STS(inproc.Callers[0], "GetSessionToken")
	require.Empty(t, code)
	status, _ := sendSigned(t, session, "GET", x.URL, "/bkt/k", "/bkt/k", "X-Amz-Security-Token", "")
	require.Equal(t, http.StatusForbidden, status)
}

// sendSigned sends a request for one path with the signature of another.
func sendSigned(t *testing.T, who inproc.Caller, method, base, sent, signed string, header ...string) (status int, body string) {
	r, err := http.NewRequestWithContext(t.Context(), method, base, nil)
	require.NoError(t, err)
	r.Header.Set("X-Amz-Content-Sha256", "UNSIGNED-PAYLOAD")
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	r.URL.Opaque = "//" + r.URL.Host + signed
	signer := v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true })
	keys := aws.Credentials{AccessKeyID: who.Key, SecretAccessKey: who.Secret}
	require.NoError(t, signer.SignHTTP(t.Context(), keys, r, "UNSIGNED-PAYLOAD", "s3", "us-east-1", time.Now()))
	r.URL.Opaque = sent
	a, err := http.DefaultClient.Do(r)
	require.NoError(t, err)
	defer a.Body.Close()
	text, err := io.ReadAll(a.Body)
	require.NoError(t, err)
	return a.StatusCode, string(text)
}

func TestTheKeyIsTheSignedPath(t *testing.T) {
	t.Parallel()
	x, owner := senderAs(t, false), inproc.Callers[0]
	x.ServeREST()
	for _, key := range []string{"a b", "a+b", "a b+c", "user:42", "a%20b"} {
		require.NoError(t, harness.PutKey(t.Context(), x.Client(owner.Key, owner.Secret), "bkt", key, []byte(key)))
	}
	limited := x.CreateUser(owner, "limited", inproc.Allows("s3:GetObject", "arn:aws:s3:::bkt/a+b"))
	for _, c := range []struct {
		who                    inproc.Caller
		sent, signed, s3, rest string // the last two are the keys that are read, or empty for 403
	}{
		{owner, "a+b", "a%2Bb", "a+b", "a+b"},
		{owner, "a+b", "a%20b", "a b", "a b"},
		{owner, "a+b%2Bc", "a%20b%2Bc", "a b+c", "a b+c"},
		{owner, "a%2Bb", "a%20b", "", ""},
		{owner, "a%20b", "a+b", "", ""},
		{owner, "a%20b", "a%2520b", "", ""},
		{owner, "a+b", "a+b", "", "a+b"},
		{owner, "user:42", "user:42", "", "user:42"},
		{limited, "a+b", "a%2Bb", "a+b", "a+b"},
		{limited, "a+b", "a%20b", "", ""},
	} {
		for _, api := range [][3]string{{x.URL, "/bkt/", c.s3}, {x.REST, "/", c.rest}, {x.REST, "/kv/", c.rest}} {
			status, body := sendSigned(t, c.who, "GET", api[0], api[1]+c.sent, api[1]+c.signed)
			if api[2] == "" {
				require.Equal(t, http.StatusForbidden, status, "%v at %s", c, api[1])
				continue
			}
			require.Equal(t, api[2], body, "%v at %s", c, api[1])
		}
	}
}

func TestOnlyItsAccountCreatesBucketsInARegionalNamespace(t *testing.T) {
	t.Parallel()
	x := senderAs(t, false)
	const header, regional, wrong = "X-Amz-Bucket-Namespace", "account-regional", "400 InvalidBucketNamespace"
	root, other, name := inproc.Root, inproc.Callers[0], "/logs-111111111111-us-east-1-an"
	x.Expect(wrong, other, "PUT", name, "", header, regional)
	x.Expect(wrong, other, "PUT", name, "")
	x.Expect(wrong, root, "PUT", "/logs-an", "", header, regional)
	x.Expect(wrong, root, "PUT", strings.Replace(name, "us-east", "eu-west", 1), "", header, regional)
	x.Expect("400 InvalidArgument", root, "PUT", name, "", header, "Account-Regional")
	x.Expect("200", root, "PUT", name, "", header, regional)
	x.Expect("200", other, "PUT", "/logs-999999999999-us-east-1-an", "") // an account at AWS

	var stored struct {
		ID string `xml:"CreateAccountResult>Account>AccountId"`
	}
	require.Empty(t, x.IAM(root, &stored, "CreateAccount", "AccountName", "team"))
	x.Expect(wrong, other, "PUT", "/logs-"+stored.ID+"-us-east-1-an", "")
}

func TestAsMinIOThePermissionForThePolicyCoversTheACL(t *testing.T) {
	t.Parallel()
	const allow = `{"Effect":"Allow","Action":"s3:GetBucketPolicy","Resource":"*"}`
	const deny = `{"Effect":"Deny","Action":"s3:GetBucketAcl","Resource":"*"}`
	for minio, want := range map[bool]string{true: "200", false: inproc.Denied} {
		x := senderAs(t, minio)
		user := func(name, statements string) inproc.Caller {
			return x.CreateUser(inproc.Callers[0], name, `{"Version":"2012-10-17","Statement":[`+statements+`]}`)
		}
		x.Expect(want, user("reader", allow), "GET", "/bkt?acl", "")
		x.Expect(inproc.Denied, user("denied", allow+","+deny), "GET", "/bkt?acl", "")
		x.Expect(inproc.Denied, inproc.Callers[1], "GET", "/bkt?acl", "")
	}
}
