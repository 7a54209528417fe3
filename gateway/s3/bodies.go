package s3

import (
	"strings"

	"minikv/internal/digest"
)

// Size limits of request bodies, in bytes.
const (
	DeleteBodyMax   = 8 << 20   // fits 1,000 keys of 1,024 bytes, with every byte XML-escaped
	CompleteBodyMax = 8 << 20   // fits 10,000 parts with checksums
	SmallBodyMax    = 256 << 10 // for all other XML bodies
)

// Limits on the number of keys in DeleteObjects and of parts in CompleteMultipartUpload.
const (
	DeleteObjectsMax = 1000
	CompletePartsMax = 10000
)

// NewBucket is the body of CreateBucket.
type NewBucket struct {
	Location string // the location constraint, or empty if there is none
	Tags     []Tag
}

// ParseCreateBucket parses the body of CreateBucket, which may be empty. It returns 501
// NotImplemented for the elements that configure directory buckets.
func ParseCreateBucket(body []byte) (NewBucket, error) {
	var b NewBucket
	if blank(body) {
		return b, nil
	}
	var seen seenElements
	err := ParseXML(body, "CreateBucketConfiguration", func(x *XMLReader) error {
		return x.Children(func(name string) (err error) {
			if !seen.first(name) {
				return MalformedXML()
			}
			switch name {
			case "LocationConstraint":
				b.Location, err = x.Trimmed()
			case "Tags":
				b.Tags, err = x.tags(bucketTags)
			case "Location", "Bucket":
				err = notImplemented("CreateBucketConfiguration/" + name)
			default:
				err = MalformedXML()
			}
			return err
		})
	})
	return b, err
}

// DeleteRequest is the body of DeleteObjects.
type DeleteRequest struct {
	Quiet   bool
	Objects []DeleteItem
}

// DeleteItem is one key of DeleteObjects.
type DeleteItem struct {
	// Key is not validated by the parser, because an invalid key must fail only its own entry in the
	// response.
	Key        string
	VersionID  string
	Conditions WriteConditions // from the elements ETag, Size and LastModifiedTime
}

// ParseDelete parses the body of DeleteObjects. It returns 400 MalformedXML unless the body has 1
// to 1,000 keys.
func ParseDelete(body []byte) (DeleteRequest, error) {
	var r DeleteRequest
	err := ParseXML(body, "Delete", func(x *XMLReader) error {
		return x.Children(func(name string) error {
			switch name {
			case "Quiet":
				s, err := x.Trimmed()
				r.Quiet = s == "true" || s == "1" || s == "True" || s == "TRUE"
				return err
			case "Object":
				if len(r.Objects) == DeleteObjectsMax {
					return MalformedXML()
				}
				it, err := x.deleteItem()
				r.Objects = append(r.Objects, it)
				return err
			}
			return MalformedXML()
		})
	})
	if err == nil && len(r.Objects) == 0 {
		err = MalformedXML()
	}
	if err != nil {
		return DeleteRequest{}, err
	}
	return r, nil
}

func (x *XMLReader) deleteItem() (DeleteItem, error) {
	var it DeleteItem
	var seen seenElements
	err := x.Children(func(name string) (err error) {
		if !seen.first(name) {
			return MalformedXML()
		}
		var s string
		if name == "Key" {
			it.Key, err = x.Text()
			return err
		}
		if s, err = x.Trimmed(); err != nil {
			return err
		}
		return it.set(name, s)
	})
	if err == nil && it.Key == "" {
		err = MalformedXML()
	}
	return it, err
}

// seenElements detects repeated XML elements. A linear search is enough, because an element has few
// children.
type seenElements struct {
	names [12]string
	n     int
}

// first records name and reports whether this is its first occurrence. It also returns false if the
// list is full.
func (o *seenElements) first(name string) bool {
	for _, s := range o.names[:o.n] {
		if s == name {
			return false
		}
	}
	if o.n == len(o.names) {
		return false
	}
	o.names[o.n] = name
	o.n++
	return true
}

