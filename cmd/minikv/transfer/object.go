package transfer

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// Entry is an object, a version or a delete marker, as listings show it.
type Entry struct {
	Key      string
	Version  string // version ID; empty for the newest version
	Size     int64
	ETag     string // without quotes; empty if unknown, as for a plain file
	Modified time.Time
	Marker   bool
	Latest   bool
}

// sameContent reports whether two entries are both delete markers, or are objects with the same
// size and the same known ETag.
func (e Entry) sameContent(o Entry) bool {
	if e.Marker || o.Marker {
		return e.Marker == o.Marker
	}
	return e.Size == o.Size && e.ETag != "" && e.ETag == o.ETag
}

// sameSize is like sameContent but ignores the ETags. It is for entries whose ETags cannot be
// compared.
func (e Entry) sameSize(o Entry) bool { return e.Marker == o.Marker && (e.Marker || e.Size == o.Size) }

// parts returns the number of parts according to the ETag's suffix, or 0 if the object was not a
// multipart upload.
func (e Entry) parts() int {
	if _, n, ok := strings.Cut(e.ETag, "-"); ok {
		if n, err := strconv.Atoi(n); err == nil && n > 0 {
			return n
		}
	}
	return 0
}

// Object is an Entry with the object's properties, such as its headers, metadata and tags.
type Object struct {
	Entry
	Headers  Headers
	Metadata map[string]string // names in lower case
	Tags     string            // encoded as a URL query string
	Parts    []int64           // sizes of the parts to upload; empty for a single-part upload
	First    int64             // length of the body that Store.Open returned
	// Odd means that the ETag is not derived from MD5 digests, so another server cannot reproduce it.
	Odd       bool
	Checksums Checksums
	Lock      Lock

	ACL        string // one grant per line; see acl.go
	Encryption Encryption

	unread        map[string]error // errors from reading properties, by property name
	tagCount      int              // from the X-Amz-Tagging-Count response header
	storedVersion string           // from the X-Amz-Version-Id response header

	file   string // the path, if the object is a file
	bare   bool   // the object is a file without a sidecar, and so without properties
	damage error  // not nil if the object is a damaged exported file

	source, nonce, listedETag string // inputs for the mark of the copy; see markedMetadata
	mark                      string // the mark that was computed for the copy
}

func (o *Object) cannotRead(property string, err error) {
	if o.unread == nil {
		o.unread = map[string]error{}
	}
	o.unread[property] = err
}

// identity returns a string that distinguishes this object from others that were stored under the
// same key.
func (o *Object) identity() string {
	if m := markOf(o); m.source() != "" {
		return m.text
	}
	return fmt.Sprint(o.ETag, " ", o.Modified.Unix())
}

// Headers holds the HTTP headers that are stored with an object and returned with it.
type Headers struct {
	ContentType        string    `json:"content_type,omitempty"`
	ContentEncoding    string    `json:"content_encoding,omitempty"`
	ContentDisposition string    `json:"content_disposition,omitempty"`
	ContentLanguage    string    `json:"content_language,omitempty"`
	CacheControl       string    `json:"cache_control,omitempty"`
	Expires            time.Time `json:"expires,omitzero"`
	ExpiresText        string    `json:"expires_text,omitempty"` // the Expires header if it is not a date, such as "0"
	Redirect           string    `json:"website_redirect,omitempty"`
	StorageClass       string    `json:"storage_class,omitempty"`
}

// Lock holds the object lock retention and legal hold of a version.
type Lock struct {
	Mode  string    `json:"mode,omitempty"`
	Until time.Time `json:"until,omitzero"`
	Hold  bool      `json:"hold,omitempty"`
}

// originalTime returns the modification time that the object had before it was copied, which is in
// its mtime metadata. If that is missing or invalid, it returns o.Modified.
func (o *Object) originalTime() time.Time {
	seconds, err := strconv.ParseFloat(o.Metadata[timeName], 64)
	if err != nil || seconds <= 0 || seconds > 1<<35 {
		return o.Modified
	}
	return time.UnixMilli(int64(math.Round(seconds * 1000)))
}
