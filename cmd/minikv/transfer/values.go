package transfer

// This file computes the canonical values of object properties, because servers return the same
// value in different spellings.

import (
	"fmt"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
)

func metadataOf(o *Object) string {
	all := url.Values{}
	for name, value := range o.Metadata {
		if decoded, err := new(mime.WordDecoder).DecodeHeader(value); err == nil {
			value = decoded
		}
		if name != markName && name != timeName {
			all.Set(name, strings.TrimSpace(value))
		}
	}
	return all.Encode()
}

func mtimeOf(o *Object) string { return o.Metadata[timeName] }

func headersOf(o *Object) string {
	h := o.Headers
	if h.ContentType == "binary/octet-stream" || h.ContentType == "application/octet-stream" {
		h.ContentType = "" // Servers use these types when the client sets none.
	}
	encodings := strings.FieldsFunc(h.ContentEncoding, func(r rune) bool { return r == ',' || r == ' ' })
	encodings = slices.DeleteFunc(encodings, func(e string) bool { return strings.EqualFold(e, "aws-chunked") })
	if !h.Expires.IsZero() {
		h.ExpiresText = h.Expires.UTC().Format(http.TimeFormat)
	}
	return strings.TrimRight(strings.Join([]string{
		h.ContentType, strings.Join(encodings, ","), h.ContentDisposition, h.ContentLanguage, h.CacheControl, h.ExpiresText, h.Redirect,
	}, "\n"), "\n")
}

func classOf(o *Object) string {
	if o.Headers.StorageClass == "STANDARD" {
		return ""
	}
	return o.Headers.StorageClass
}

// encryptedOf returns "encrypted" or "". It ignores the algorithm, because a target may support
// only one of SSE-S3 and SSE-KMS.
func encryptedOf(o *Object) string {
	if o.Encryption.Algorithm == "" {
		return ""
	}
	return "encrypted"
}

func tagsOf(o *Object) string {
	tags, err := url.ParseQuery(o.Tags)
	if err != nil {
		return o.Tags
	}
	return tags.Encode()
}

// retentionOf returns the mode and the end of an object's retention, or "" if there is none. It
// ignores an expired retention, because no server accepts a date in the past.
func retentionOf(o *Object) string {
	if o.Lock.Mode == "" || o.Lock.Until.Before(time.Now()) {
		return ""
	}
	return fmt.Sprint(o.Lock.Mode, " ", o.Lock.Until.Unix())
}

// retainsLonger reports whether the retention of src is at least as long and as strict as that of
// dst.
func retainsLonger(src, dst *Object) bool {
	if retentionOf(src) == "" || retentionOf(dst) == "" {
		return retentionOf(dst) == ""
	}
	return !src.Lock.Until.Before(dst.Lock.Until) && (src.Lock.Mode == dst.Lock.Mode || src.Lock.Mode == "COMPLIANCE")
}

func checkPlaintext(src, dst *Object) string {
	if src.Encryption.Algorithm != "" && dst.file != "" {
		return "the objects are encrypted at the source, but exported files are not; import encrypts them again"
	}
	return ""
}

// checkETag returns the reason for a loss if the copy has a different ETag than the source. It
// accepts the difference if the source's ETag is random, which is the case for an encrypted object
// and for a single-part object whose ETag is not its MD5.
func checkETag(src, dst *Object) string {
	m := markOf(dst)
	switch {
	case src.ETag == dst.ETag, src.ETag == "", dst.ETag == "", src.Encryption.Algorithm != "", m.source() == "":
		return ""
	case src.parts() > 0:
		return "the copy has another ETag: the source does not report the part sizes, or the target refuses them or computes other ETags"
	case m.fields.Has(fieldETag):
		return "the copy has another ETag: the target computes ETags in another way, as with a default of SSE-KMS"
	}
	return ""
}

// checkChecksums compares the full-object checksums that both sides have. It returns the reason for
// a loss, or "".
func checkChecksums(src, dst *Object) string {
	if !src.checksumsCoverAllBytes() || !dst.checksumsCoverAllBytes() {
		return ""
	}
	a, b := src.Checksums, dst.Checksums
	pairs := [][2]*string{{a.CRC32, b.CRC32}, {a.CRC32C, b.CRC32C}, {a.CRC64NVME, b.CRC64NVME}, {a.SHA1, b.SHA1}, {a.SHA256, b.SHA256}}
	for _, sums := range pairs {
		if sums[0] != nil && sums[1] != nil && *sums[0] != *sums[1] {
			return fmt.Sprintf("the source has the checksum %s and the copy %s: delete the copy and run the command again", *sums[0], *sums[1])
		}
	}
	return ""
}
