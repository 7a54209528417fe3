//go:build e2e

// Package damage tests the real binary on files with bad sectors, and follows the remedies that it
// names.
package damage

import (
	"testing"

	"minikv/e2e/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
