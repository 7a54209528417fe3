// Package iam tests access control: IAM, STS, bucket policies, ACLs, and MinIO's admin API. The
// tests of the access_control files run the binary, and the others a store in the test's own
// process.
package iam

import (
	"testing"

	"minikv/e2e/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
