//go:build e2e

// Package minio tests migration from MinIO: import, read-through from an origin, and the drop-in
// replacement for its server and commands.
package minio

import (
	"testing"

	"minikv/e2e/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
