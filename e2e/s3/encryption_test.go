//go:build !e2e

package s3

import (
	"bytes"
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/inproc"
	"minikv/gateway"
	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/internal/errs"
	"minikv/internal/object"
)

// sseMode is a server-side encryption mode, as the SDK's request parameters express it.
type sseMode struct {
	name        string
	sse         types.ServerSideEncryption
	kmsKeyID    *string
	customerKey []byte
}

// customerKeyParams returns the SSE-C parameters of a request, or nils if the mode is not SSE-C.
func (s *sseMode) customerKeyParams() (algorithm, key, sum *string) {
	if s.customerKey == nil {
		return nil, nil, nil
	}
	m := md5.Sum(s.customerKey)
	return aws.String("AES256"), aws.String(base64.StdEncoding.EncodeToString(s.customerKey)), aws.String(base64.StdEncoding.EncodeToString(m[:]))
}

// sseFixture is a store with one bucket and a list of encryption modes. In order, the modes are no
// encryption, SSE-S3, SSE-KMS with the default key, SSE-KMS with a named key, and SSE-C with two
// different keys.
type sseFixture struct {
	*inproc.Store
	c      *s3.Client
	bucket *string
	modes  []*sseMode
}

func startSSEFixture(t *testing.T) *sseFixture {
	p := inproc.Start(t, func(c *gateway.Options) { c.CustomerKeysPlain = true })
	x := &sseFixture{Store: p}
	x.c, x.bucket = p.Bucket()
	x.modes = []*sseMode{
		{name: "plain"}, {name: "store", sse: types.ServerSideEncryptionAes256}, {name: "kms", sse: types.ServerSideEncryptionAwsKms},
		{name: "named", sse: types.ServerSideEncryptionAwsKms, kmsKeyID: aws.String(inproc.CreateMasterKey(x.Store, "invoices"))},
		{name: "customer", customerKey: bytes.Repeat([]byte{1}, 32)}, {name: "another", customerKey: bytes.Repeat([]byte{2}, 32)},
	}
	return x
}

func (x *sseFixture) put(key string, body []byte, way *sseMode) *s3.PutObjectOutput {
	x.T.Helper()
	algorithm, customer, sum := way.customerKeyParams()
	out, err := x.c.PutObject(x.T.Context(), &s3.PutObjectInput{
		Bucket: x.bucket, Key: &key, Body: bytes.NewReader(body), ServerSideEncryption: way.sse, SSEKMSKeyId: way.kmsKeyID,
		SSECustomerAlgorithm: algorithm, SSECustomerKey: customer, SSECustomerKeyMD5: sum,
	})
	require.NoError(x.T, err, way.name)
	return out
}

// get reads the byte range span of an object, or the whole object if span is empty.
func (x *sseFixture) get(key, span string, way *sseMode) ([]byte, *s3.GetObjectOutput, error) {
	algorithm, customer, sum := way.customerKeyParams()
	in := &s3.GetObjectInput{Bucket: x.bucket, Key: &key, SSECustomerAlgorithm: algorithm, SSECustomerKey: customer, SSECustomerKeyMD5: sum}
	if span != "" {
		in.Range = &span
	}
	out, err := x.c.GetObject(x.T.Context(), in)
	if err != nil {
		return nil, nil, err
	}
	defer out.Body.Close()
	b, err := io.ReadAll(out.Body)
	return b, out, err
}

// requireObject requires that the object has the content want and reports the given encryption
// mode.
func (x *sseFixture) requireObject(key string, want []byte, way *sseMode) {
	x.T.Helper()
	got, out, err := x.get(key, "", way)
	require.NoError(x.T, err, "%s %s", key, way.name)
	require.True(x.T, bytes.Equal(want, got), "%s %s: %d bytes of %d", key, way.name, len(got), len(want))
	require.Equal(x.T, way.sse, out.ServerSideEncryption, "%s %s", key, way.name)
	if way.kmsKeyID != nil {
		require.Equal(x.T, way.kmsKeyID, out.SSEKMSKeyId)
	}
	if way.customerKey != nil {
		require.Equal(x.T, "AES256", *out.SSECustomerAlgorithm)
		require.NotEmpty(x.T, *out.SSECustomerKeyMD5)
	}
}

