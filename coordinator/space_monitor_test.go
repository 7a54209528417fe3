package coordinator

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"minikv/coordinator/upkeep"
	"minikv/internal/vfs"
)

// monitoredDisk is a disk of 1 GiB with a reserve of 8 MiB and a ballast of 3 MiB.
type monitoredDisk struct {
	*spaceMonitor
	mem    *vfs.Mem
	fs     *vfs.Inject
	logs   *observer.ObservedLogs
	trials int
}

func newMonitoredDisk(t *testing.T) *monitoredDisk {
	d := &monitoredDisk{mem: vfs.NewMem()}
	d.mem.SetCapacity(1 << 30)
	require.NoError(t, d.mem.MkdirAll("/c", 0o700))
	d.fs = vfs.NewInject(d.mem, vfs.Hooks{Before: func(op vfs.Op) vfs.Fault {
		if op.Kind == vfs.OpPreallocate && strings.HasSuffix(op.Path, quotaTrialName) {
			d.trials++
		}
		return vfs.Fault{}
	}})
	core, logs := observer.New(zap.InfoLevel)
	cfg := &Config{
		FS: d.fs, Dir: "/c", Log: zap.New(core), Clock: upkeep.RealClock{},
		BallastBytes: 3 << 20, MinFree: func(uint64) uint64 { return 8 << 20 },
	}
	cfg.Space = cfg.diskSpace
	d.spaceMonitor, d.logs = newSpaceMonitor(cfg), logs
	return d
}

func TestDiskIsCheckedMoreOftenNearTheReserve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newMonitoredDisk(t)
		d.mem.SetNeighbor(900 << 20)
		time.Sleep(spaceEvery - 1)
		require.Greater(t, d.disk().Room, int64(littleRoom), "the result is cached")
		time.Sleep(time.Nanosecond)
		require.Less(t, d.disk().Room, int64(littleRoom))

		d.mem.SetNeighbor(1 << 30)
		time.Sleep(spaceEveryNearReserve)
		require.True(t, d.disk().Short)
	})
}

// A volume on the same disk would otherwise take the released ballast for space that it has freed.
func TestBallastIsMissingAsSoonAsItIsReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newMonitoredDisk(t)
		c := &Coordinator{space: d.spaceMonitor}
		var missing []int64
		d.fs.SetHooks(vfs.Hooks{Before: func(op vfs.Op) vfs.Fault {
			if op.Kind == vfs.OpPreallocate {
				missing = append(missing, c.MissingBallast())
			}
			return vfs.Fault{}
		}})
		d.mem.SetNeighbor(1<<30 - 8<<20)
		require.True(t, d.isShort())
		require.Equal(t, []int64{3 << 20}, missing)
		require.EqualValues(t, 2<<20, c.MissingBallast(), "a third is created again")
	})
}

func TestQuotaIsTriedOnlyAfterAFailedWriteAndOnceASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newMonitoredDisk(t)
		d.mem.SetQuota(4 << 20)
		require.False(t, d.isShort())
		require.Zero(t, d.trials)

		d.noteNoSpace()
		require.True(t, d.isShort())
		require.Zero(t, d.disk().Free, "the free space of the file system is out of reach")
		d.mem.SetQuota(0)
		require.True(t, d.isShort())
		require.Equal(t, 1, d.trials)

		time.Sleep(spaceEvery)
		require.False(t, d.isShort())
		require.False(t, d.isShort())
		require.Equal(t, 2, d.trials)
		require.Equal(t, 1, d.logs.FilterMessageSnippet("has free space again").Len())
	})
}
