//go:build e2e && long

package faults

import (
	"testing"
)

// TestRollingUpgrades runs the scripts that upgrade a cluster from an earlier release.
func TestRollingUpgrades(t *testing.T) {
	t.Parallel()
	runScripts(t, "upgrade*", true)
}