// TestEncryptedObjectsRoundTrip checks that encrypted objects of many sizes are read back unchanged
// in each mode, both whole and in ranges that begin near the boundaries of blocks and blobs.
func TestEncryptedObjectsRoundTrip(t *testing.T) {
	x := startSSEFixture(t)
	r := rand.New(rand.NewPCG(1, 2))
	const block, blob = object.SealedBlockBytes, 4 << 20 / 65536 * object.SealedBlockBytes
	for _, size := range []int{0, 1, 5000, block - 1, block, block + 1, 3 * block, 1 << 20, blob - 1, blob, blob + 1, 2*blob + 12345} {
		body := noise(uint64(size), size)
		sum := md5.Sum(body)
		for _, way := range x.modes[1:5] {
			key := fmt.Sprintf("%s-%d", way.name, size)
			put := x.put(key, body, way)
			require.Equal(t, way.name == "store", strings.Trim(*put.ETag, `"`) == fmt.Sprintf("%x", sum), way.name)
			x.requireObject(key, body, way)
			for range 6 {
				if size == 0 {
					break
				}
				border := r.IntN(size/block+1) * block
				from := min(size-1, max(0, border-3+r.IntN(6)))
				to := min(size-1, from+[]int{0, 1, 5, block, 3 * block, size}[r.IntN(6)])
				got, _, err := x.get(key, fmt.Sprintf("bytes=%d-%d", from, to), way)
				require.NoError(t, err)
				require.True(t, bytes.Equal(body[from:to+1], got), "%s %d: %d to %d", way.name, size, from, to)
			}
		}
	}
}

// TestEncryptedRangesAtBlockBoundaries reads every range that begins and ends near a boundary of an
// encrypted block, including the boundary between two blobs.
func TestEncryptedRangesAtBlockBoundaries(t *testing.T) {
	x := startSSEFixture(t)
	const block, blob = object.SealedBlockBytes, 4 << 20 / 65536 * object.SealedBlockBytes
	body := noise(6, blob+block+100)
	x.put("k", body, x.modes[1])
	var near []int
	for _, border := range []int{blob - block, blob, blob + block, len(body)} {
		for at := border - 2; at <= border+2 && at < len(body); at++ {
			near = append(near, at)
		}
	}
	for i, from := range near {
		for _, to := range near[i:] {
			got, _, err := x.get("k", fmt.Sprintf("bytes=%d-%d", from, to), x.modes[1])
			require.NoError(t, err)
			require.True(t, bytes.Equal(body[from:to+1], got), "%d to %d", from, to)
		}
	}
}

