//go:build long

package payload

import (
	"context"
	"io"
	"testing"

	"github.com/stretchr/testify/require"
)

// The body has more than offsetsMax frames, so the reader must fetch the frame offsets in several
// reads.
func TestCompressedBodyWithMoreOffsetsThanOneRead(t *testing.T) {
	const size = (offsetsMax + 10) * frameLen
	s := codedStore(t, newCluster(1, 1, 4, 4<<20), Options{})
	w, err := s.Write(context.Background(), io.LimitReader(&numberedFrames{}, size), WriteOptions{Size: size, Compress: true})
	require.NoError(t, err)
	r, err := s.NewReader(context.Background(), OneSlice(confirmedRun(t, s, w), 0, size), size, ReadOptions{})
	require.NoError(t, err)
	defer r.Close()
	buf := make([]byte, frameLen)
	for number := range size / frameLen {
		_, err := io.ReadFull(r, buf)
		require.NoError(t, err)
		require.Equal(t, byte(number), buf[0])
	}
}
