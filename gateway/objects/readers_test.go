package objects

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/gateway/auth/iam"
	"minikv/internal/digest"
	"minikv/internal/object"
)

// An open read holds back the removal of data that was deleted after it began, but only until it
// ends.
func TestOpenReadersDelayDeletion(t *testing.T) {
	var r readers
	first := r.enter().leave // begins before any committed index is known
	require.Zero(t, r.safeIndex(10))
	second := r.enter().leave
	require.Zero(t, r.safeIndex(20))
	first()
	first()
	require.Equal(t, uint64(10), r.safeIndex(20))
	third := r.enter().leave
	require.Equal(t, uint64(10), r.safeIndex(15), "an older answer changes nothing")
	second()
	require.Equal(t, uint64(20), r.safeIndex(30))
	third()
	require.Equal(t, uint64(30), r.safeIndex(30))
	require.Len(t, r.groups, 1)
}

// Copy and CopyPart keep their source's data from being removed while they compute its digests.
func TestCopiesRegisterAsReadersOfSource(t *testing.T) {
	w := newFixture(t, 1000, Options{})
	w.mustPut(t, "k", pattern(3000, 1))
	up, src := w.upload(2, 0, 0), CopySource{Permit: ownerPermit(iam.GetObject, "k")}
	var heard uint64
	w.vol.onRead = func(object.BlobID) error {
		began := heard
		heard += 10
		require.LessOrEqual(t, w.Unread(heard), began)
		return nil
	}
	for _, read := range []func() error{
		func() error {
			_, err := w.Copy(t.Context(), CopyRequest{Permit: ownerPermit(iam.PutObject, "new"), Source: src, Checksum: digest.SHA1})
			return err
		},
		func() error {
			_, err := w.CopyPart(t.Context(), CopyPartRequest{UploadTarget: up, Number: 1, Source: src, Range: &[2]uint64{1, 100}})
			return err
		},
	} {
		heard += 10
		require.Equal(t, heard, w.Unread(heard), "nobody reads")
		require.NoError(t, read())
	}
}

// enter takes no lock, so safeIndex may replace a group while a read joins it.
func TestSafeIndexNeverPassesAnOpenRead(t *testing.T) {
	var r readers
	var decided, safe atomic.Uint64
	var reads sync.WaitGroup
	for range 3 {
		reads.Go(func() {
			for decided.Load() < 200_000 {
				leave := r.enter().leave
				seen := decided.Load() // the oldest metadata that this read can see
				runtime.Gosched()
				if now := safe.Load(); now > seen {
					t.Errorf("data that was deleted at %d is released during a read at %d", now, seen)
				}
				leave()
			}
		})
	}
	for decided.Load() < 200_000 {
		safe.Store(r.safeIndex(decided.Add(1)))
	}
	reads.Wait()
	require.EqualValues(t, 200_000, r.safeIndex(200_000))
}
