//go:build e2e

// Package tracing tests the OpenTelemetry spans of the real binary. The nodes export their spans to
// a backend, which is either a collector inside the test (receiver) or Jaeger, and the tests read
// the traces back from it. Begin with spans_test.go.
package tracing

import (
	"testing"

	"minikv/e2e/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
