package consensus

import (
	"testing"

	"go.uber.org/goleak"
)

// TestMain checks that no goroutine outlives the node that started it.
func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }
