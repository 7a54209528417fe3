package repair

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/object"
)

// TestPiecesOnRemovedVolumesAreLost checks that pieces on volumes that were declared lost count as
// lost, unlike those on volumes that merely do not respond.
func TestPiecesOnRemovedVolumesAreLost(t *testing.T) {
	const code = object.Code(2<<4 | 2)
	first := object.RunBase{}.Piece(code, 0, 0)
	lost := func(removed int) []object.BlobID {
		by := map[uint32]*volumeCheck{}
		for slot := range code.Pieces() {
			by[uint32(slot+1)] = &volumeCheck{ids: []object.BlobID{first.Sibling(slot)}, declaredLost: slot < removed}
		}
		return lostOf(piecesOnLostVolumes(by), by)
	}
	require.Empty(t, lost(0))
	require.Empty(t, lost(2))
	require.Equal(t, []object.BlobID{first}, lost(3))
}
