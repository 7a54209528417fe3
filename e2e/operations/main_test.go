//go:build e2e

// Package operations tests what an operator does with the real binary: settings, provisioning,
// backups, encryption keys, audit logs and systemd.
package operations

import (
	"testing"

	"minikv/e2e/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
