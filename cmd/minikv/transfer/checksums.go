package transfer

import (
	"errors"
	"io"
	"net/http"

	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	hashes "minikv/internal/digest"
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
		*field = optionalString(h.Get(name))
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

// isFullObject says that the checksum is that of all bytes, and not one of the parts' checksums.
func (c Checksums) isFullObject() bool { return c.Type == types.ChecksumTypeFullObject }

// fullObjectChecksums returns the checksums that cover all bytes of the object, as headers.
func (o *Object) fullObjectChecksums() http.Header {
	if c := o.Checksums; c.isFullObject() || c.Type == "" && o.parts() == 0 {
		return c.header()
	}
	return http.Header{}
}

var errChecksum = errors.New("its bytes do not match the checksum that the source has for it")

// verifyChecksums compares data with the checksums that cover all bytes of the object.
func (o *Object) verifyChecksums(data io.ReaderAt) error {
	for name, values := range o.fullObjectChecksums() {
		algorithm, _ := hashes.AlgorithmOfHeader(name) // byHeader has only such names
		want, err := hashes.Parse(algorithm, values[0])
		if err != nil {
			continue // the server has sent a value that is no checksum
		}
		h := hashes.NewHasher(hashes.Options{Checksums: hashes.SetOf(algorithm)})
		_, err = io.Copy(h, io.NewSectionReader(data, 0, o.Size))
		sums := h.Sums()
		h.Release()
		if err != nil {
			return err
		}
		if want.Parts == 0 && sums.Checksum(algorithm).String() != want.String() {
			return errChecksum
		}
	}
	return nil
}
