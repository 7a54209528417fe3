// Package iam tests access control: IAM, STS, bucket policies, ACLs and MinIO's admin API.
//
// The tests that call startVictim run the real binary. The others use package inproc to run a store
// in the test's own process. Start with TestPermissions, which lists the expected response to each
// S3 and REST operation for each kind of caller, and TestAccessControl, which checks that no
// operation of any API is open to unauthorized callers.
package iam

import (
	"testing"

	"minikv/e2e/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
