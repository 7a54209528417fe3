package s3

import (
	"math"
	"net/http"
	"strings"

	"minikv/internal/digest"
)

// AttributesParams are the parameters of GetObjectAttributes.
type AttributesParams struct {
	ETag, Checksum, Parts, StorageClass, Size bool

	MaxParts int    // 0 to 1,000; the default is 1,000
	Marker   uint32 // The page starts after this part number.
}

// ParseAttributes parses the headers x-amz-object-attributes, x-amz-max-parts and
// x-amz-part-number-marker. It returns 400 InvalidRequest if x-amz-object-attributes is missing or
// empty, and 400 InvalidArgument for an unknown attribute or an invalid number.
func ParseAttributes(h http.Header) (p AttributesParams, err error) {
	const name = "x-amz-object-attributes"
	found := false
	for _, line := range headerValues(h, name) {
		for _, s := range strings.Split(line, ",") {
			if s = strings.Trim(s, " \t"); s == "" {
				continue
			}
			if !p.selectAttribute(s) {
				return p, InvalidArgument(name, s, "Invalid attribute name specified.")
			}
			found = true
		}
	}
	if !found {
		return p, NewError(CodeInvalidRequest, "The x-amz-object-attributes header specifying the attributes to be retrieved is either missing or empty")
	}
	max, err := headerNumber(h, "x-amz-max-parts", PageMax)
	if err != nil {
		return p, err
	}
	marker, err := headerNumber(h, "x-amz-part-number-marker", 0)
	p.MaxParts, p.Marker = int(min(max, PageMax)), marker
	return p, err
}

func (p *AttributesParams) selectAttribute(s string) bool {
	switch s {
	case "ETag":
		p.ETag = true
	case "Checksum":
		p.Checksum = true
	case "ObjectParts":
		p.Parts = true
	case "StorageClass":
		p.StorageClass = true
	case "ObjectSize":
		p.Size = true
	default:
		return false
	}
	return true
}

func headerNumber(h http.Header, name string, def uint32) (uint32, error) {
	v := headerValue(h, name)
	if v == "" {
		return def, nil
	}
	n, ok := parseUint(v)
	if !ok || n > math.MaxInt32 {
		return 0, InvalidArgument(name, v, "Argument "+name+" must be an integer between 0 and 2147483647")
	}
	return uint32(n), nil
}

// Attributes is the result of GetObjectAttributes.
type Attributes struct {
	Params       *AttributesParams
	ETag         digest.ETag // written without quotes in this response
	Size         uint64
	Checksum     digest.Checksum // zero if the object has no checksum
	StorageClass string          // empty for STANDARD
	// Parts is one page of parts. As on AWS, it is written only if the checksum is COMPOSITE.
	Parts []Part
	// PartCount is the object's number of parts. It is 0 for an object that is not multipart, whose
	// response has no ObjectParts element.
	PartCount uint32
	Truncated bool
}

// AppendAttributes appends the response body of GetObjectAttributes.
func AppendAttributes(dst []byte, a *Attributes) []byte {
	p := a.Params
	dst = AppendRoot(dst, "GetObjectAttributesResponse")
	if p.ETag {
		dst = AppendOpen(dst, "ETag")
		dst = AppendClose(a.ETag.Append(dst), "ETag")
	}
	if p.Checksum && !a.Checksum.IsZero() {
		dst = append(dst, "<Checksum>"...)
		sum := a.Checksum
		sum.Parts = 0 // In this response, S3 omits the checksum's part count suffix.
		dst = appendTypedChecksum(dst, sum)
		dst = append(dst, "</Checksum>"...)
	}
	if p.Parts && a.PartCount > 0 {
		dst = a.appendParts(dst)
	}
	if p.StorageClass {
		dst = appendStorageClass(dst, a.StorageClass)
	}
	if p.Size {
		dst = appendNumber(dst, "ObjectSize", a.Size)
	}
	return append(dst, "</GetObjectAttributesResponse>"...)
}

func (a *Attributes) appendParts(dst []byte) []byte {
	dst = append(dst, "<ObjectParts>"...)
	dst = appendNumber(dst, "PartsCount", uint64(a.PartCount))
	if a.Checksum.Type != digest.Composite {
		return append(dst, "</ObjectParts>"...)
	}
	dst = appendNumber(dst, "PartNumberMarker", uint64(a.Params.Marker))
	dst = appendNumber(dst, "NextPartNumberMarker", uint64(lastPart(a.Parts, a.Params.Marker)))
	dst = appendNumber(dst, "MaxParts", uint64(a.Params.MaxParts))
	dst = appendBool(dst, "IsTruncated", a.Truncated)
	for i := range a.Parts {
		p := &a.Parts[i]
		if p.Checksum.IsZero() {
			continue
		}
		dst = append(dst, "<Part>"...)
		dst = appendNumber(dst, "PartNumber", uint64(p.Number))
		dst = appendNumber(dst, "Size", p.Size)
		dst = appendChecksum(dst, p.Checksum)
		dst = append(dst, "</Part>"...)
	}
	return append(dst, "</ObjectParts>"...)
}
