//go:build e2e && long

// Package release tests that the last release opens a store that the binary under test has changed.
// README.md describes the other checks of compatibility.
package release

import (
	"testing"

	"minikv/e2e/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
