//go:build long

package payload

import (
	"testing"
)

//ci:part stripes
func TestEverySubsetOfLostPiecesAtEveryBorder(t *testing.T) {
	everySubset(t, true)
}
