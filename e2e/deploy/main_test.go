//go:build e2e

// Package deploy tests how the real binary is set up and run: the settings of minikv serve,
// provisioning, certificates, systemd and the Compose files. Begin reading at serve_test.go.
package deploy

import (
	"testing"

	"minikv/e2e/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
