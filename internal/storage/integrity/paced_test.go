package integrity

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/vfs"
)

func TestSmallReadsKeepTheRateWithFewPauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rate = 1 << 20
		block := make([]byte, 4096)
		fs := vfs.NewMem()
		require.NoError(t, vfs.AtomicWriteFile(fs, "/table", block, 0o600))
		ctx, cancel := context.WithCancel(t.Context())
		f, err := Reading{Rate: rate}.FS(ctx, fs).Open("/table")
		require.NoError(t, err)

		began, pauses := time.Now(), 0
		for range rate / len(block) {
			before := time.Now()
			_, err := f.ReadAt(block, 0)
			require.NoError(t, err)
			if time.Since(before) > 0 {
				pauses++
			}
		}
		require.Equal(t, time.Second, time.Since(began))
		require.Equal(t, 4, pauses)

		cancel()
		_, err = f.ReadAt(block, 0)
		require.ErrorIs(t, err, context.Canceled)
		require.NoError(t, f.Close())
	})
}
