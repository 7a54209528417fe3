package objects

import (
	"google.golang.org/protobuf/encoding/protowire"

	"minikv/internal/digest"
)

// Summary holds the fields of an object that S3's listings show.
type Summary struct {
	Size              uint64
	ModifiedMS        int64 // Unix time in milliseconds
	ETag              digest.ETag
	ChecksumAlgorithm digest.Algorithm // digest.None if the object has no checksum
	ChecksumType      digest.Type
	Version           []byte
	NullVersion       bool
	Owner             string
	StorageClass      string // "" means STANDARD
}

// These are the protobuf tags (field number and wire type) of the fields of metapb.ObjectRow,
// Checksum and Attributes that a Summary needs. FuzzSummary checks them against the generated code.
const (
	varint = uint64(protowire.VarintType)
	text   = uint64(protowire.BytesType)

	rowVersion     = 1<<3 | text
	rowNullVersion = 2<<3 | varint
	rowSize        = 4<<3 | varint
	rowETag        = 5<<3 | text
	rowETagParts   = 6<<3 | varint
	rowModified    = 7<<3 | varint
	rowChecksum    = 8<<3 | text
	rowOwner       = 9<<3 | text
	rowAttributes  = 10<<3 | text

	checksumAlgorithm      = 1<<3 | varint
	checksumType           = 2<<3 | varint
	attributesStorageClass = 8<<3 | text
)

// read fills s from an encoded metapb.ObjectRow. It decodes only the needed fields, because
// decoding whole rows would dominate the cost of a listing. It reuses the strings that s has from
// the previous row, which are usually the same.
func (s *Summary) read(row []byte) error {
	owner, class := s.Owner, s.StorageClass
	*s = Summary{}
	return eachField(row, func(field, n uint64, b []byte) error {
		switch field {
		case rowVersion:
			s.Version = b
		case rowNullVersion:
			s.NullVersion = n != 0
		case rowSize:
			s.Size = n
		case rowETag:
			s.ETag.Sum = digest.ETagOf(b, 0).Sum
		case rowETagParts:
			s.ETag.Parts = uint32(n)
		case rowModified:
			s.ModifiedMS = int64(n)
		case rowOwner:
			s.Owner = textOf(b, owner)
		case rowChecksum:
			return eachField(b, func(field, n uint64, _ []byte) error {
				switch field {
				case checksumAlgorithm:
					s.ChecksumAlgorithm = digest.Algorithm(n)
				case checksumType:
					s.ChecksumType = digest.Type(n)
				}
				return nil
			})
		case rowAttributes:
			return eachField(b, func(field, _ uint64, b []byte) error {
				if field == attributesStorageClass {
					s.StorageClass = textOf(b, class)
				}
				return nil
			})
		}
		return nil
	})
}

// textOf converts b to a string, without allocating if b equals likely.
func textOf(b []byte, likely string) string {
	if string(b) == likely {
		return likely
	}
	return string(b)
}

// eachField calls f with the tag and value of each field of an encoded protobuf message. The value
// is n for a varint field and b for a length-delimited field.
func eachField(message []byte, f func(field, n uint64, b []byte) error) error {
	for len(message) > 0 {
		number, kind, used := protowire.ConsumeTag(message)
		if used < 0 {
			return protowire.ParseError(used)
		}
		message = message[used:]
		var n uint64
		var b []byte
		switch kind {
		case protowire.VarintType:
			n, used = protowire.ConsumeVarint(message)
		case protowire.BytesType:
			b, used = protowire.ConsumeBytes(message)
		default:
			used = protowire.ConsumeFieldValue(number, kind, message)
		}
		if used < 0 {
			return protowire.ParseError(used)
		}
		message = message[used:]
		if err := f(protowire.EncodeTag(number, kind), n, b); err != nil {
			return err
		}
	}
	return nil
}
