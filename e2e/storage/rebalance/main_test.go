//go:build e2e

// Package rebalance tests clusters whose shards move: new and drained nodes, full and slow volumes,
// and changes of the replication factor. Begin reading at TestClusterGrowsAndShrinks; the type
// traffic generates the load.
package rebalance

import (
	"testing"

	"minikv/e2e/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
