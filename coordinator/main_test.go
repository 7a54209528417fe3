package coordinator_test

import (
	"testing"

	"go.uber.org/goleak"
)

// TestMain fails the tests if any goroutine outlives its coordinator.
func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }
