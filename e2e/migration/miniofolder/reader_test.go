//go:build e2e && long

package miniofolder

import (
	"crypto/md5"
	"fmt"
	"io"
	"net/url"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/internal/minio/miniofolder"
)

func (f folder) open(t *testing.T) *miniofolder.Deployment {
	d, err := miniofolder.Open(f.paths(), miniofolder.Secrets{KMSKey: f.kmsKey})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, d.Close()) })
	return d
}

// read returns what package miniofolder finds, in the form of answers.keys.
func (f folder) read(t *testing.T) map[string][]version {
	d, keys := f.open(t), map[string][]version{}
	buckets, err := d.Buckets()
	require.NoError(t, err)
	for _, bucket := range buckets {
		for k, err := range d.List(bucket, miniofolder.ListOptions{Versions: true}) {
			require.NoError(t, err)
			path := bucket + "/" + k.Name
			require.Nil(t, k.Loss, path)
			found, err := d.Lookup(bucket, k.Name)
			require.NoError(t, err)
			require.Len(t, found.Versions, len(k.Versions), path)
			for _, v := range k.Versions {
				require.Nil(t, v.Loss, path)
				keys[path] = append(keys[path], readVersion(t, path, v))
			}
		}
	}
	return keys
}

func readVersion(t *testing.T, path string, from *miniofolder.Version) version {
	v := newVersion(from.ID(), from.DeleteMarker, from.Modified, from.ETag, from.Size)
	if from.DeleteMarker {
		return v
	}
	read := func(offset, length int64) []byte {
		r, err := from.Open(offset, length)
		require.NoError(t, err, path)
		defer r.Close()
		data, err := io.ReadAll(r)
		require.NoError(t, err, path)
		return data
	}
	data, h := read(0, from.Size), from.Header.Clone()
	tags, err := url.ParseQuery(h.Get("X-Amz-Tagging"))
	require.NoError(t, err)
	v["data"], v["tags"] = hashOf(data), tags.Encode()
	h.Set(from.Checksum.Algorithm.Header(), from.Checksum.String())
	h.Set("X-Amz-Server-Side-Encryption", map[string]string{"SSE-S3": "AES256", "SSE-KMS": "aws:kms"}[from.Encryption])
	h.Set("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id", from.KMSKey)
	v.addHeaders(h)
	v.addRanges(from.Size, read)
	if from.Parts != nil && from.Size > 0 {
		v["first part"] = fmt.Sprint(from.Parts[0].Size)
	}
	if from.ETagIsMD5 {
		assert.Equal(t, from.ETag, fmt.Sprintf("%x", md5.Sum(data)), path)
	}
	return v
}
