package s3client

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDefaultLayoutStaysWithinS3Limits(t *testing.T) {
	require.Empty(t, DefaultLayout(defaultPartSize), "one PutObject is enough")
	for _, size := range []int64{defaultPartSize + 1, defaultPartSize * PartsMax, defaultPartSize*PartsMax + 1, 5 << 40} {
		parts := DefaultLayout(size)
		require.LessOrEqual(t, len(parts), PartsMax)
		all := PartsOf(parts)
		require.True(t, areEven(all))
		require.Equal(t, size, all[len(all)-1].Offset+all[len(all)-1].Size)
	}
}
