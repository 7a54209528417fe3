package object

import (
	"fmt"
	"strings"

	"minikv/internal/errs"
)

// When a coordinator refuses a command, the gateway sometimes needs more than the error's kind,
// such as the part or the condition that failed. These details are encoded in the error message.
// Gateway sessions store the results of commands, so the messages are a persistent format: those of
// older coordinators must always remain parsable. Only this file formats and parses them.

// Refusal holds the details of why a command was refused, beyond the kind of the error.
type Refusal struct {
	Part         RefusedPart // Number is 0 if no part was the cause
	Condition    Condition   // the condition that failed, or "" if unknown
	Version      bool        // the version id is malformed
	ChecksumType bool        // the upload was created with a different checksum type
	Lock         bool        // object lock protects the version

	PastRetention bool // the retain-until date is in the past
	Unfinished    bool // the import of the key is unfinished
	Unchecked     bool // the sites of a pair have yet to compare a new timeline
}

// RefusalOf parses the message of err into a Refusal.
func RefusalOf(err error) Refusal {
	text := errs.Message(err)
	r := Refusal{
		Part:          parsePart(text),
		Version:       text == BadVersion,
		Lock:          text == Locked,
		ChecksumType:  strings.HasPrefix(text, checksumTypeMismatch),
		PastRetention: text == PastRetention,
		Unfinished:    text == Unfinished,
		Unchecked:     text == ReplicaUnchecked,
	}
	if c := Condition(text); conditions[c] {
		r.Condition = c
	}
	return r
}

// A Condition is the name of a conditional request header. If the condition fails, its name is the
// message of the error.
type Condition string

// The conditions that a request can have.
const (
	IfMatch                 Condition = "If-Match"
	IfNoneMatch             Condition = "If-None-Match"
	IfModifiedSince         Condition = "If-Modified-Since"
	IfUnmodifiedSince       Condition = "If-Unmodified-Since"
	IfMatchSize             Condition = "x-amz-if-match-size"
	IfMatchModified         Condition = "x-amz-if-match-last-modified-time"
	IfRevision              Condition = "if_revision"
	SourceIfMatch           Condition = "x-amz-copy-source-if-match"
	SourceIfNoneMatch       Condition = "x-amz-copy-source-if-none-match"
	SourceIfModifiedSince   Condition = "x-amz-copy-source-if-modified-since"
	SourceIfUnmodifiedSince Condition = "x-amz-copy-source-if-unmodified-since"
)

var conditions = map[Condition]bool{
	IfMatch: true, IfNoneMatch: true, IfModifiedSince: true, IfUnmodifiedSince: true, IfMatchSize: true, IfMatchModified: true,
	SourceIfMatch: true, SourceIfNoneMatch: true, SourceIfModifiedSince: true, SourceIfUnmodifiedSince: true,
	IfRevision: true,
}

// BadVersion is the error message for a malformed version id.
const BadVersion = "Invalid version id specified"

// PastRetention is the error message for a retain-until date in the past.
const PastRetention = "The retain until date must be in the future!"

// Unfinished is the error message for a key of which an import has written only some versions.
const Unfinished = "the import of this key is unfinished: wait for it, or run it again"

// RefusedPart describes the part that prevents a multipart upload from completing.
type RefusedPart struct {
	Number uint32
	// Short is true if the part is not the last one and is smaller than PartBytesMin. Otherwise, the
	// part is missing or has a different ETag or checksum.
	Short bool
	Size  uint64 // in bytes; set only if Short
}

const (
	shortPart = "part %d has %d bytes; all but the last need %d"
	wrongPart = "part %d is not there, or its ETag or checksum is another"
)

// String returns the error message for the part.
func (p RefusedPart) String() string {
	if p.Short {
		return fmt.Sprintf(shortPart, p.Number, p.Size, PartBytesMin)
	}
	return fmt.Sprintf(wrongPart, p.Number)
}

// parsePart is the inverse of RefusedPart.String. It returns the zero value for any other message.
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

// RefuseChecksumType returns the error message for completing an upload with a checksum type other
// than the one it was created with.
func RefuseChecksumType(created string) string { return checksumTypeMismatch + created }
