package rpc

import (
	"encoding/binary"

	"minikv/internal/digest/crc32c"
	"minikv/internal/errs"
	"minikv/internal/object"
)

// A frame is a gRPC message that carries part of a blob. It consists of this header, with
// little-endian numbers, followed by the data:
//
//	 0  u8   version, 1
//	 1  u8   type: 1 for blob data
//	 2  u16  zero
//	 4  u32  CRC32C of the data
//	 8  u32  length of the data, at most 1 MiB
//	12  u32  total length of the blob (prepare), or of the requested range (read)
//	16  16B  blob id
//	32  u64  cluster epoch (prepare)
//	40  u64  shard epoch (prepare)
//	48  u64  offset of the data in the blob
//	56  u32  zero
//	60  u32  CRC32C of bytes 0 to 59
const (
	frameVersion   = 1
	framePiece     = 1
	frameHeaderLen = 64

	// FrameMax is the maximum length in bytes of the data in one frame.
	FrameMax = 1 << 20
	// BlobMax is the maximum length in bytes of a blob.
	BlobMax = 8 << 20
)

// frameHeader is the decoded header of a frame.
type frameHeader struct {
	id     object.BlobID
	epochs object.Epochs
	offset uint64
	total  uint32
	length uint32
	crc    uint32
}

// put encodes the header into the first frameHeaderLen bytes of b.
func (h *frameHeader) put(b []byte) {
	le := binary.LittleEndian
	b[0], b[1] = frameVersion, framePiece
	le.PutUint16(b[2:], 0)
	le.PutUint32(b[4:], h.crc)
	le.PutUint32(b[8:], h.length)
	le.PutUint32(b[12:], h.total)
	copy(b[16:32], h.id[:])
	le.PutUint64(b[32:], h.epochs.Cluster)
	le.PutUint64(b[40:], h.epochs.Shard)
	le.PutUint64(b[48:], h.offset)
	le.PutUint32(b[56:], 0)
	le.PutUint32(b[60:], crc32c.Checksum(b[:60]))
}

// parseFrameHeader decodes a header of exactly frameHeaderLen bytes. It returns errs.Corrupt if the
// checksum is wrong, errs.Invalid if a limit is exceeded, and errs.Unsupported for a newer version.
func parseFrameHeader(b []byte) (frameHeader, error) {
	const op = "rpc.frame"
	le := binary.LittleEndian
	if len(b) != frameHeaderLen {
		return frameHeader{}, errs.E(op, errs.Invalid, "a frame header of %d bytes", len(b))
	}
	if crc32c.Checksum(b[:60]) != le.Uint32(b[60:]) {
		return frameHeader{}, errs.E(op, errs.Corrupt, "the checksum of a frame header is wrong")
	}
	if b[0] != frameVersion || b[1] != framePiece || le.Uint16(b[2:]) != 0 || le.Uint32(b[56:]) != 0 {
		return frameHeader{}, errs.E(op, errs.Unsupported, "frame version %d, type %d", b[0], b[1])
	}
	h := frameHeader{
		crc: le.Uint32(b[4:]), length: le.Uint32(b[8:]), total: le.Uint32(b[12:]), id: object.BlobID(b[16:32]),
		epochs: object.Epochs{Cluster: le.Uint64(b[32:]), Shard: le.Uint64(b[40:])}, offset: le.Uint64(b[48:]),
	}
	if h.length > FrameMax || h.total > BlobMax || h.offset > BlobMax {
		return frameHeader{}, errs.E(op, errs.Invalid, "a frame of %d bytes at %d of %d", h.length, h.offset, h.total)
	}
	return h, nil
}
