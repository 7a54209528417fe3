package site

import (
	"testing"

	"go.uber.org/goleak"

	"minikv/e2e/internal/inproc"
)

// Main runs the tests of a package, and fails if a node leaves a goroutine behind after Close.
func Main(m *testing.M) { goleak.VerifyTestMain(awaitKilledRunner{m}) }

// awaitKilledRunner runs the tests, and then waits until the nodes that they have killed are
// closed.
type awaitKilledRunner struct{ *testing.M }

func (m awaitKilledRunner) Run() int {
	defer inproc.AwaitKilled()
	return m.M.Run()
}
