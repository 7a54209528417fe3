package meta

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
)

// A cluster that has lost most replicas of its shards can neither accept writes nor move shards.
// After a restore without the lost volumes, it works with the remaining ones, and its shards can
// get new members.
func TestRestoreWithoutLostVolumes(t *testing.T) {
	h := fiveVolumeHarness(t)
	b := h.bucket("b-1")
	h.put(b, "k", 100)
	h.do(join(h.shard(0), []uint32{4}, []uint32{2}))
	id := make([]byte, idLen)
	require.True(t, errs.Is(Rebase(h.db, id, time.Now().Unix(), 9), errs.Invalid), "no such volume")
	require.True(t, errs.Is(Rebase(h.db, id, time.Now().Unix(), 1, 2, 3, 4, 5), errs.Invalid), "all")
	require.NoError(t, Rebase(h.db, id, time.Now().Unix(), 2, 3))
	h.reopen()
	h.index, _, _ = h.db.Applied()
	l := h.layout()
	h.epoch = l.Cluster.Epoch
	for _, s := range l.Shards {
		require.Equal(t, []uint32{1}, s.Members)
		require.False(t, Moving(s))
	}
	require.Equal(t, []uint32{4}, l.Shards[0].Leaving, "it may have what lost ones had")
	for _, v := range l.Volumes {
		require.Equal(t, v.Number == 2 || v.Number == 3, v.State == VolumeRemoved)
	}
	h.shard(0)
	h.put(b, "new", 100)
	for n := range uint32(len(l.Shards)) {
		h.do(join(h.shard(n), []uint32{4, 5}, nil))
		h.do(flip(h.shard(n)))
		require.Equal(t, []uint32{1, 4, 5}, h.shard(n).Members)
	}
}
