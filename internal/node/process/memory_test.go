package process

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCachesFollowTheLimit(t *testing.T) {
	const mib = 1 << 20
	for limit, want := range map[int64]Caches{
		1:             {4 * mib, 4 * mib, 2 * mib},
		512 * mib:     {32 * mib, 32 * mib, 16 * mib},
		1024 * mib:    {64 * mib, 64 * mib, 32 * mib},
		9216 * mib:    {64 * mib, 1088 * mib, 32 * mib},
		math.MaxInt64: {},
	} {
		require.Equal(t, want, cachesFor(limit), "limit %d", limit)
	}
}
