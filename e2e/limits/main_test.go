//go:build e2e

// Package limits tests the real binary at the limits of its memory, connections and disk space.
// Begin reading at memory_test.go or resource_limits_test.go.
package limits

import (
	"testing"

	"minikv/e2e/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
