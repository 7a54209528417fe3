//go:build e2e

// Package damage runs the real binary on data directories with bad sectors, outdated copies and
// lost disks. The tests then follow the remedies that minikv suggests, and check which data
// survives.
//
// The package has only tests. Begin reading at TestOneBadSector in sectors_test.go. A store is the
// server or cluster under test, an image is a copy of a data directory, and a badSector is the
// damage to apply.
package damage

import (
	"testing"

	"minikv/e2e/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
