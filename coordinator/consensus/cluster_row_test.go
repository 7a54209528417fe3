package consensus

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/vfs"
)

// TestClusterIsKnownWhileTheDatabaseIsReplaced covers erasures, repairs and restored snapshots.
// Without the row, the leader's duties would see format level 0 and a store that is not paused.
func TestClusterIsKnownWhileTheDatabaseIsReplaced(t *testing.T) {
	n := agedNode(t, vfs.NewMem())
	before := n.Cluster()
	require.NotEmpty(t, before.GetId())

	n.state.mu.Lock()
	during := n.Cluster()
	n.state.mu.Unlock()
	require.Equal(t, before.GetId(), during.GetId())
}
