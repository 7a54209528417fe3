//go:build e2e

package cluster

import (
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
		r := n.Ask(t, "clock", verb)
		require.Zero(t, r.Code, r.Err)
		require.Contains(t, r.Out, "trusted time    "+time.Now().UTC().Format("2006-"))
		require.NotContains(t, r.Out, "note")
	}
}
