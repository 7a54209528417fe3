//go:build e2e

// Package s3 tests the S3 API of the real binary with real clients: SDKs, curl, a browser and
// OpenTofu.
package s3

import (
	"testing"

	"minikv/e2e/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
