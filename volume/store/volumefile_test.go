package store

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/internal/vfs"
)

// TestDamagedVolumeFileIsRebuilt checks that a damaged or missing file VOLUME is rebuilt from the
// segment headers. Open must fail if the segments disagree or there are none.
func TestDamagedVolumeFileIsRebuilt(t *testing.T) {
	mem := vfs.NewMem()
	st, err := Open("/v", tinyOptions(mem))
	must(t, err)
	id := st.id
	put(t, st, 1, 3000)
	must(t, st.Close())
	const deleted = -1
	for _, off := range []int64{3, 20, 40, 50, deleted} {
		if off == deleted {
			must(t, mem.Remove("/v/"+volumeName))
		} else {
			flipAt(t, mem, "/v/"+volumeName, off)
		}
		st, err = Open("/v", tinyOptions(mem))
		must(t, err)
		if st.id != id || len(st.Damage()) != 0 {
			t.Fatalf("byte %d: %x, not %x; %+v", off, st.id, id, st.Damage())
		}
		check(t, st, 1, 3000)
		must(t, st.Close())
	}

	other, err := Open("/other", tinyOptions(mem))
	must(t, err)
	for n := range 100 { // give the other volume a segment number that /v does not use
		put(t, other, n, 5000)
	}
	last := other.small.active.Path()
	must(t, other.Close())
	must(t, mem.Rename(last, mem.PathJoin("/v", mem.PathBase(last))))
	flipAt(t, mem, "/v/"+volumeName, 20)
	_, err = Open("/v", tinyOptions(mem))
	wantKind(t, err, errs.Corrupt)

	must(t, mem.MkdirAll("/empty", 0o755))
	must(t, vfs.AtomicWriteFile(mem, "/empty/"+volumeName, make([]byte, volumeLen), 0o644))
	_, err = Open("/empty", tinyOptions(mem))
	wantKind(t, err, errs.Corrupt)
	require.ErrorContains(t, err, "move /empty aside")
}
