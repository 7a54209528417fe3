//go:build e2e && long

package mcdiff

import (
	"testing"

	"minikv/internal/testutil/testenv"
)

// TestRowsMatchMinIO runs the table of command lines through the built-in mc and MinIO's mc, and
// compares the results.
func TestRowsMatchMinIO(t *testing.T) {
	runRows(t, newSide(t, testenv.Need(t, "mc")))
}
