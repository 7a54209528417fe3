//go:build !e2e

package iam

import (
	"testing"

	"minikv/e2e/harness"
	"minikv/e2e/internal/inproc"
	"minikv/internal/argon"
)

func TestMain(m *testing.M) {
	argon.LowerCostForTests()
	m.Run()
}

// serve starts a node in this process, and returns the URLs of its ports.
func serve(t *testing.T, env map[string]string, args ...string) (s3, rest string) {
	variables := []string{"MINIKV_ROOT_USER=" + harness.RootUser, "MINIKV_ROOT_PASSWORD=" + harness.RootPassword}
	for name, value := range env {
		variables = append(variables, name+"="+value)
	}
	n := inproc.Serve(t, args, variables)
	return "http://" + n.S3Addr().String(), "http://" + n.RESTAddr().String()
}
