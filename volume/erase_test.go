package volume

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/object"
	"minikv/internal/vfs"
)

// TestDropForgotten checks that DropForgotten deletes committed and old blobs without a run, but
// keeps a blob whose write may still be published (I7).
func TestDropForgotten(t *testing.T) {
	one := []object.CounterRange{{First: 0, Count: 1}}
	l := &fakeLeader{horizon: 50, runs: map[object.RunBase]object.RunState{
		run(1): {Life: object.RunAlive, Ranges: one}, run(2): {Life: object.RunDying, Ranges: one},
	}}
	s := open(t, vfs.NewMem())
	defer s.Close()
	alive, dying, forgotten, running, orphan := run(1).Blob(0), run(2).Blob(0), run(3).Blob(0), run(4).Blob(0), run(5).Blob(0)
	prepare(t, s, orphan, 49)
	for _, id := range []object.BlobID{alive, dying, forgotten, running} {
		prepare(t, s, id, 60)
	}
	must(t, s.Commit(ctx, alive, dying, forgotten))
	prepare(t, s, run(1).Blob(1), 60) // this write also flushes the lazy commit record
	var undecided []object.BlobID
	must(t, s.DropForgotten(ctx, l, func(id object.BlobID) { undecided = append(undecided, id) }))
	require.ElementsMatch(t, []object.BlobID{running, run(1).Blob(1)}, undecided)
	for id, stays := range map[object.BlobID]bool{alive: true, dying: true, running: true, forgotten: false, orphan: false} {
		require.Equal(t, stays, state(t, s, id) != 0, id)
	}
}

// TestEraseRewritesOnlySegmentsWithDeadBlobs checks that Erase rewrites the active segment that
// holds a deleted blob, and leaves the other segments alone.
func TestEraseRewritesOnlySegmentsWithDeadBlobs(t *testing.T) {
	mem := vfs.NewMem()
	s := open(t, mem)
	defer s.Close()
	secret, small, large := []byte("a secret that was deleted"), []byte("a neighbor"), bytes.Repeat([]byte("large"), 100_000)
	for i, data := range [][]byte{secret, small, large} {
		_, err := s.Prepare(ctx, run(1).Blob(uint32(i)), object.Epochs{Cluster: 1}, [][]byte{data})
		must(t, err)
	}
	holding := func(data []byte) (files []string) {
		names, err := mem.List("/v")
		must(t, err)
		return slices.DeleteFunc(names, func(name string) bool {
			if !strings.HasSuffix(name, ".seg") {
				return true
			}
			b, err := vfs.ReadFile(mem, "/v/"+name, 1<<30)
			must(t, err)
			return !bytes.Contains(b, data)
		})
	}
	erase := func() {
		left, err := s.Erase(ctx)
		must(t, err)
		require.Empty(t, left)
	}
	must(t, s.Delete(ctx, run(1).Blob(0)))
	untouched := holding(large)
	require.Len(t, holding(secret), 1)
	erase()
	require.Empty(t, holding(secret))
	require.Equal(t, untouched, holding(large))
	moved := holding(small)
	require.Len(t, moved, 1)
	erase()
	require.Equal(t, moved, holding(small))
}
