//go:build e2e && long

package faults

import (
	"testing"
)

// TestRollingUpgrades runs the scripts that upgrade a cluster from the last release.
func TestRollingUpgrades(t *testing.T) {
	t.Parallel()
	runScripts(t, "upgrade*", true)
}
