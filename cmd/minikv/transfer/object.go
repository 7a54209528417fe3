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
	Version  string // "" means the newest
	Size     int64
	ETag     string // without quotes; "" if only the bytes can tell
	Modified time.Time
	Marker   bool
	Latest   bool
}

// sameContent says that two entries surely have the same content.
func (e Entry) sameContent(o Entry) bool {
	if e.Marker || o.Marker {
		return e.Marker == o.Marker
	}
	return e.Size == o.Size && e.ETag != "" && e.ETag == o.ETag
}

// sameSize is same for those whose ETags can't be compared.
func (e Entry) sameSize(o Entry) bool { return e.Marker == o.Marker && (e.Marker || e.Size == o.Size) }

// parts is the number of parts that an ETag names; 0: the object was written in one piece.
func (e Entry) parts() int {
	if _, n, ok := strings.Cut(e.ETag, "-"); ok {
		if n, err := strconv.Atoi(n); err == nil && n > 0 {
			return n
		}
	}
	return 0
}

// Object is an entry with what is known of it beside its bytes.
type Object struct {
	Entry
	Headers   Headers
	Metadata  map[string]string // names in lower case
	Tags      string            // as in a query
	Parts     []int64           // lengths of the parts to write; none: in one piece
	First     int64             // length of the body that Open gave
	Odd       bool              // the ETag is not made of MD5s, so another server can't give it
	Checksums Checksums
	Lock      Lock

	ACL        string // see acl.go
	Encryption Encryption

	unread        map[string]error // why properties could not be read, by their names
	tagCount      int              // as the response headers have it
	storedVersion string           // likewise

	file   string // the path, if the object is a file
	bare   bool   // it is a file without properties
	damage error  // of an exported file

	source, nonce, listedETag string // for the mark of the copy
	mark                      string // as it was written
}

func (o *Object) cannotRead(property string, err error) {
	if o.unread == nil {
		o.unread = map[string]error{}
	}
	o.unread[property] = err
}

// identity tells a stored object from others that its key has had.
func (o *Object) identity() string {
	if m := markOf(o); m.source() != "" {
		return m.text
	}
	return fmt.Sprint(o.ETag, " ", o.Modified.Unix())
}

// Headers are kept with an object and sent with it.
type Headers struct {
	ContentType        string    `json:"content_type,omitempty"`
	ContentEncoding    string    `json:"content_encoding,omitempty"`
	ContentDisposition string    `json:"content_disposition,omitempty"`
	ContentLanguage    string    `json:"content_language,omitempty"`
	CacheControl       string    `json:"cache_control,omitempty"`
	Expires            time.Time `json:"expires,omitzero"`
	ExpiresText        string    `json:"expires_text,omitempty"` // if it is not a date, such as 0
	Redirect           string    `json:"website_redirect,omitempty"`
	StorageClass       string    `json:"storage_class,omitempty"`
}

// Lock is what keeps a version from being deleted.
type Lock struct {
	Mode  string    `json:"mode,omitempty"`
	Until time.Time `json:"until,omitzero"`
	Hold  bool      `json:"hold,omitempty"`
}

// Times of objects that came from elsewhere are those that they had there.
func (o *Object) originalTime() time.Time {
	seconds, err := strconv.ParseFloat(o.Metadata[timeName], 64)
	if err != nil || seconds <= 0 || seconds > 1<<35 {
		return o.Modified
	}
	return time.UnixMilli(int64(math.Round(seconds * 1000)))
}
