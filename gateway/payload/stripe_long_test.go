//go:build long

package payload

import (
	"testing"
)

//ci:part stripes
func TestEverySubsetOfLostPiecesAtEveryBoundary(t *testing.T) {
	testLostPieceSubsets(t, true)
}
