//go:build e2e

// Package older tests the migration of stores that a release before the last one has written, with
// the binaries of those releases.
package older

import (
	"testing"

	"minikv/e2e/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
