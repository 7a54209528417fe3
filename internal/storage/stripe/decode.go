package stripe

import (
	"bytes"
	"encoding/binary"
	"slices"

	"minikv/internal/digest/crc32c"
	"minikv/internal/errs"
)

// Verify checks whole blocks of a slot's part, starting at offset off, against the stripe's
// checksums. It returns errs.Corrupt if they do not match.
func (s Shape) Verify(sums []byte, slot, off int, blocks []byte) error {
	const op = "stripe.Verify"
	end := off + len(blocks)
	inStripe := 0 <= slot && slot < s.Code.Pieces() && 0 <= off && end <= s.Part
	wholeBlocks := off%BlockBytes == 0 && (end%BlockBytes == 0 || end == s.Part)
	if len(sums) != s.SumsLen() || !inStripe || !wholeBlocks {
		return errs.E(op, errs.Corrupt, "bytes %d to %d of slot %d are not whole blocks of a %v stripe with parts of %d bytes",
			off, end, slot, s.Code, s.Part)
	}
	block := off / BlockBytes
	for p := range slices.Chunk(blocks, BlockBytes) {
		if crc32c.Checksum(p) != binary.LittleEndian.Uint32(s.sum(sums, slot, block)) {
			return errs.E(op, errs.Corrupt, "block %d of the piece in slot %d does not match the checksum of its stripe", block, slot)
		}
		block++
	}
	return nil
}

// Reconstruct computes whole blocks of a slot's part, starting at offset off, into dst, and
// verifies them. have is indexed by slot. It holds the same blocks of at least k other slots, and
// nil for the rest. On failure, Reconstruct returns errs.Corrupt, and the content of dst is
// undefined.
func (s Shape) Reconstruct(dst []byte, slot, off int, have [][]byte, sums []byte) error {
	const op = "stripe.Reconstruct"
	n := s.Code.Pieces()
	slotsValid := len(have) == n && 0 <= slot && slot < n
	differsInLength := func(p []byte) bool { return p != nil && len(p) != len(dst) }
	if !slotsValid || len(dst) == 0 || slices.ContainsFunc(have, differsInLength) {
		return errs.E(op, errs.Corrupt, "the blocks do not belong to one %v stripe", s.Code)
	}
	parts, required := slices.Clone(have), make([]bool, n)
	parts[slot], required[slot] = dst[:0], true
	if err := coder(s.Code).ReconstructSome(parts, required); err != nil {
		return errs.WrapKind(op, errs.Corrupt, err)
	}
	return s.Verify(sums, slot, off, dst)
}

// Check verifies a whole piece against its own checksums. It returns errs.Corrupt if they do not
// match.
func (s Shape) Check(slot int, piece []byte) error {
	if len(piece) != s.PieceLen() {
		return errs.E("stripe.Check", errs.Corrupt, "the piece in slot %d has %d bytes, not %d", slot, len(piece), s.PieceLen())
	}
	return s.Verify(piece[s.Part:], slot, 0, piece[:s.Part])
}

// Rebuild computes the whole piece of a slot from the pieces of other slots. pieces is indexed by
// slot, with nil for missing pieces. Rebuild uses only pieces that pass Check and have the same
// checksums. It returns errs.Corrupt if there are fewer than k of them, or if the result does not
// match the checksums.
func (s Shape) Rebuild(slot int, pieces [][]byte) ([]byte, error) {
	var good []int
	for i, p := range pieces {
		if i != slot && p != nil && s.Check(i, p) == nil {
			good = append(good, i)
		}
	}
	for _, first := range good {
		sums := pieces[first][s.Part:]
		have := make([][]byte, s.Code.Pieces())
		count := 0
		for _, i := range good {
			if bytes.Equal(pieces[i][s.Part:], sums) {
				have[i] = pieces[i][:s.Part]
				count++
			}
		}
		if count < s.Code.Data() {
			continue
		}
		piece := make([]byte, s.PieceLen())
		copy(piece[s.Part:], sums)
		if err := s.Reconstruct(piece[:s.Part], slot, 0, have, sums); err != nil {
			return nil, err
		}
		return piece, nil
	}
	return nil, errs.E("stripe.Rebuild", errs.Corrupt, "fewer than %d pieces of the %v stripe are intact and agree", s.Code.Data(), s.Code)
}

// CheckParity verifies all pieces of a stripe, indexed by slot. It returns errs.Corrupt unless each
// piece passes Check, all have the same checksums, and the parity matches the data.
func (s Shape) CheckParity(pieces [][]byte) error {
	const op = "stripe.CheckParity"
	if len(pieces) != s.Code.Pieces() {
		return errs.E(op, errs.Corrupt, "a %v stripe does not have %d pieces", s.Code, len(pieces))
	}
	parts := make([][]byte, len(pieces))
	for slot, p := range pieces {
		if err := s.Check(slot, p); err != nil {
			return err
		}
		if !bytes.Equal(p[s.Part:], pieces[0][s.Part:]) {
			return errs.E(op, errs.Corrupt, "the pieces in slots 0 and %d have different checksums", slot)
		}
		parts[slot] = p[:s.Part]
	}
	if ok, err := coder(s.Code).Verify(parts); err != nil || !ok {
		return errs.E(op, errs.Corrupt, "the parity of the stripe does not belong to its data")
	}
	return nil
}

// Pieces is like Encode for a blob in a single buffer. The pieces that it returns do not share
// memory with the blob.
func (s Shape) Pieces(blob []byte) [][]byte {
	pieces := make([][]byte, s.Code.Pieces())
	for slot, p := range s.Encode([][]byte{blob}, [][]byte{make([]byte, s.ParityLen())}) {
		pieces[slot] = bytes.Join(p, nil)
	}
	return pieces
}
