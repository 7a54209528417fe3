package process

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestCachesFollowTheLimit(t *testing.T) {
	const mib = 1 << 20
	for limit, want := range map[int64]Caches{
		1:             {4 * mib, 4 * mib, 1 * mib},
		256 * mib:     {12 * mib, 16 * mib, 3 * mib},
		1024 * mib:    {24 * mib, 64 * mib, 8 * mib},
		9216 * mib:    {24 * mib, 1088 * mib, 8 * mib},
		math.MaxInt64: {Blocks: 320 * mib},
	} {
		require.Equal(t, want, cachesFor(limit, min(limit, 16<<30)), "limit %d", limit)
	}
}

func TestGarbageFollowsTheCostOfCollections(t *testing.T) {
	var p pacer
	now, allocated := time.Now(), uint64(0)
	// percentAfter ends a cycle of one second. Its arguments are in MiB.
	percentAfter := func(allocates, live, scanned uint64) uint64 {
		now, allocated = now.Add(time.Second), allocated+allocates<<20
		return p.percent(now, allocated, live<<20, scanned<<20)
	}
	require.EqualValues(t, 100, percentAfter(0, 0, 0))
	require.EqualValues(t, 100, percentAfter(1, 20, 5), "a small heap")
	require.EqualValues(t, 100, percentAfter(1, 900, 880), "a heap of pointers")
	require.EqualValues(t, 5, percentAfter(1, 64<<10, 0), "a huge block cache")
	require.EqualValues(t, 25, percentAfter(1, 400, 4), "a full block cache")
	require.EqualValues(t, 29, percentAfter(1, 96, 4), "a heap of buffers")
	require.EqualValues(t, 29, percentAfter(1600, 96, 4), "one burst")
	require.EqualValues(t, 100, percentAfter(1600, 96, 4), "steady garbage")
	require.EqualValues(t, 66, percentAfter(400, 96, 4), "less of it")
}
