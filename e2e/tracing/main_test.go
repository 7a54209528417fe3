//go:build e2e

// Package tracing tests the OpenTelemetry spans of the real binary, with a collector inside the
// test and with Jaeger.
package tracing

import (
	"testing"

	"minikv/e2e/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
