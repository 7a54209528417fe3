package objectcmd

import (
	"context"
	"net/http"
	"path"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"minikv/internal/client/s3client"
	"minikv/internal/object"
)

func overlap(a, b string) bool { return strings.HasPrefix(a, b) || strings.HasPrefix(b, a) }

// Nested reports whether one folder, as written, is equal to the other or lies inside it.
func Nested(a, b string) bool {
	return overlap(Path{Key: a}.folder().Key, Path{Key: b}.folder().Key)
}

// overlaps reports whether a recursive copy could write among its sources, or a move onto its
// source. meaning returns the key that the bucket uses for a key as it is written.
func (c *Copy) overlaps(from Path, meaning func(string) string) bool {
	switch {
	case from.isLocal() || from.Bucket != c.Target.Bucket:
		return false
	case c.Recursive:
		return Nested(meaning(from.Key), meaning(c.Target.Key))
	}
	return c.Mode == Move && meaning(from.Key) == meaning(c.targetOf(path.Base(from.Key)).Key)
}

func asWritten(key string) string { return key }

func withoutLeadingSlashes(key string) string {
	return strings.TrimLeft(object.DropLeadingSlashes(key), "/")
}

// checkOverlap refuses the overlaps that the arguments alone reveal.
func (c *Copy) checkOverlap(from Path) error {
	if c.overlaps(from, asWritten) {
		return usagef("%q and %q overlap, so copies could overwrite sources; "+
			"choose a target that neither contains the source nor is in it", from, c.Target)
	}
	live := Path{Bucket: object.BucketOf(from.Bucket), Key: from.Key}
	switch {
	case live.Bucket == from.Bucket:
	case c.Mode == Move:
		return usagef("%q shows a past moment, from which nothing can be deleted; use minikv cp", from)
	case c.Mode == Sync && c.overlaps(live, asWritten):
		return usagef("%q and %q overlap, because one is a past moment of the other; use minikv undo restore", from, c.Target)
	}
	return nil
}

// checkSlashes refuses an overlap that a dropped leading slash hides. In a bucket that keeps
// leading slashes, the same arguments name different keys.
func (s *Store) checkSlashes(ctx context.Context, c *Copy, from Path) error {
	if !c.overlaps(from, withoutLeadingSlashes) {
		return nil
	}
	if c.Recursive {
		from = from.folder()
	}
	// Any existing object shows the bucket's rule.
	page, err := s.bucket(from.Bucket).List(s3client.ListOptions{Prefix: withoutLeadingSlashes(from.Key), PageSize: 1}).Next(ctx)
	if err != nil || len(page) == 0 {
		return err
	}
	drops, err := MeansOtherKey(ctx, s.client.SDK, Path{Bucket: from.Bucket, Key: "/" + page[0].Key})
	if err != nil || !drops {
		return err
	}
	return usagef("%q and %q overlap, because the bucket drops leading slashes; choose another target", from, c.Target)
}

// MeansOtherKey reports whether p has a leading slash, and an object that is not listed under it.
func MeansOtherKey(ctx context.Context, client *s3.Client, p Path) (bool, error) {
	if !object.HasLeadingSlash(p.Key) {
		return false, nil
	}
	_, err := client.HeadObject(ctx, &s3.HeadObjectInput{Bucket: &p.Bucket, Key: &p.Key})
	if s3client.Status(err) == http.StatusNotFound {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	// With a page of one key, MinIO would look the prefix up as an object.
	in := &s3.ListObjectsV2Input{Bucket: &p.Bucket, Prefix: &p.Key, MaxKeys: aws.Int32(2), EncodingType: types.EncodingTypeUrl}
	page, err := client.ListObjectsV2(ctx, in)
	if err != nil {
		return false, err
	}
	return len(page.Contents) == 0, nil
}