// TestEncryptedMultipartUploads checks that each part gets the encryption of its upload, including
// parts that are copied from sources in any other mode. Those give a plain upload SSE-S3.
func TestEncryptedMultipartUploads(t *testing.T) {
	x := startSSEFixture(t)
	ctx, key := t.Context(), aws.String("parts")
	whole := noise(3, 3*partMin+777)
	for _, from := range x.modes {
		x.put("source-"+from.name, whole, from)
	}
	for _, way := range x.modes {
		algorithm, customer, sum := way.customerKeyParams()
		up, err := x.c.CreateMultipartUpload(ctx, &s3.CreateMultipartUploadInput{
			Bucket: x.bucket, Key: key, ServerSideEncryption: way.sse, SSEKMSKeyId: way.kmsKeyID,
			SSECustomerAlgorithm: algorithm, SSECustomerKey: customer, SSECustomerKeyMD5: sum,
		})
		require.NoError(t, err)
		require.Equal(t, way.sse, up.ServerSideEncryption)
		part, err := x.c.UploadPart(ctx, &s3.UploadPartInput{
			Bucket: x.bucket, Key: key, UploadId: up.UploadId, PartNumber: aws.Int32(1), Body: bytes.NewReader(whole[:partMin]),
			SSECustomerAlgorithm: algorithm, SSECustomerKey: customer, SSECustomerKeyMD5: sum,
		})
		require.NoError(t, err)
		parts := []types.CompletedPart{{ETag: part.ETag, PartNumber: aws.Int32(1)}}
		want := bytes.Clone(whole[:partMin])
		for i, from := range x.modes {
			fromAlgorithm, fromCustomer, fromSum := from.customerKeyParams()
			out, err := x.c.UploadPartCopy(ctx, &s3.UploadPartCopyInput{
				Bucket: x.bucket, Key: key, UploadId: up.UploadId, PartNumber: aws.Int32(int32(i + 2)), CopySource: aws.String(*x.bucket + "/source-" + from.name),
				CopySourceRange:      aws.String(fmt.Sprintf("bytes=%d-%d", 11, partMin+10)),
				SSECustomerAlgorithm: algorithm, SSECustomerKey: customer, SSECustomerKeyMD5: sum,
				CopySourceSSECustomerAlgorithm: fromAlgorithm, CopySourceSSECustomerKey: fromCustomer, CopySourceSSECustomerKeyMD5: fromSum,
			})
			require.NoError(t, err, "%s to %s", from.name, way.name)
			parts = append(parts, types.CompletedPart{ETag: out.CopyPartResult.ETag, PartNumber: aws.Int32(int32(i + 2))})
			want = append(want, whole[11:partMin+11]...)
		}
		done, err := x.c.CompleteMultipartUpload(ctx, &s3.CompleteMultipartUploadInput{
			Bucket: x.bucket, Key: key, UploadId: up.UploadId, MultipartUpload: &types.CompletedMultipartUpload{Parts: parts},
		})
		require.NoError(t, err)
		if way.name == "plain" {
			way = x.modes[1]
		}
		require.Equal(t, way.sse, done.ServerSideEncryption)
		x.requireObject(*key, want, way)
		got, _, err := x.get(*key, fmt.Sprintf("bytes=%d-%d", partMin-5, 2*partMin+5), way)
		require.NoError(t, err)
		require.Equal(t, want[partMin-5:2*partMin+6], got)
	}
}

// TestCopyBetweenEncryptionModes copies an object from each encryption mode to each mode, and
// checks that the copy outlives its source. A copy within the same mode writes no data.
func TestCopyBetweenEncryptionModes(t *testing.T) {
	x := startSSEFixture(t)
	ctx, body := t.Context(), noise(5, 200_000)
	for _, from := range x.modes {
		for _, to := range x.modes {
			x.put("source", body, from)
			before := x.Blobs.Prepared.Load()
			fromAlgorithm, fromCustomer, fromSum := from.customerKeyParams()
			algorithm, customer, sum := to.customerKeyParams()
			_, err := x.c.CopyObject(ctx, &s3.CopyObjectInput{
				Bucket: x.bucket, Key: aws.String("copy"), CopySource: aws.String(*x.bucket + "/source"), ServerSideEncryption: to.sse, SSEKMSKeyId: to.kmsKeyID,
				SSECustomerAlgorithm: algorithm, SSECustomerKey: customer, SSECustomerKeyMD5: sum,
				CopySourceSSECustomerAlgorithm: fromAlgorithm, CopySourceSSECustomerKey: fromCustomer, CopySourceSSECustomerKeyMD5: fromSum,
			})
			require.NoError(t, err, "%s to %s", from.name, to.name)
			if to.name == "plain" && from.name != "plain" { // A copy of an encrypted object stays encrypted, with SSE-S3.
				to = x.modes[1]
			}
			require.Equal(t, from.name == to.name, before == x.Blobs.Prepared.Load(), "%s to %s", from.name, to.name)
			_, err = x.c.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: x.bucket, Key: aws.String("source")})
			require.NoError(t, err)
			x.requireObject("copy", body, to)
		}
	}
}

