package digest

import "strings"

// Algorithm is a checksum algorithm of S3. Its number is part of stored formats (D1).
type Algorithm uint8

// The checksum algorithms. Add new ones only at the end (D1).
const (
	None      Algorithm = 0
	CRC32     Algorithm = 1 // IEEE
	CRC32C    Algorithm = 2 // Castagnoli
	CRC64NVME Algorithm = 3
	SHA1      Algorithm = 4
	SHA256    Algorithm = 5

	MD5       Algorithm = 6
	SHA512    Algorithm = 7
	XXHASH64  Algorithm = 8
	XXHASH3   Algorithm = 9 // the 64-bit variant of XXH3
	XXHASH128 Algorithm = 10

	algorithmEnd Algorithm = 11
)

// SumBytesMax is the length of the longest sum, in bytes.
const SumBytesMax = 64

type algorithmInfo struct {
	name, element, header string
	size                  int
	crc                   bool
}

var algorithms = [algorithmEnd]algorithmInfo{
	CRC32:     {"CRC32", "ChecksumCRC32", "x-amz-checksum-crc32", 4, true},
	CRC32C:    {"CRC32C", "ChecksumCRC32C", "x-amz-checksum-crc32c", 4, true},
	CRC64NVME: {"CRC64NVME", "ChecksumCRC64NVME", "x-amz-checksum-crc64nvme", 8, true},
	SHA1:      {"SHA1", "ChecksumSHA1", "x-amz-checksum-sha1", 20, false},
	SHA256:    {"SHA256", "ChecksumSHA256", "x-amz-checksum-sha256", 32, false},
	MD5:       {"MD5", "ChecksumMD5", "x-amz-checksum-md5", 16, false},
	SHA512:    {"SHA512", "ChecksumSHA512", "x-amz-checksum-sha512", 64, false},
	XXHASH64:  {"XXHASH64", "ChecksumXXHASH64", "x-amz-checksum-xxhash64", 8, false},
	XXHASH3:   {"XXHASH3", "ChecksumXXHASH3", "x-amz-checksum-xxhash3", 8, false},
	XXHASH128: {"XXHASH128", "ChecksumXXHASH128", "x-amz-checksum-xxhash128", 16, false},
}

func (a Algorithm) info() algorithmInfo {
	if a < algorithmEnd {
		return algorithms[a]
	}
	return algorithmInfo{}
}

// String returns the algorithm's name in the S3 API, such as "CRC64NVME", or "" for None.
func (a Algorithm) String() string { return a.info().name }

// Element returns the name of the XML element that carries the checksum, such as
// "ChecksumCRC64NVME".
func (a Algorithm) Element() string { return a.info().element }

// Header returns the lower-case name of the header that carries the checksum, such as
// "x-amz-checksum-crc64nvme".
func (a Algorithm) Header() string { return a.info().header }

// Size returns the length of a sum in bytes, or 0 for None and unknown algorithms.
func (a Algorithm) Size() int { return a.info().size }

// IsCRC reports whether a is a CRC, whose sums of parts can be combined into the sum of the whole.
func (a Algorithm) IsCRC() bool { return a.info().crc }

// Valid reports whether a is a known algorithm other than None.
func (a Algorithm) Valid() bool { return a > None && a < algorithmEnd }

// All returns every algorithm, in order of number. The caller must not modify the result.
func All() []Algorithm { return all[:] }

var all = [...]Algorithm{CRC32, CRC32C, CRC64NVME, SHA1, SHA256, MD5, SHA512, XXHASH64, XXHASH3, XXHASH128}

// ParseAlgorithm parses the name of an algorithm. Like AWS, it ignores case.
func ParseAlgorithm(s string) (Algorithm, bool) {
	for _, a := range all {
		if strings.EqualFold(s, algorithms[a].name) {
			return a, true
		}
	}
	return None, false
}

// AlgorithmOfHeader returns the algorithm that a header or trailer name stands for. It ignores
// case.
func AlgorithmOfHeader(name string) (Algorithm, bool) {
	for _, a := range all {
		if strings.EqualFold(name, algorithms[a].header) {
			return a, true
		}
	}
	return None, false
}

// Type is the checksum type of S3, which determines how the checksum of a multipart object is
// computed. Its number is part of stored formats (D1).
type Type uint8

// The checksum types. Add new ones only at the end (D1).
const (
	NoType     Type = 0
	FullObject Type = 1 // the checksum of all the object's bytes
	Composite  Type = 2 // the checksum of the parts' checksums, written with a "-N" suffix
)

// String returns the type's name in the S3 API, or "" for NoType.
func (t Type) String() string {
	switch t {
	case FullObject:
		return "FULL_OBJECT"
	case Composite:
		return "COMPOSITE"
	}
	return ""
}

// ParseType parses the name of a checksum type. It ignores case.
func ParseType(s string) (Type, bool) {
	switch {
	case strings.EqualFold(s, "FULL_OBJECT"):
		return FullObject, true
	case strings.EqualFold(s, "COMPOSITE"):
		return Composite, true
	}
	return NoType, false
}

// Possible reports whether a multipart upload may use the algorithm with the type. CRC64NVME
// supports only FULL_OBJECT, the other CRCs support both types, and all other algorithms support
// only COMPOSITE.
func Possible(a Algorithm, t Type) bool {
	switch {
	case !a.Valid():
		return false
	case t == FullObject:
		return a.IsCRC()
	case t == Composite:
		return a != CRC64NVME
	}
	return false
}

// DefaultType returns the checksum type of a multipart upload that specifies only an algorithm:
// FULL_OBJECT for CRC64NVME, and COMPOSITE for all others.
func DefaultType(a Algorithm) Type {
	switch {
	case !a.Valid():
		return NoType
	case a == CRC64NVME:
		return FullObject
	}
	return Composite
}

// Set is a set of algorithms, one bit each.
type Set uint16

// SetOf returns the set of the given algorithms. It ignores None.
func SetOf(as ...Algorithm) Set {
	var s Set
	for _, a := range as {
		s = s.With(a)
	}
	return s
}

// With returns s with a added. It ignores None and unknown algorithms.
func (s Set) With(a Algorithm) Set {
	if !a.Valid() {
		return s
	}
	return s | 1<<a
}

// Has reports whether s contains a.
func (s Set) Has(a Algorithm) bool { return a.Valid() && s&(1<<a) != 0 }

// Above reports whether s contains an algorithm with a higher number than a.
func (s Set) Above(a Algorithm) bool { return s>>(a+1) != 0 }
