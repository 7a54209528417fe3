package transfer

import (
	"net/http"

	"github.com/aws/aws-sdk-go-v2/service/s3/types"
)

// Checksums are those that an object's server gave: the server that takes the copy compares them
// with its bytes and keeps them.
type Checksums struct {
	Type      types.ChecksumType `json:"type,omitempty"`
	CRC32     *string            `json:"crc32,omitempty"`
	CRC32C    *string            `json:"crc32c,omitempty"`
	CRC64NVME *string            `json:"crc64nvme,omitempty"`
	SHA1      *string            `json:"sha1,omitempty"`
	SHA256    *string            `json:"sha256,omitempty"`
}

func checksumsOf(h http.Header) Checksums {
	c := Checksums{Type: types.ChecksumType(h.Get("X-Amz-Checksum-Type"))}
	for name, field := range c.byHeader() {
		*field = text(h.Get(name))
	}
	return c
}

func (c *Checksums) byHeader() map[string]**string {
	return map[string]**string{
		"X-Amz-Checksum-Crc32": &c.CRC32, "X-Amz-Checksum-Crc32c": &c.CRC32C, "X-Amz-Checksum-Crc64nvme": &c.CRC64NVME,
		"X-Amz-Checksum-Sha1": &c.SHA1, "X-Amz-Checksum-Sha256": &c.SHA256,
	}
}

// header returns the checksums as a request has them.
func (c Checksums) header() http.Header {
	h := http.Header{}
	for name, field := range c.byHeader() {
		if *field != nil {
			h.Set(name, **field)
		}
	}
	return h
}

// algorithm is the one for an upload in parts.
func (c Checksums) algorithm() types.ChecksumAlgorithm {
	switch {
	case c.CRC64NVME != nil:
		return types.ChecksumAlgorithmCrc64nvme
	case c.CRC32 != nil:
		return types.ChecksumAlgorithmCrc32
	case c.CRC32C != nil:
		return types.ChecksumAlgorithmCrc32c
	}
	return ""
}

// whole says that the checksum is that of all bytes, and not one of the parts' checksums.
func (c Checksums) whole() bool { return c.Type == types.ChecksumTypeFullObject }
