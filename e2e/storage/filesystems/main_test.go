//go:build e2e && long

// Package filesystems tests the real binary on mounted file systems of several kinds, which fail,
// hang, fill up and are unmounted. The tests need root.
package filesystems

import (
	"testing"

	"minikv/e2e/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
