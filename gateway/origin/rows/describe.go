// Package rows turns the versions in a MinIO folder into the rows that minikv stores, and decides
// what becomes of a key with losses. The import command and the origin of a bucket share it. Begin
// with [Import].
package rows

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"unicode/utf8"

	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/internal/digest"
	"minikv/internal/errs"
	"minikv/internal/minio/miniofolder"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Describe returns a version in minikv's terms. With a loss, the row is fit only for a listing.
func Describe(v *miniofolder.Version) (object.ImportedVersion, *miniofolder.Loss) {
	row := &metapb.ObjectRow{Uuid: v.UUID, NullVersion: v.UUID == nil, DeleteMarker: v.DeleteMarker, ModifiedMs: v.Modified.UnixMilli()}
	out := object.ImportedVersion{Row: row}
	if v.DeleteMarker {
		return out, v.Loss
	}
	out.KMSKey = v.KMSKey
	out.ETagIsMD5 = v.ETagIsMD5
	out.Open = v.Open
	etag, valid := digest.ParseETag(`"` + v.ETag + `"`)
	row.Etag, row.EtagParts = etag.Sum[:], etag.Parts
	row.Size = uint64(v.Size)
	row.Parts = uint32(len(v.Parts))
	row.Checksum = objects.ProtoChecksum(v.Checksum)
	row.Seal = sealOf(v)
	var offset uint64
	for _, p := range v.Parts {
		part := &metapb.PartRow{Number: uint32(p.Number), Offset: offset, Size: uint64(p.Size), Completed: true}
		if !p.Checksum.IsZero() {
			part.Checksums = []*metapb.Checksum{objects.ProtoChecksum(p.Checksum)}
		}
		out.Parts = append(out.Parts, part)
		offset += part.Size
	}
	err := setHeaders(row, v.Header)
	if slices.ContainsFunc(v.Parts, func(p miniofolder.Part) bool { return p.Size > object.PartBytesMax }) {
		err = fmt.Errorf("a part has more than %d GiB", object.PartBytesMax>>30)
	}
	if !valid {
		err = fmt.Errorf("the ETag %q does not have the form of an MD5", v.ETag)
	}
	return out, cmp.Or(v.Loss, unsupported(err))
}

func unsupported(err error) *miniofolder.Loss {
	if err == nil {
		return nil
	}
	return &miniofolder.Loss{Property: miniofolder.LostUnsupported, Reason: errs.Plain(err)}
}

func sealOf(v *miniofolder.Version) *metapb.Seal {
	switch v.Encryption {
	case "SSE-S3":
		return &metapb.Seal{Kind: object.SealedByStore}
	case "SSE-KMS":
		var context []byte
		if len(v.KMSContext) > 0 {
			context, _ = json.Marshal(v.KMSContext) // a map of strings always encodes
		}
		return &metapb.Seal{Kind: object.SealedByMaster, Context: string(context)}
	}
	return nil
}

func setHeaders(row *metapb.ObjectRow, h http.Header) error {
	metadata, err := s3.ParseMetadata(h)
	if err != nil {
		return err
	}
	row.Attributes = objects.AttributesOf(&metadata)
	// MinIO accepts tags that S3 refuses, such as aws:name, which must not cost the object.
	tags, err := s3.ParseQuery(h.Get("X-Amz-Tagging"))
	if err != nil {
		return err
	}
	for _, tag := range tags {
		if len(tags) > object.TagsMax || !utf8.ValidString(tag.Name+" "+tag.Value) ||
			utf8.RuneCountInString(tag.Name) > object.TagKeyMax || utf8.RuneCountInString(tag.Value) > object.TagValueMax {
			return errors.New("it has too many tags, or one that is too long or not UTF-8")
		}
		row.Tags = append(row.Tags, &metapb.Pair{Name: tag.Name, Value: tag.Value})
	}
	upper := http.Header{} // MinIO accepts these values in any case
	for name := range h {
		if strings.HasPrefix(name, "X-Amz-Object-Lock-") {
			upper.Set(name, strings.ToUpper(h.Get(name)))
		}
	}
	lock, err := s3.ParseLockHeaders(upper)
	if lock != (s3.ObjectLock{}) {
		row.Lock = &metapb.Lock{Mode: lock.Mode, UntilMs: lock.UntilMS, Hold: lock.Hold}
	}
	return err
}
