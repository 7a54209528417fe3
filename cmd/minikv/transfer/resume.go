package transfer

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"minikv/internal/client/s3client"
)

// pendingUpload describes a multipart upload that is in progress. It is saved in the user's cache
// directory until the upload ends, so that the run after a killed one sends only the missing parts.
type pendingUpload struct {
	Upload   string    `json:"upload"`
	ETag     string    `json:"etag"`
	Modified time.Time `json:"modified"`
	Parts    []int64   `json:"parts"`
	Mark     string    `json:"mark"` // the object's mark, which covers the properties of the upload

	file string // path of the cache file; empty if it could not be saved
}

// cacheFile returns the path of a file in the user's cache directory, or "" if the user has no such
// directory.
func (s *S3) cacheFile(kind, bucket, key string) string {
	dir, err := os.UserCacheDir()
	if err != nil {
		return ""
	}
	sum := sha256.Sum256([]byte(strings.Join([]string{s.url.String(), bucket, key}, "\x00")))
	return filepath.Join(dir, "minikv", kind, hex.EncodeToString(sum[:16]))
}

// resume returns the multipart upload that an earlier run began for the object, and the ETags of
// its uploaded parts by index. It returns nil if there is no such upload, and aborts an upload that
// no longer matches the object.
func (s *S3) resume(ctx context.Context, bucket string, o *Object) (*pendingUpload, map[int]string) {
	u := &pendingUpload{file: s.cacheFile("uploads", bucket, o.Key)}
	b, err := os.ReadFile(u.file)
	if err != nil || json.Unmarshal(b, u) != nil || u.Upload == "" {
		return nil, nil
	}
	parts := map[int]string{}
	if nonce := markOf(&Object{Entry: o.Entry, Metadata: map[string]string{markName: u.Mark}}).fields.Get(fieldNonce); nonce != "" {
		o.nonce = nonce
	}
	markedMetadata(o)
	if same := u.ETag == o.ETag && u.Modified.Equal(o.Modified) && slices.Equal(u.Parts, o.Parts) && u.Mark == o.mark; !same || o.ETag == "" {
		s.abandon(ctx, bucket, o.Key, u)
		return nil, nil
	}
	pages := s3.NewListPartsPaginator(s.client.SDK, &s3.ListPartsInput{Bucket: &bucket, Key: &o.Key, UploadId: &u.Upload})
	for pages.HasMorePages() {
		page, err := pages.NextPage(ctx, s.client.At(ctx, bucket))
		if err != nil { // Assume that the upload no longer exists.
			u.forget()
			return nil, nil
		}
		for _, p := range page.Parts {
			if i := int(aws.ToInt32(p.PartNumber)) - 1; i >= 0 && i < len(o.Parts) && aws.ToInt64(p.Size) == o.Parts[i] {
				parts[i] = s3client.PlainETag(aws.ToString(p.ETag))
			}
		}
	}
	return u, parts
}

// remember saves a new upload in the cache directory. It ignores errors, whose only effect is that
// a killed run has to send all parts again.
func (s *S3) remember(bucket string, o *Object, upload string) *pendingUpload {
	u := &pendingUpload{Upload: upload, ETag: o.ETag, Modified: o.Modified, Parts: o.Parts, Mark: o.mark}
	file := s.cacheFile("uploads", bucket, o.Key)
	b, err := json.Marshal(u)
	if err != nil || file == "" {
		return u
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return u
	}
	if err := os.WriteFile(file, b, 0o600); err != nil {
		return u
	}
	u.file = file
	return u
}

func (u *pendingUpload) forget() { _ = os.Remove(u.file) }

// abandon aborts a multipart upload to free its space, and removes its cache file.
func (s *S3) abandon(ctx context.Context, bucket, key string, u *pendingUpload) {
	_ = s.bucket(bucket).Abort(ctx, &s3client.Upload{Key: key}, u.Upload)
	u.forget()
}