// TestDefaultEncryption checks that a bucket's default encryption applies from the next request on,
// even at a gateway that has cached the bucket.
func TestDefaultEncryption(t *testing.T) {
	x := startSSEFixture(t)
	ctx := t.Context()
	set := func(rule types.ServerSideEncryptionRule) {
		t.Helper()
		_, err := x.c.PutBucketEncryption(ctx, &s3.PutBucketEncryptionInput{
			Bucket: x.bucket, ServerSideEncryptionConfiguration: &types.ServerSideEncryptionConfiguration{Rules: []types.ServerSideEncryptionRule{rule}},
		})
		require.NoError(t, err)
	}
	_, err := x.c.GetBucketEncryption(ctx, &s3.GetBucketEncryptionInput{Bucket: x.bucket})
	requireAPIError(t, err, "ServerSideEncryptionConfigurationNotFoundError", "")
	body := noise(1, 100_000)
	x.put("k", body, x.modes[0])
	x.requireObject("k", body, x.modes[0])
	for i, way := range []*sseMode{x.modes[1], x.modes[3], x.modes[2]} {
		set(types.ServerSideEncryptionRule{
			ApplyServerSideEncryptionByDefault: &types.ServerSideEncryptionByDefault{SSEAlgorithm: []types.ServerSideEncryption{"AES256", "aws:kms", "aws:kms"}[i], KMSMasterKeyID: way.kmsKeyID},
			BucketKeyEnabled:                   aws.Bool(true),
		})
		x.put("k", body, x.modes[0])
		x.requireObject("k", body, way)
		got, err := x.c.GetBucketEncryption(ctx, &s3.GetBucketEncryptionInput{Bucket: x.bucket})
		require.NoError(t, err)
		require.Equal(t, way.kmsKeyID, got.ServerSideEncryptionConfiguration.Rules[0].ApplyServerSideEncryptionByDefault.KMSMasterKeyID)
	}
	// Change the default through another gateway, so that the first gateway's cached bucket is stale.
	x.put("k", body, x.modes[0])
	doc := `<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>`
	perm := &inproc.Sender{Store: x.Store, T: t}
	require.Equal(t, "200", perm.Send(x.AnotherGateway(), inproc.Root, "PUT", "/bucket?encryption", doc))
	x.put("k", body, x.modes[0])
	x.requireObject("k", body, x.modes[1])
	for _, blocked := range []types.EncryptionType{"NONE", "SSE-C"} {
		want := &types.BlockedEncryptionTypes{EncryptionType: []types.EncryptionType{blocked}}
		set(types.ServerSideEncryptionRule{BlockedEncryptionTypes: want})
		got, err := x.c.GetBucketEncryption(ctx, &s3.GetBucketEncryptionInput{Bucket: x.bucket})
		require.NoError(t, err)
		require.Equal(t, want, got.ServerSideEncryptionConfiguration.Rules[0].BlockedEncryptionTypes)
	}
	algorithm, customer, sum := x.modes[4].customerKeyParams()
	_, err = x.c.PutObject(ctx, &s3.PutObjectInput{Bucket: x.bucket, Key: aws.String("k"), SSECustomerAlgorithm: algorithm, SSECustomerKey: customer, SSECustomerKeyMD5: sum})
	requireAPIError(t, err, "AccessDenied", "")
	_, err = x.c.DeleteBucketEncryption(ctx, &s3.DeleteBucketEncryptionInput{Bucket: x.bucket})
	require.NoError(t, err)
	x.put("k", body, x.modes[0])
	x.requireObject("k", body, x.modes[0])
}

