package process

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCachesFollowTheLimit(t *testing.T) {
	const mib = 1 << 20
	for limit, want := range map[int64]Caches{
		1:             {4 * mib, 4 * mib, 1 * mib},
		256 * mib:     {12 * mib, 16 * mib, 3 * mib},
		1024 * mib:    {32 * mib, 64 * mib, 8 * mib},
		9216 * mib:    {32 * mib, 1088 * mib, 8 * mib},
		math.MaxInt64: {},
	} {
		require.Equal(t, want, cachesFor(limit), "limit %d", limit)
	}
}

func TestGarbageFollowsWhatACollectionScans(t *testing.T) {
	const mib = 1 << 20
	require.EqualValues(t, 100, gcPercent(0, 0))
	require.EqualValues(t, 100, gcPercent(20*mib, 5*mib), "a small heap")
	require.EqualValues(t, 25, gcPercent(400*mib, 4*mib), "a heap of buffers")
	require.EqualValues(t, 100, gcPercent(900*mib, 850*mib), "a heap of pointers")
	require.EqualValues(t, 5, gcPercent(64<<30, 0), "a huge block cache")
}
