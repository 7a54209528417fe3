package object

import (
	"fmt"
	"strings"

	"minikv/internal/errs"
)

// Some refusals of coordinators tell gateways more than their kind: which part, which condition.
// They travel as texts, and sessions keep them, so these texts are a format: what older
// coordinators wrote must be understood for good. They are written and read in this file only.

// Refusal is why something was refused, beyond the kind of the error.
type Refusal struct {
	Part         RefusedPart // Number 0: none
	Condition    Condition   // that is false; "": not known
	Version      bool        // what should be a version id is none
	ChecksumType bool        // an upload was created with another type of checksum
	Lock         bool        // the version is locked

	PastRetention bool // a retention ends in the past
}

// RefusalOf reads why something was refused.
func RefusalOf(err error) Refusal {
	text := errs.Message(err)
	r := Refusal{Part: parsePart(text), Version: text == BadVersion, Lock: text == Locked, ChecksumType: strings.HasPrefix(text, checksumTypeMismatch)}
	r.PastRetention = text == PastRetention
	if c := Condition(text); conditions[c] {
		r.Condition = c
	}
	return r
}

// A Condition is the message of a refusal whose cause is that condition of the request.
type Condition string

// The conditions.
const (
	IfMatch                 Condition = "If-Match"
	IfNoneMatch             Condition = "If-None-Match"
	IfModifiedSince         Condition = "If-Modified-Since"
	IfUnmodifiedSince       Condition = "If-Unmodified-Since"
	IfMatchSize             Condition = "x-amz-if-match-size"
	IfMatchModified         Condition = "x-amz-if-match-last-modified-time"
	SourceIfMatch           Condition = "x-amz-copy-source-if-match"
	SourceIfNoneMatch       Condition = "x-amz-copy-source-if-none-match"
	SourceIfModifiedSince   Condition = "x-amz-copy-source-if-modified-since"
	SourceIfUnmodifiedSince Condition = "x-amz-copy-source-if-unmodified-since"
)

var conditions = map[Condition]bool{
	IfMatch: true, IfNoneMatch: true, IfModifiedSince: true, IfUnmodifiedSince: true, IfMatchSize: true, IfMatchModified: true,
	SourceIfMatch: true, SourceIfNoneMatch: true, SourceIfModifiedSince: true, SourceIfUnmodifiedSince: true,
}

// BadVersion is the message of a refusal of what is no version id.
const BadVersion = "Invalid version id specified"

// PastRetention is the message of a refusal of a retention that ends in the past.
const PastRetention = "The retain until date must be in the future!"

// RefusedPart is a part for which an upload does not complete.
type RefusedPart struct {
	Number uint32
	Short  bool   // it is too small to be followed by others; else it is not there, or is another
	Size   uint64 // of a short one
}

const (
	shortPart = "part %d has %d bytes; all but the last need %d"
	wrongPart = "part %d is not there, or its ETag or checksum is another"
)

// String is the message of the refusal.
func (p RefusedPart) String() string {
	if p.Short {
		return fmt.Sprintf(shortPart, p.Number, p.Size, PartBytesMin)
	}
	return fmt.Sprintf(wrongPart, p.Number)
}

// parsePart reads String.
func parsePart(message string) (p RefusedPart) {
	if !strings.HasPrefix(message, "part ") { // Sscanf is slow to fail
		return p
	}
	var least uint64
	if n, _ := fmt.Sscanf(message, shortPart, &p.Number, &p.Size, &least); n == 3 {
		p.Short = true
		return p
	}
	if n, _ := fmt.Sscanf(message, wrongPart, &p.Number); n == 1 {
		return RefusedPart{Number: p.Number}
	}
	return RefusedPart{}
}

const checksumTypeMismatch = "the upload's checksum type is "

// RefuseChecksumType is the message of a refusal to complete an upload with another type of
// checksum than it was created with.
func RefuseChecksumType(created string) string { return checksumTypeMismatch + created }
