//go:build e2e

// Package iam tests access control: IAM, STS, bucket policies, ACLs and MinIO's admin API.
//
// The tests run a store in the test's own process. Those that call startVictim run the real binary
// instead if the build tag e2e is set. Start with TestPermissions, which lists the expected
// response to each S3 and REST operation for each kind of caller, and TestAccessControl, which
// checks that no operation of any API is open to unauthorized callers.
package iam

import (
	"testing"

	"minikv/e2e/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }

// serve starts the real binary, and returns the URLs of its ports.
func serve(t *testing.T, env map[string]string, args ...string) (s3, rest string) {
	n := harness.Start(t, harness.Options{Args: args, Env: env})
	return n.S3, n.REST
}
