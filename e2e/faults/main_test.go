//go:build e2e

// Package faults tests the real binary under injected faults: kills, partitions, clock jumps and
// full disks, with linearizability checks.
package faults

import (
	"testing"

	"minikv/e2e/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
