//go:build e2e

// Package erasure tests erasure-coded and compressed objects, and pools that rebuild, grow and
// drain, with the real binary. Begin reading at objects_test.go.
package erasure

import (
	"testing"

	"minikv/e2e/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
