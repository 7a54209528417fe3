//go:build e2e

// Package s3 tests the S3 operations and bucket features, also with real clients: the AWS SDK,
// minio-go, curl, a browser and OpenTofu.
//
// The files with the build tag !e2e run nodes in the test's own process, and the others run the
// real binary. Begin reading at copy_test.go or awssdk_test.go. The files whose names begin with
// replay send the requests of other programs without running them.
package s3

import (
	"testing"

	"minikv/e2e/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
