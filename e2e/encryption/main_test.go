//go:build e2e

// Package encryption tests the key ring and Vault with the real binary. The tests of S3's
// encryption headers are in e2e/s3.
package encryption

import (
	"testing"

	"minikv/e2e/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
