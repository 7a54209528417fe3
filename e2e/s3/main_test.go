//go:build e2e

// Package s3 tests the S3 API of the real binary with real clients: the AWS SDK, minio-go, curl, a
// browser and OpenTofu. The tests need the build tag e2e, and start the server with package
// harness. Start with awssdk_test.go.
package s3

import (
	"testing"

	"minikv/e2e/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