// TestEncryptionErrors checks the S3 errors for wrong, missing or disabled keys and for invalid
// encryption headers.
func TestEncryptionErrors(t *testing.T) {
	x := startSSEFixture(t)
	root := inproc.Root
	key := func(b byte) []string {
		w := &sseMode{customerKey: bytes.Repeat([]byte{b}, 32)}
		_, k, sum := w.customerKeyParams()
		const p = "X-Amz-Server-Side-Encryption-Customer-"
		return []string{p + "Algorithm", "AES256", p + "Key", *k, p + "Key-MD5", *sum}
	}
	x.put("c", []byte("secret"), x.modes[4])
	x.put("s", []byte("secret"), x.modes[1])
	const sse = "X-Amz-Server-Side-Encryption"
	for _, c := range []struct {
		want, method, path string
		header             []string
	}{
		{"400 InvalidRequest", "GET", "/bucket/c", nil},
		{"400 InvalidRequest", "HEAD", "/bucket/c", nil},
		{inproc.Denied, "GET", "/bucket/c", key(9)},
		{inproc.Denied, "HEAD", "/bucket/c", key(9)},
		{"200", "GET", "/bucket/c", key(1)},
		{"400 InvalidRequest", "GET", "/bucket/s", key(1)},
		{"400 InvalidArgument", "GET", "/bucket/s", []string{sse, "AES256"}},
		{"400 InvalidArgument", "PUT", "/bucket/n", []string{sse, "aes512"}},
		{"400 InvalidArgument", "PUT", "/bucket/n", []string{sse, "AES256", sse + "-Aws-Kms-Key-Id", "x"}},
		{"400 InvalidArgument", "PUT", "/bucket/n", append(key(1), sse, "AES256")},
		{"400 InvalidArgument", "PUT", "/bucket/n", key(1)[:4]},
		{"400 InvalidArgument", "PUT", "/bucket/n", key(1)[2:]},
		{"400 InvalidArgument", "PUT", "/bucket/n", append(key(1)[:4:4], key(2)[4:]...)},
		{"400 InvalidEncryptionAlgorithmError", "PUT", "/bucket/n", append([]string{sse + "-Customer-Algorithm", "DES"}, key(1)[2:]...)},
		{"400 KMS.NotFoundException", "PUT", "/bucket/n", []string{sse, "aws:kms", sse + "-Aws-Kms-Key-Id", "alias/none"}},
		{"200", "PUT", "/bucket/n", []string{sse, "aws:kms", sse + "-Aws-Kms-Key-Id", "alias/invoices", sse + "-Context", base64.StdEncoding.EncodeToString([]byte(`{"a":"b"}`))}},
		{"200", "GET", "/bucket/n", nil},
		{"400 InvalidArgument", "PUT", "/bucket/n", []string{sse, "aws:kms", sse + "-Context", "e30"}},
	} {
		require.Equal(t, c.want, sendAs(x.Store, root, c.method, c.path, "text", c.header...), "%s %s %v", c.method, c.path, c.header)
	}
	require.NoError(t, inproc.CallKMS(x.Store, "DisableKey", `{"KeyId":"invoices"}`, nil))
	require.Equal(t, "400 KMS.DisabledException", sendAs(x.Store, root, "GET", "/bucket/n", ""))
	require.NoError(t, inproc.CallKMS(x.Store, "EnableKey", `{"KeyId":"invoices"}`, nil))
	require.Equal(t, "200", sendAs(x.Store, root, "GET", "/bucket/n", ""))

	// Reading an SSE-KMS object also needs the kms:Decrypt permission.
	ann := x.CreateUser(root, "ann", inproc.Allows("s3:GetObject", "arn:aws:s3:::bucket/*"))
	require.Equal(t, inproc.Denied, sendAs(x.Store, ann, "GET", "/bucket/n", ""))
	_, why := (&inproc.Sender{Store: x.Store, T: t}).Do(x.URL, ann, "GET", "/bucket/n", "")
	require.Contains(t, string(why), "user/ann is not authorized to perform: kms:Decrypt on resource: arn:aws:kms:")
	require.Equal(t, "200", sendAs(x.Store, ann, "GET", "/bucket/s", ""))
	bob := x.CreateUser(root, "bob", `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:GetObject","kms:Decrypt"],"Resource":"*"}]}`)
	require.Equal(t, "200", sendAs(x.Store, bob, "GET", "/bucket/n", ""))
}

