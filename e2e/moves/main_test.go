//go:build e2e

// Package moves tests servers and clusters whose data moves: rebalancing, changes of the
// replication factor, erasure-coded pools, disks that are added or lost, and restores of backups
// that predate a move. It also tests downgrades and the rotation of the cluster secret.
//
// The package has only tests. Begin reading at TestClusterGrowsAndShrinks in rebalance_test.go. The
// types traffic and diskLoad generate the load that most tests use.
package moves

import (
	"testing"

	"minikv/e2e/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
