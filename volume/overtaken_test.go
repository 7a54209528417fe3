package volume

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/vfs"
)

func TestBlobThatArrivesAfterItsDeletionIsRefused(t *testing.T) {
	s := open(t, vfs.NewMem())
	defer s.Close()
	must(t, s.Shards(4))
	late, other := run(1).Blob(0), run(2).Blob(0)
	must(t, s.DeleteForGood(ctx, late))

	_, err := s.Prepare(ctx, late, object.Epochs{}, [][]byte{[]byte("erased")})
	require.Equal(t, errs.Aborted, errs.KindOf(err))
	_, err = s.PrepareMany(ctx, []object.BlobID{other, late}, make([]object.Epochs, 2), [][]byte{{1}, {2}})
	require.Equal(t, errs.Aborted, errs.KindOf(err))
	require.Zero(t, state(t, s, late))
	prepare(t, s, other, 0)
}

func TestBlobThatIsDeletedWhileItIsStoredIsDropped(t *testing.T) {
	s := open(t, vfs.NewMem())
	defer s.Close()
	must(t, s.Shards(4))
	id := run(1).Blob(0)
	_, err := s.unlessOvertaken(ctx, []object.BlobID{id}, func() (bool, error) {
		must(t, s.DeleteForGood(ctx, id))
		return s.Store.Prepare(ctx, id, object.Epochs{}, [][]byte{[]byte("erased")})
	})
	require.Equal(t, errs.Aborted, errs.KindOf(err))
	require.Zero(t, state(t, s, id))
}

func TestBlobThatWasRepairedAndErasedBeforeItArrivesIsRefused(t *testing.T) {
	s := open(t, vfs.NewMem())
	defer s.Close()
	must(t, s.Shards(4))
	id := run(1).Blob(0)
	prepare(t, s, id, 0)
	must(t, s.DeleteForGood(ctx, id))
	require.True(t, s.overtaken.has(id), "an erasure removes the store's own tombstone")
}
