//go:build long

package meta

import (
	"testing"
)

// TestHistoryModelAtLength runs the checks of TestHistoryModel as many times as -rapid.checks
// specifies.
func TestHistoryModelAtLength(t *testing.T) {
	checkHistoryModel(t)
}
