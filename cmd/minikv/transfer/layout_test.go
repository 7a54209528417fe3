package transfer

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/client/s3client"
)

func requireCovers(t *testing.T, size int64, parts []int64) {
	t.Helper()
	for _, length := range parts {
		require.Positive(t, length)
		size -= length
	}
	require.Zero(t, size)
}

func TestGuessedPartSizes(t *testing.T) {
	const size = 100*mib + 1
	for _, length := range []int64{5 * mib, 8 * mib, 16 * mib, 15 * mib, 64 * mib, 9 * mib} {
		actual := s3client.EvenLayout(size, length)
		all := slices.Collect(guessLayouts(size, len(actual)))
		require.Contains(t, all, actual, "parts of %d bytes", length)
		require.LessOrEqual(t, len(all), guessesMax)
		for _, guess := range all {
			require.Len(t, guess, len(actual))
			requireCovers(t, size, guess)
		}
	}
}