func (it *DeleteItem) set(name, s string) error {
	switch name {
	case "VersionId":
		it.VersionID = s
	case "ETag":
		it.Conditions.IfMatch = parseMatch([]string{s}, false)
		if len(it.Conditions.IfMatch.ETags) > 1 {
			return MalformedXML()
		}
	case "Size":
		n, ok := parseUint(s)
		if !ok {
			return MalformedXML()
		}
		it.Conditions.Size = &n
	case "LastModifiedTime":
		sec, ok := ParseHTTPTime(s)
		if !ok {
			return MalformedXML()
		}
		it.Conditions.ModifiedSeconds = &sec
	default:
		return MalformedXML()
	}
	return nil
}

// CompletePart is one part of CompleteMultipartUpload.
type CompletePart struct {
	Number   uint32
	ETag     digest.ETag
	Checksum digest.Checksum // zero if the client sent none
}

// ParseComplete parses the body of CompleteMultipartUpload. It returns these 400 errors:
//   - MalformedXML for no parts, too many parts, or a part number above 10,000
//   - InvalidArgument for a part number below 1
//   - InvalidPartOrder if the part numbers do not ascend
//   - InvalidPart for a malformed ETag or checksum
//   - InvalidRequest for an empty body, or a part with two checksums
func ParseComplete(body []byte) ([]CompletePart, error) {
	if blank(body) {
		return nil, NewError(CodeInvalidRequest, "You must specify at least one part")
	}
	var parts []CompletePart
	err := ParseXML(body, "CompleteMultipartUpload", func(x *XMLReader) error {
		return x.Children(func(name string) error {
			if name != "Part" || len(parts) == CompletePartsMax {
				return MalformedXML()
			}
			p, err := x.completePart()
			if err != nil {
				return err
			}
			if n := len(parts); n > 0 && p.Number <= parts[n-1].Number {
				return NewError(CodeInvalidPartOrder, "")
			}
			parts = append(parts, p)
			return nil
		})
	})
	if err == nil && len(parts) == 0 {
		err = MalformedXML()
	}
	if err != nil {
		return nil, err
	}
	return parts, nil
}

func (x *XMLReader) completePart() (CompletePart, error) {
	var p CompletePart
	var etag string
	var seen seenElements
	err := x.Children(func(name string) error {
		if !seen.first(name) {
			return MalformedXML()
		}
		s, err := x.Trimmed()
		if err != nil {
			return err
		}
		switch name {
		case "PartNumber":
			n, ok := parseUint(s)
			if (ok && n == 0) || strings.HasPrefix(s, "-") {
				return InvalidArgument("PartNumber", s, "PartNumber must be at least 1.")
			}
			if !ok || n > CompletePartsMax {
				return MalformedXML()
			}
			p.Number = uint32(n)
			return nil
		case "ETag":
			etag = s
			return nil
		}
		return p.setChecksum(name, s)
	})
	if err != nil {
		return p, err
	}
	if p.Number == 0 || etag == "" {
		return p, MalformedXML()
	}
	e, ok := digest.ParseETag(strings.Trim(etag, `"`)) // minio-py quotes an ETag that has quotes already.
	if !ok || e.Parts != 0 {
		return p, NewError(CodeInvalidPart, "").With("PartNumber", utoa(uint64(p.Number))).With("ETag", etag)
	}
	p.ETag = e
	return p, nil
}

// setChecksum parses a checksum element of a part. It refuses any other element name.
func (p *CompletePart) setChecksum(name, s string) error {
	for _, a := range digest.All() {
		if name != a.Element() {
			continue
		}
		c, err := digest.Parse(a, s)
		if err != nil || c.Type == digest.Composite { // A single part never has a composite checksum.
			return NewError(CodeInvalidPart, "").With(name, s)
		}
		if !p.Checksum.IsZero() {
			return NewError(CodeInvalidRequest, "A part has more than one checksum.")
		}
		p.Checksum = c
		return nil
	}
	if len(name) > 8 && name[:8] == "Checksum" {
		return notImplemented(name)
	}
	return MalformedXML()
}
