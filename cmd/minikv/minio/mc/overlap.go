package mc

import (
	"context"
	"errors"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"minikv/cmd/minikv/objectcmd"
)

// id returns a string that is the same for all names of one file or object. It leaves out the
// store, because two aliases with different URLs can lead to the same store.
func (p place) id() string {
	if p.store != nil {
		return p.bucket + "/" + p.key
	}
	if resolved, err := objectcmd.ResolveParent(p.key); err == nil {
		return resolved
	}
	return p.key // The copy will report the error.
}

// prefixID returns the common prefix of the IDs of all files or objects below a place.
func (p place) prefixID() string {
	if p.store == nil {
		if resolved, err := objectcmd.Resolve(p.key); err == nil {
			return resolved
		}
	}
	return p.id()
}

// nested reports whether one argument, as written, is equal to the other or lies inside it. MinIO's
// mc refuses such a move. It does run a move whose arguments overlap under different names, and
// runOrdered handles that case.
func nested(a, b place) bool { return objectcmd.Nested(a.arg, b.arg) }

// sameBucket reports whether an object and a place with the same bucket name and key are in the
// same store. If the place holds an identical object, sameBucket starts a multipart upload through
// one alias and looks for it through the other. If that test fails, it returns true.
func sameBucket(ctx context.Context, from item, to place) bool {
	if from.store.URL == to.store.URL {
		return true
	}
	there, err := to.head(ctx, "")
	if errors.Is(err, errNoObject) {
		return false
	}
	if err == nil {
		sameETag := strings.Trim(aws.ToString(there.ETag), `"`) == from.etag
		sameTime := aws.ToTime(there.LastModified).Unix() == from.modified.Unix()
		if !sameETag || !sameTime {
			return false
		}
	}
	upload, err := to.store.s3.CreateMultipartUpload(ctx, &s3.CreateMultipartUploadInput{Bucket: &to.bucket, Key: &to.key})
	if err != nil {
		return true
	}
	// The error is ignored, because a leftover empty upload holds no data.
	defer func() {
		_, _ = to.store.s3.AbortMultipartUpload(ctx, &s3.AbortMultipartUploadInput{Bucket: &to.bucket, Key: &to.key, UploadId: upload.UploadId})
	}()
	_, err = from.store.s3.ListParts(ctx, &s3.ListPartsInput{Bucket: &from.bucket, Key: &from.key, UploadId: upload.UploadId})
	return errorCode(err) != "NoSuchUpload" && errorCode(err) != "InvalidArgument"
}
