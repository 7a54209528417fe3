package consensus

import (
	"crypto/rand"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/vfs"
)

func TestSnapshotOfDeletedRowsIsOversizedUntilItIsReplaced(t *testing.T) {
	n := behindNode(t, vfs.NewMem())
	setRow := func(value []byte) {
		b := n.state.db.NewBatch()
		must(t, b.SetLocal("filler", value))
		must(t, b.Commit())
		must(t, b.Close())
		must(t, n.state.compact(t.Context()))
	}
	oversized := func() int64 {
		bytes, err := n.OversizedSnapshotBytes()
		must(t, err)
		return bytes
	}
	filler := make([]byte, 2*shrinkBytesMin)
	_, err := rand.Read(filler)
	must(t, err)

	setRow(filler)
	createBucket(t, n, "second")
	must(t, n.Snapshot(t.Context()))
	require.Zero(t, oversized())

	setRow(nil)
	require.Greater(t, oversized(), int64(len(filler)))

	must(t, n.ShrinkSnapshots(t.Context()))
	require.Zero(t, oversized())
}
