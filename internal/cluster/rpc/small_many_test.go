package rpc

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/object"
)

// PrepareMany needs two calls for 1,500 blobs of 1,000 bytes.
func TestPrepareMany(t *testing.T) {
	p := newSmallPair(t)
	close(p.gate)
	ids, epochs, data := make([]object.BlobID, 1500), make([]object.Epochs, 1500), make([][]byte, 1500)
	for i := range ids {
		ids[i], epochs[i].Shard, data[i] = object.NewRunBase(0, [12]byte{1}).Blob(uint32(i)), uint64(i), randomBytes(1000)
	}
	durable, err := p.c.PrepareMany(t.Context(), ids, epochs, data)
	require.NoError(t, err)
	require.True(t, durable)
	p.mu.Lock()
	require.Len(t, p.calls, 1)
	for _, n := range p.calls {
		require.Equal(t, 2, n)
	}
	p.mu.Unlock()
	for _, i := range []int{0, 977, 1499} {
		got := make([]byte, 1000)
		_, err := p.c.ReadAt(t.Context(), ids[i], got, 0)
		require.NoError(t, err)
		require.True(t, bytes.Equal(data[i], got))
	}
}
