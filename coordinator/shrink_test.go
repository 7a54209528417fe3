package coordinator

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"minikv/coordinator/consensus"
	"minikv/coordinator/upkeep"
	"minikv/internal/vfs"
	"minikv/proto/metapb"
)

// Deletes that outrun a slow compaction would fill the disk for good (I11).
func TestDeletesKeepWaitingForASlowCompaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &Coordinator{db: new(consensus.Node), cfg: Config{
			FS: vfs.OS(), Dir: t.TempDir(), Log: zap.NewNop(), Clock: upkeep.RealClock{},
			Space: func() (free, total uint64, err error) { return 0, 100 << 20, nil },
		}}
		c.space = newSpaceMonitor(&c.cfg)
		delay := func() time.Duration {
			began := time.Now()
			c.awaitShrink(t.Context(), &metapb.Command{Op: &metapb.Command_DeleteObjects{DeleteObjects: &metapb.DeleteObjects{}}})
			return time.Since(began).Truncate(time.Second)
		}
		c.compaction.running = true
		require.Equal(t, deleteWaitMax, delay())
		require.Equal(t, deleteWaitMax, delay(), "the compaction is still running")
		c.compaction.stalled = true
		require.Zero(t, delay(), "a compaction has failed")
	})
}
