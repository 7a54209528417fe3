//go:build e2e

package cluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// TestClockCommands checks that minikv clock show and minikv clock accept print the trusted time,
// without a note, if the store's clock is correct.
func TestClockCommands(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{})
	for _, verb := range []string{"show", "accept"} {
		year := time.Now().UTC().Year()
		r := n.Ask(t, "clock", verb)
		require.Zero(t, r.Code, r.Err)
		require.Regexp(t, fmt.Sprintf("trusted time    (%d|%d)-", year, time.Now().UTC().Year()), r.Out)
		require.NotContains(t, r.Out, "note")
	}
}
