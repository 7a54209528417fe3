//go:build e2e

// Package moves tests clusters that move their shards, change their replication factor or rotate
// their secret.
package moves

import (
	"testing"

	"minikv/e2e/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
