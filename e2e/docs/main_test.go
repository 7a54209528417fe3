//go:build e2e

// Package docs tests the documentation. It runs the commands of each page (see
// TestDocumentedCommands), and checks the links, the line widths and the names of cited tests.
package docs

import (
	"testing"

	"minikv/e2e/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
