// Package stripe implements the format of erasure-coded blobs. It does no I/O. The main type is
// Shape; begin with Shape.Encode and Shape.Reconstruct.
//
// A blob is split into k consecutive parts of equal length, the last one padded with zeros, and m
// parity parts are computed from them with a Reed-Solomon code over GF(2^8) and a Cauchy matrix.
// Any k of the k+m parts are enough to reconstruct the blob.
//
//	piece     = part | checksums
//	checksums = for each slot, for each block of 64 KiB of its part: CRC-32C, little-endian
//
// Every piece has the checksums of the whole stripe, so reconstructed data is always verified
// against the checksums that the writer computed (I24).
package stripe

import (
	"encoding/binary"
	"sync"

	"github.com/klauspost/reedsolomon"

	"minikv/internal/digest/crc32c"
	"minikv/internal/errs"
	"minikv/internal/object"
)

// BlockBytes is the length of the blocks that each have a checksum. The last block of a part may be
// shorter.
const BlockBytes = 64 << 10

const sumBytes = 4

// BlobMin returns the length from which a blob is written as a stripe: one block for each data
// piece. Smaller blobs are replicated, unless they have the store's full blob size.
func BlobMin(c object.Code) int { return c.Data() * BlockBytes }

// Shape is the geometry of one stripe.
type Shape struct {
	Code object.Code
	Part int // length of each piece in bytes, without its checksums
}

// Of returns the shape of a blob's stripe. The code must be valid, and the length positive.
func Of(c object.Code, blobLen int) Shape {
	return Shape{Code: c, Part: (blobLen + c.Data() - 1) / c.Data()}
}

// OfPiece returns the shape of a stripe whose pieces have the given length. It returns errs.Invalid
// if there is no such shape.
func OfPiece(c object.Code, pieceLen int) (Shape, error) {
	if c.Valid() && pieceLen > 0 {
		sums := c.Pieces() * sumBytes
		blocks := (pieceLen-1)/(BlockBytes+sums) + 1
		if s := (Shape{Code: c, Part: pieceLen - blocks*sums}); s.Part > 0 && s.PieceLen() == pieceLen {
			return s, nil
		}
	}
	return Shape{}, errs.E("stripe.OfPiece", errs.Invalid, "no piece of the code %v has %d bytes", c, pieceLen)
}

// StoredLen returns the number of bytes that one volume stores for a blob: the length of a piece
// or, with code 0, the length of the blob.
func StoredLen(c object.Code, blobLen int) int {
	if !c.Valid() {
		return blobLen
	}
	return Of(c, blobLen).PieceLen()
}

func (s Shape) blocks() int { return (s.Part + BlockBytes - 1) / BlockBytes }

// SumsLen returns the length of the checksums, which begin at offset Part of each piece.
func (s Shape) SumsLen() int { return s.Code.Pieces() * s.blocks() * sumBytes }

// PieceLen returns the length of each piece, including the checksums.
func (s Shape) PieceLen() int { return s.Part + s.SumsLen() }

// ParityLen returns the total length of the parity parts.
func (s Shape) ParityLen() int { return s.Code.Parity() * s.Part }

// sum returns the four bytes of sums that hold the checksum of one block of a slot.
func (s Shape) sum(sums []byte, slot, block int) []byte {
	return sums[(slot*s.blocks()+block)*sumBytes:][:sumBytes]
}

// coders caches one Reed-Solomon encoder for each code in use. The encoders are safe for concurrent
// use.
var coders [256]struct {
	once sync.Once
	reedsolomon.Encoder
}

func coder(c object.Code) reedsolomon.Encoder {
	x := &coders[c]
	x.once.Do(func() {
		var err error
		// Requests already run concurrently, so each call of the encoder uses only one goroutine.
		x.Encoder, err = reedsolomon.New(c.Data(), c.Parity(), reedsolomon.WithCauchyMatrix(), reedsolomon.WithMaxGoroutines(1))
		if err != nil {
			panic(err) // only for an invalid code
		}
	})
	return x.Encoder
}

// padding is the zeros that follow a blob whose length is not a multiple of k. It is never
// modified.
var padding [object.PiecesMax]byte

// Encode computes the pieces of a blob, indexed by slot. The blob and each piece are lists of
// buffers of any lengths. The pieces share memory with blob, which is not modified, and with
// parity, which must have at least ParityLen bytes and is overwritten.
func (s Shape) Encode(blob, parity [][]byte) [][][]byte {
	k, n := s.Code.Data(), s.Code.Pieces()
	pieces := make([][][]byte, n)
	s.cut(pieces[:k], append(blob[:len(blob):len(blob)], padding[:k]))
	s.cut(pieces[k:], parity)

	sums, crcs := make([]byte, s.SumsLen()), make([]uint32, n)
	rest := make([][]byte, n) // the remainder of each slot's current buffer
	next := make([]int, n)    // the index of each slot's next buffer
	step := make([][]byte, n)
	// Each step encodes up to the next end of a buffer or block. The step's data is thus still in the
	// CPU cache when its checksums are computed.
	for off := 0; off < s.Part; {
		size := BlockBytes - off%BlockBytes
		for slot := range rest {
			if len(rest[slot]) == 0 {
				rest[slot] = pieces[slot][next[slot]]
				next[slot]++
			}
			size = min(size, len(rest[slot]))
		}
		for slot := range rest {
			step[slot], rest[slot] = rest[slot][:size], rest[slot][size:]
		}
		if err := coder(s.Code).Encode(step); err != nil {
			panic(err) // only for buffers of unequal lengths
		}
		block := off / BlockBytes
		off += size
		for slot, p := range step {
			crcs[slot] = crc32c.Update(crcs[slot], p)
			if off%BlockBytes == 0 || off == s.Part {
				binary.LittleEndian.PutUint32(s.sum(sums, slot, block), crcs[slot])
				crcs[slot] = 0
			}
		}
	}
	for slot := range pieces {
		pieces[slot] = append(pieces[slot], sums)
	}
	return pieces
}

// cut splits buffers into consecutive parts of s.Part bytes each, without copying.
func (s Shape) cut(parts [][][]byte, buffers [][]byte) {
	var buf []byte
	for i := range parts {
		for need := s.Part; need > 0; {
			for len(buf) == 0 {
				buf, buffers = buffers[0], buffers[1:]
			}
			n := min(need, len(buf))
			parts[i] = append(parts[i], buf[:n:n])
			buf = buf[n:]
			need -= n
		}
	}
}
