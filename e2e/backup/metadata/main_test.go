//go:build e2e

// Package metadata tests metadata backups with the real binary, and their restores, also after the
// data has moved. Begin reading at backup_test.go.
package metadata

import (
	"testing"

	"minikv/e2e/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
