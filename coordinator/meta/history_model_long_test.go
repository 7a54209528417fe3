//go:build long

package meta

import (
	"testing"
)

// TestHistoryModelAtLength makes as many checks as -rapid.checks says.
//
//ci:part undo
func TestHistoryModelAtLength(t *testing.T) {
	checkHistoryModel(t)
}
