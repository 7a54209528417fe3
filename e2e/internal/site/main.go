package site

import (
	"testing"

	"go.uber.org/goleak"

	"minikv/internal/argon"
)

// Main runs the tests of a package, and fails if a node leaves a goroutine behind after Close.
// The tests derive keys at a low cost, so they cannot share encrypted data with another program.
func Main(m *testing.M) {
	argon.LowerCostForTests()
	goleak.VerifyTestMain(m)
}
