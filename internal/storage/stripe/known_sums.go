package stripe

import (
	"context"
	"encoding/binary"
)

// knownSums holds the already computed checksums of the full 64 KiB blocks of one piece.
type knownSums struct {
	piece *[]byte // address of the piece's first buffer, which identifies the piece
	sums  []byte
}

type knownSumsKey struct{}

// WithSums returns a context that passes the block checksums of a piece from Encode to a volume in
// the same process. The volume needs the same checksums, and computing them again would take a
// significant part of the CPU time of a large PUT.
func (s Shape) WithSums(ctx context.Context, slot int, piece [][]byte) context.Context {
	sums := piece[len(piece)-1][slot*s.blocks()*sumBytes:][:s.Part/BlockBytes*sumBytes]
	return context.WithValue(ctx, knownSumsKey{}, knownSums{&piece[0], sums})
}

// AppendKnownSums appends the CRC-32C checksums of the leading blocks of data to dst, if WithSums
// has stored them in ctx for these same buffers. Otherwise it returns dst unchanged.
func AppendKnownSums(ctx context.Context, dst []uint32, data [][]byte) []uint32 {
	if known, ok := ctx.Value(knownSumsKey{}).(knownSums); ok && len(data) > 0 && known.piece == &data[0] {
		for at := 0; at < len(known.sums); at += sumBytes {
			dst = append(dst, binary.LittleEndian.Uint32(known.sums[at:]))
		}
	}
	return dst
}
