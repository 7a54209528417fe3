//go:build e2e

// Package storage tests how a store uses its disks: adding, losing and replacing them, idle disks,
// the staging of small objects, and the accounting of space.
//
// The files with the build tag !e2e run nodes in the test's own process, and the others run the
// real binary. Begin reading at disks_test.go.
package storage

import (
	"testing"

	"minikv/e2e/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
