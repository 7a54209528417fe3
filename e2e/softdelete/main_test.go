//go:build e2e

// Package softdelete tests soft delete: restores of objects, buckets and settings, snapshots and
// their aliases, purges, erasure, and the space that the history takes.
//
// The files with the build tag !e2e run nodes in the test's own process, and the others run the
// real binary. Begin reading at soft_delete_test.go.
package softdelete

import (
	"testing"

	"minikv/e2e/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
