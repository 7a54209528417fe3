package volume

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/vfs"
)

// TestPrepareMany checks that blobs that were prepared together survive a power failure, even if
// they fill several groups and some IDs are repeated (I1).
func TestPrepareMany(t *testing.T) {
	fs := vfs.NewMem()
	s := open(t, fs)
	defer s.Close()
	var ids []object.BlobID
	var data [][]byte
	for i := range 300 {
		ids, data = append(ids, run(1).Blob(uint32(i%290))), append(data, bytes.Repeat([]byte{byte(i % 290)}, 1+i%290*200))
	}
	epochs := make([]object.Epochs, len(ids))
	durable, err := s.PrepareMany(ctx, ids, epochs, data)
	require.NoError(t, err)
	require.True(t, durable)
	require.EqualValues(t, 290, s.Stats().Blobs)

	again := open(t, fs.CrashClone(vfs.Survival{}))
	defer again.Close()
	for i, id := range ids {
		got := make([]byte, len(data[i]))
		_, err := again.ReadAt(ctx, id, got, 0)
		require.NoError(t, err)
		require.True(t, bytes.Equal(data[i], got))
	}

	_, err = s.PrepareMany(ctx, ids[:1], epochs, data[1:])
	require.Equal(t, errs.Conflict, errs.KindOf(err))
	must(t, s.Fence(ctx, 0, 1, 2))
	_, err = s.PrepareMany(ctx, ids, epochs, data)
	require.Equal(t, errs.StaleShardEpoch, errs.KindOf(err))
}