// TestKMSKeyAccessByServicesAndOtherAccounts checks that an internal service, such as log delivery,
// can use the KMS keys of the bucket's owner. A caller who may not use a key cannot learn whether
// the key exists.
func TestKMSKeyAccessByServicesAndOtherAccounts(t *testing.T) {
	x := startSSEFixture(t)
	owner := x.Directory.ByKey(inproc.RootKey)
	arn, err := x.Keys.Master(t.Context(), &objects.Ask{Who: iam.LogService}, owner.CanonicalID, "alias/invoices", false)
	require.NoError(t, err)
	require.Equal(t, *x.modes[3].kmsKeyID, arn)
	for _, name := range []string{"invoices", "none"} {
		name = "arn:aws:kms:us-east-1:" + owner.AccountID + ":alias/" + name
		_, err = x.Keys.Master(t.Context(), &objects.Ask{Who: iam.StoredAccount("333333333333")}, owner.CanonicalID, name, false)
		require.True(t, errs.Is(err, errs.AccessDenied), "%v", err)
		require.Contains(t, err.Error(), name)
	}
}

func sendAs(p *inproc.Store, who inproc.Caller, method, target, body string, header ...string) string {
	x := &inproc.Sender{Store: p, T: p.T}
	return x.Send(p.URL, who, method, target, body, header...)
}

// TestTamperedEncryptedBlocksAreNeverServed checks that encrypted blocks that were swapped,
// repeated, changed or cut off on a volume are never sent to a client, even though the volume's
// checksums are valid.
func TestTamperedEncryptedBlocksAreNeverServed(t *testing.T) {
	x := startSSEFixture(t)
	const stored = object.SealedBlockBytes + object.SealTagBytes
	body := noise(4, 3*object.SealedBlockBytes+100)
	for name, change := range map[string]func(b []byte) []byte{
		"exchanged": func(b []byte) []byte { return slices.Concat(b[stored:2*stored], b[:stored], b[2*stored:]) },
		"repeated":  func(b []byte) []byte { return slices.Concat(b[:stored], b[:stored], b[2*stored:]) },
		"a bit":     func(b []byte) []byte { b[stored] ^= 1; return b },
		"cut off":   func(b []byte) []byte { return b[:3*stored] },
	} {
		x.Blobs.Change = change
		x.put(name, body, x.modes[1])
		x.Blobs.Change = nil
		got, _, err := x.get(name, fmt.Sprintf("bytes=%d-", object.SealedBlockBytes), x.modes[1])
		require.Error(t, err, name)
		require.Less(t, len(got), len(body)-object.SealedBlockBytes, name)
		require.True(t, bytes.HasPrefix(body[object.SealedBlockBytes:], got), name)
	}
}

// TestKeyRingRotationKeepsObjectsReadable checks that after a rotation of the key ring, the
// existing data keys are re-encrypted, old objects stay readable, and new objects use a new data
// key.
func TestKeyRingRotationKeepsObjectsReadable(t *testing.T) {
	x := startSSEFixture(t)
	x.put("k", []byte("text"), x.modes[1])
	before, err := x.Keys.Newest(t.Context(), "")
	require.NoError(t, err)
	// The creation times of keys are compared in milliseconds, so wait for the next millisecond before
	// rotating.
	made := time.Now().UnixMilli()
	require.Eventually(t, func() bool { return time.Now().UnixMilli() > made }, time.Minute, time.Millisecond)
	ring := x.Ring
	require.NoError(t, ring.Rotate(t.Context(), false))
	ctx := t.Context()
	harness.Eventually(t, time.Minute, "the keys are sealed anew", func() error {
		st, err := ring.Status(ctx)
		if err == nil && (len(st.Keys) != 2 || st.Keys[0].DataKeys > 0 || st.Keys[1].DataKeys == 0) {
			err = fmt.Errorf("%+v", st)
		}
		return err
	})
	x.Keys.Forget()
	x.requireObject("k", []byte("text"), x.modes[1])
	after, err := x.Keys.Newest(t.Context(), "")
	require.NoError(t, err)
	require.NotEqual(t, before.ID, after.ID)
	x.put("k2", []byte("text"), x.modes[1])
	x.requireObject("k2", []byte("text"), x.modes[1])
}
