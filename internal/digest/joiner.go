package digest

import (
	"crypto/md5"
	"crypto/sha1"
	"crypto/sha512"
	"encoding/binary"
	"hash"
	"hash/crc32"

	"github.com/cespare/xxhash/v2"
	"github.com/minio/crc64nvme"
	"github.com/minio/sha256-simd"
	"github.com/zeebo/xxh3"

	"minikv/internal/digest/crc32c"
	"minikv/internal/errs"
)

// Joiner computes the checksum of a multipart object from the checksums of its parts, which must be
// added in order. It does not need the parts' data.
type Joiner struct {
	a     Algorithm
	t     Type
	parts uint32
	crc   uint64
	h     hash.Hash
}

// NewJoiner returns a Joiner, or errs.InvalidRequest if the algorithm does not support the type.
func NewJoiner(a Algorithm, t Type) (*Joiner, error) {
	if !Possible(a, t) {
		return nil, errs.E("digest.NewJoiner", errs.InvalidRequest, "the %s checksum type cannot be used with the %s checksum algorithm", t, a)
	}
	j := &Joiner{a: a, t: t}
	if t == Composite {
		j.h = newHash(a)
	}
	return j, nil
}

// Add adds the FULL_OBJECT checksum of the next part, and the part's size in bytes. It returns
// errs.InvalidRequest if the checksum has a different algorithm than the Joiner.
func (j *Joiner) Add(part Checksum, size uint64) error {
	if part.Algorithm != j.a || part.Type != FullObject {
		return errs.E("digest.Joiner.Add", errs.InvalidRequest, "part %d has no %s checksum", j.parts+1, j.a)
	}
	if j.t == Composite {
		j.h.Write(part.Bytes())
	} else {
		j.crc = combine(j.a, j.crc, crcValue(&part), size)
	}
	j.parts++
	return nil
}

// Checksum returns the checksum of the parts added so far.
func (j *Joiner) Checksum() Checksum {
	c := Checksum{Algorithm: j.a, Type: j.t}
	if j.t == Composite {
		c.Parts = j.parts
		j.h.Sum(c.Sum[:0])
		return c
	}
	putCRC(&c, j.crc)
	return c
}

// Combine returns the FULL_OBJECT checksum of the data of x followed by the data of y, which has
// size bytes. It returns errs.Invalid unless both are FULL_OBJECT checksums of the same CRC
// algorithm. It takes O(log size) time.
func Combine(x, y Checksum, size uint64) (Checksum, error) {
	if !x.Algorithm.IsCRC() || x.Algorithm != y.Algorithm || x.Type != FullObject || y.Type != FullObject {
		return Checksum{}, errs.E("digest.Combine", errs.Invalid, "only full CRCs of one algorithm combine")
	}
	putCRC(&x, combine(x.Algorithm, crcValue(&x), crcValue(&y), size))
	return x, nil
}

// Of returns the FULL_OBJECT checksum of p.
func Of(a Algorithm, p []byte) Checksum {
	c := Checksum{Algorithm: a, Type: FullObject}
	switch a {
	case CRC32:
		putCRC(&c, uint64(crc32.ChecksumIEEE(p)))
	case CRC32C:
		putCRC(&c, uint64(crc32c.Checksum(p)))
	case CRC64NVME:
		putCRC(&c, crc64nvme.Checksum(p))
	default:
		h := newHash(a)
		if h == nil {
			return Checksum{}
		}
		h.Write(p)
		h.Sum(c.Sum[:0])
	}
	return c
}

// newHash returns a new hash for the algorithm, or nil for None.
func newHash(a Algorithm) hash.Hash {
	switch a {
	case CRC32:
		return crc32.NewIEEE()
	case CRC32C:
		return crc32c.New()
	case CRC64NVME:
		return crc64nvme.New()
	case SHA1:
		return sha1.New()
	case SHA256:
		return sha256.New()
	case MD5:
		return md5.New()
	case SHA512:
		return sha512.New()
	case XXHASH64:
		return xxhash.New()
	case XXHASH3:
		return xxh3.New()
	case XXHASH128:
		return xxh3.New128()
	}
	return nil
}

func crcValue(c *Checksum) uint64 {
	if c.Algorithm.Size() == 4 {
		return uint64(binary.BigEndian.Uint32(c.Sum[:4]))
	}
	return binary.BigEndian.Uint64(c.Sum[:8])
}

func putCRC(c *Checksum, v uint64) {
	if c.Algorithm.Size() == 4 {
		binary.BigEndian.PutUint32(c.Sum[:4], uint32(v))
		return
	}
	binary.BigEndian.PutUint64(c.Sum[:8], v)
}
