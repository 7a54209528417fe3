package stripe

import (
	"context"
	"encoding/binary"
)

// knownSums are the checksums of the whole blocks of one piece.
type knownSums struct {
	piece *[]byte // its first buffer, which identifies it
	sums  []byte
}

type knownSumsKey struct{}

// WithSums returns a context that offers the checksums of a piece from Encode to a volume in the
// same process. Its blocks have the same checksums, and computing them again is a sixth of the CPU
// time of a large PUT.
func (s Shape) WithSums(ctx context.Context, slot int, piece [][]byte) context.Context {
	sums := piece[len(piece)-1][slot*s.blocks()*sumBytes:][:s.Part/BlockBytes*sumBytes]
	return context.WithValue(ctx, knownSumsKey{}, knownSums{&piece[0], sums})
}

// AppendKnownSums appends the CRC-32C of the first blocks of data to dst: of as many as ctx offers
// for these very buffers, which may be none.
func AppendKnownSums(ctx context.Context, dst []uint32, data [][]byte) []uint32 {
	if known, ok := ctx.Value(knownSumsKey{}).(knownSums); ok && len(data) > 0 && known.piece == &data[0] {
		for at := 0; at < len(known.sums); at += sumBytes {
			dst = append(dst, binary.LittleEndian.Uint32(known.sums[at:]))
		}
	}
	return dst
}
