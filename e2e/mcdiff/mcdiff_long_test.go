//go:build e2e && long

package mcdiff

import (
	"testing"

	"minikv/internal/testenv"
)

// TestRowsMatchMinIO runs every row through both programs.
//
//ci:part mcdiff
func TestRowsMatchMinIO(t *testing.T) {
	runRows(t, newSide(t, testenv.Need(t, "mc")))
}
