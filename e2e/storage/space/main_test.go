//go:build e2e

// Package space tests stores with default settings on small, nearly full and old disks. It has only
// tests; begin reading at churn in churn_linux_test.go.
package space

import (
	"testing"

	"minikv/e2e/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
