//go:build e2e

// Package cluster tests clusters of real processes: forming, restarts, repair, TLS and the commands
// that operate them.
package cluster

import (
	"testing"

	"minikv/e2e/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
