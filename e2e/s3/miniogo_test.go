//go:build e2e

package s3

import (
	"bytes"
	"fmt"
	"io"
	"mime/multipart"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"
	"github.com/minio/minio-go/v7/pkg/tags"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

func TestMinioGo(t *testing.T) {
	t.Parallel()
	bothTransports(t, func(t *testing.T, n *harness.Node) {
		c, bucket := n.Minio(t), n.Bucket(t)
		ctx := t.Context()
		ok, err := c.BucketExists(ctx, bucket)
		require.NoError(t, err)
		require.True(t, ok)
		for _, size := range []int{0, 1, 5 << 20, 20 << 20} {
			body := harness.Noise(uint64(size), size)
			key := fmt.Sprintf("m/%d ü+%%", size)
			info, err := c.PutObject(ctx, bucket, key, bytes.NewReader(body), int64(size), minio.PutObjectOptions{
				ContentType: "text/plain", UserMetadata: map[string]string{"Color": "blue"}, PartSize: 5 << 20, SendContentMd5: true})
			require.NoError(t, err, key)
			require.Equal(t, int64(size), info.Size)
			obj, err := c.GetObject(ctx, bucket, key, minio.GetObjectOptions{})
			require.NoError(t, err)
			got, err := io.ReadAll(obj)
			require.NoError(t, err)
			require.True(t, bytes.Equal(body, got), key)
			st, err := c.StatObject(ctx, bucket, key, minio.StatObjectOptions{})
			require.NoError(t, err)
			require.Equal(t, "blue", st.UserMetadata["Color"])
			require.Equal(t, "text/plain", st.ContentType)
		}
		trailing := n.Minio(t, func(o *minio.Options) { o.TrailingHeaders = true })
		for _, size := range []int{0, 1, 6 << 20} {
			body := harness.Noise(uint64(size), size)
			_, err := trailing.PutObject(ctx, bucket, "trailing", bytes.NewReader(body), int64(size), minio.PutObjectOptions{PartSize: 5 << 20})
			require.NoError(t, err, size)
			require.True(t, bytes.Equal(body, harness.Get(t, n.AWS(), bucket, "trailing")))
		}
		require.NoError(t, c.RemoveObject(ctx, bucket, "trailing", minio.RemoveObjectOptions{}))
		seals := []encrypt.ServerSide{encrypt.NewSSE()}
		if n.CA != nil {
			own, err := encrypt.NewSSEC(bytes.Repeat([]byte{7}, 32))
			require.NoError(t, err)
			seals = append(seals, own)
		}
		for _, seal := range seals {
			body := harness.Noise(5, 6<<20)
			_, err := c.PutObject(ctx, bucket, "sealed", bytes.NewReader(body), int64(len(body)), minio.PutObjectOptions{PartSize: 5 << 20, ServerSideEncryption: seal})
			require.NoError(t, err, seal.Type())
			opt := minio.GetObjectOptions{}
			if seal.Type() == encrypt.SSEC {
				opt.ServerSideEncryption = seal
			}
			obj, err := c.GetObject(ctx, bucket, "sealed", opt)
			require.NoError(t, err)
			got, err := io.ReadAll(obj)
			require.NoError(t, err, seal.Type())
			require.True(t, bytes.Equal(body, got), seal.Type())
		}
		require.NoError(t, c.RemoveObject(ctx, bucket, "sealed", minio.RemoveObjectOptions{}))
		// minio-go sends a stream of unknown length as a multipart upload.
		body := harness.Noise(77, 11<<20)
		_, err = c.PutObject(ctx, bucket, "stream", io.MultiReader(bytes.NewReader(body)), -1, minio.PutObjectOptions{PartSize: 5 << 20})
		require.NoError(t, err)
		var keys []string
		for o := range c.ListObjects(ctx, bucket, minio.ListObjectsOptions{Recursive: true, MaxKeys: 2, WithMetadata: true}) { // `mc find` lists with metadata in the same way.
			require.NoError(t, o.Err)
			keys = append(keys, o.Key)
			if strings.HasPrefix(o.Key, "m/") {
				require.Equal(t, "blue", o.UserMetadata["X-Amz-Meta-Color"])
			}
		}
		require.Len(t, keys, 5)

		tg, err := tags.NewTags(map[string]string{"a": "b"}, true)
		require.NoError(t, err)
		require.NoError(t, c.PutObjectTagging(ctx, bucket, "stream", tg, minio.PutObjectTaggingOptions{}))
		back, err := c.GetObjectTagging(ctx, bucket, "stream", minio.GetObjectTaggingOptions{})
		require.NoError(t, err)
		require.Equal(t, tg.ToMap(), back.ToMap())

		dst := minio.CopyDestOptions{Bucket: bucket, Object: "composed"}
		_, err = c.ComposeObject(ctx, dst, minio.CopySrcOptions{Bucket: bucket, Object: "stream"},
			minio.CopySrcOptions{Bucket: bucket, Object: "stream"})
		require.NoError(t, err)
		obj, err := c.GetObject(ctx, bucket, "composed", minio.GetObjectOptions{})
		require.NoError(t, err)
		got, err := io.ReadAll(obj)
		require.NoError(t, err)
		require.True(t, bytes.Equal(append(append([]byte{}, body...), body...), got))

		postByPolicy(t, n, c, bucket)
		objects := make(chan minio.ObjectInfo)
		go func() {
			defer close(objects)
			for o := range c.ListObjects(ctx, bucket, minio.ListObjectsOptions{Recursive: true}) {
				objects <- o
			}
		}()
		for e := range c.RemoveObjects(ctx, bucket, objects, minio.RemoveObjectsOptions{}) {
			require.NoError(t, e.Err)
		}
		require.NoError(t, c.RemoveBucket(ctx, bucket))
	})
}

// postByPolicy uploads files as a browser does with an HTML form, using a POST policy that minio-go
// has signed.
func postByPolicy(t *testing.T, n *harness.Node, c *minio.Client, bucket string) {
	p := minio.NewPostPolicy()
	require.NoError(t, p.SetBucket(bucket))
	require.NoError(t, p.SetKeyStartsWith("form/"))
	require.NoError(t, p.SetExpires(time.Now().Add(time.Hour)))
	require.NoError(t, p.SetContentType("image/png"))
	require.NoError(t, p.SetContentLengthRange(1, 8<<20))
	require.NoError(t, p.SetSuccessStatusAction("201"))
	require.NoError(t, p.SetUserMetadata("color", "blue"))
	to, fields, err := c.PresignedPostPolicy(t.Context(), p)
	require.NoError(t, err)
	send := func(key string, file []byte) int {
		var body bytes.Buffer
		w := multipart.NewWriter(&body)
		fields["key"] = key
		for name, value := range fields {
			require.NoError(t, w.WriteField(name, value))
		}
		part, err := w.CreateFormFile("file", "ü.png")
		require.NoError(t, err)
		_, _ = part.Write(file) // A write to a bytes.Buffer cannot fail.
		require.NoError(t, w.Close())
		a, err := n.HTTPClient().Post(to.String(), w.FormDataContentType(), &body)
		require.NoError(t, err)
		defer a.Body.Close()
		return a.StatusCode
	}
	file := harness.Noise(5, 7<<20)
	require.Equal(t, 201, send("form/${filename}", file))
	require.Equal(t, 403, send("other/${filename}", file))
	require.Equal(t, 400, send("form/large", harness.Noise(6, 9<<20)))
	o, err := c.GetObject(t.Context(), bucket, "form/ü.png", minio.GetObjectOptions{})
	require.NoError(t, err)
	got, err := io.ReadAll(o)
	require.NoError(t, err)
	require.True(t, bytes.Equal(file, got))
	st, err := o.Stat()
	require.NoError(t, err)
	require.Equal(t, "image/png blue", st.ContentType+" "+st.UserMetadata["Color"])
	_, err = c.StatObject(t.Context(), bucket, "form/large", minio.StatObjectOptions{})
	require.Error(t, err)
}
