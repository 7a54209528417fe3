package memlimit

import (
	"runtime"
	"runtime/debug"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
)

const mib = 1 << 20

func setLimit(t *testing.T, bytes int64) {
	old := debug.SetMemoryLimit(bytes)
	t.Cleanup(func() { debug.SetMemoryLimit(old) })
}

func TestCapFollowsTheLimit(t *testing.T) {
	for limit, want := range map[int64]int64{None: 256 * mib, 4096 * mib: 256 * mib, 512 * mib: 128 * mib} {
		setLimit(t, limit)
		require.Equal(t, want, Cap(256*mib, 4))
	}
}

func TestReserveWaitsForMemoryInUse(t *testing.T) {
	setLimit(t, 128*mib)
	synctest.Test(t, func(t *testing.T) {
		var held atomic.Pointer[[80 * mib]byte]
		held.Store(new([80 * mib]byte))
		require.NoError(t, Reserve(t.Context(), 16*mib))
		require.NoError(t, Reserve(t.Context(), 100*mib), "waiting would never help")
		require.Equal(t, errs.SlowDown, errs.KindOf(Reserve(t.Context(), 64*mib)))

		began := time.Now()
		time.AfterFunc(3*time.Second, func() { held.Store(nil) })
		require.NoError(t, Reserve(t.Context(), 64*mib))
		require.GreaterOrEqual(t, time.Since(began), 3*time.Second)
		require.LessOrEqual(t, inUse(), int64(64*mib))
		runtime.KeepAlive(&held)
	})
}
