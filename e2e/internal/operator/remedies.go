package operator

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

// Exited reports whether the node's process has ended, or ends within 50 ms.
func Exited(t *testing.T, n *harness.Node) bool {
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	return !errors.Is(n.Wait(ctx), context.DeadlineExceeded)
}

var lostDisksAdvice = regexp.MustCompile(`--disks\.lost ([0-9a-f]{8}(,[0-9a-f]{8})*)`)

// StartAsAdvised starts a server. If the server refuses to start, it is started again with the
// --disks.lost flag that the refusal suggests.
func StartAsAdvised(t *testing.T, n *harness.Node) {
	t.Helper()
	before := len(n.Log())
	require.NoError(t, n.Launch())
	harness.Eventually(t, time.Minute, "the server starts or refuses to", func() error {
		if Exited(t, n) {
			return nil
		}
		_, err := n.StatusWithin(time.Second)
		return err
	})
	if Exited(t, n) {
		advice := lostDisksAdvice.FindStringSubmatch(n.Log()[before:])
		require.NotNil(t, advice, "the refusal has no remedy")
		n.Set("--disks.lost", advice[1])
		require.NoError(t, n.Launch())
	}
	n.WaitReady()
}

// ApplyRemedies runs the commands that the status suggests, until the store is healthy and no shard
// is moving. If restore is not nil, it is called once when the status advises recovering from a
// coordinator.
func ApplyRemedies(t *testing.T, n *harness.Node, restore func()) {
	t.Helper()
	failures := map[string]int{}
	harness.Eventually(t, 4*time.Minute, "a healthy store", func() error {
		defer harness.Pause(t.Context(), 250*time.Millisecond)
		var st ops.StatusAnswer
		if err := n.Operate("status", ops.None{}, &st); err != nil {
			return err
		}
		if st.Health == ops.Healthy && st.Rebalance != nil && st.Rebalance.State == "idle" {
			return nil
		}
		for _, p := range st.Problems {
			if restore != nil && strings.Contains(p.Message, "minikv restore --from-coordinator") {
				t.Logf("%s: %s", p.Code, p.Message)
				restore()
				restore = nil
				break
			}
			// Skip the remedy for missing replicas, because repair runs automatically and the command would
			// only wait for it.
			if p.Remedy == "" || p.Code == ops.ProblemReplicasMissing.Code {
				continue
			}
			r := n.CLI(t, strings.Fields(p.Remedy)[1:]...)
			t.Logf("%s: %s\n$ %s\n%s", p.Code, p.Message, p.Remedy, r.Err)
			// A remedy may fail once, because its problem can end before the command runs.
			if r.Code != 0 {
				failures[p.Remedy]++
				require.Less(t, failures[p.Remedy], 2, "the remedy does not work")
			}
			break
		}
		return fmt.Errorf("%q, moves: %+v", st.Reasons, st.Rebalance)
	})
}
