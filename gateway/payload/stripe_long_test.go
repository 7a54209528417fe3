//go:build long

package payload

import (
	"testing"
)

func TestEverySubsetOfLostPiecesAtEveryBoundary(t *testing.T) {
	testLostPieceSubsets(t, true)
}
