//go:build e2e

// Package operations tests the tasks of an operator against the real binary: settings,
// provisioning, backup and restore, soft delete, staging, erasure coding and compression,
// notifications, standby sites, encryption keys, audit logs and systemd.
//
// The package has only tests, and the file names give their subjects. Begin reading at
// serve_test.go. Package harness starts the processes, and soft_delete_test.go has the helpers that
// many tests share, such as runCLI.
package operations

import (
	"testing"

	"minikv/e2e/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
