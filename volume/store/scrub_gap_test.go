package store

import (
	"testing"

	"minikv/internal/vfs"
)

// TestScrubListsBlobsWithDamagedHeaders checks that the scrub lists a live blob with a damaged
// record header for repair, even in the active segment. It must do the same for a second such blob
// in that segment.
func TestScrubListsBlobsWithDamagedHeaders(t *testing.T) {
	mem := vfs.NewMem()
	st, err := Open("/v", tinyOptions(mem))
	must(t, err)
	for n := range 10 {
		put(t, st, n, 3000)
	}
	for i, n := range []int{3, 7} {
		e, _, err := st.index.Get(testID(n))
		must(t, err)
		overwrite(t, mem, st.small.active.Path(), e.Off(), make([]byte, 64))
		for range 2 {
			_, err = st.ScrubNow(ctx, nil)
			must(t, err)
			if d, bad := st.Damage(), st.Repairs(); len(d) != i+1 || d[i].From != e.Off() || len(bad) != i+1 {
				t.Fatalf("blob %d: damage %+v, for repair %+v", n, d, bad)
			}
		}
	}
	put(t, st, 3, 3000)
	put(t, st, 7, 3000)
	for n := range 10 {
		check(t, st, n, 3000)
	}
	must(t, st.Close())
}

// TestScrubListsDamagedBlobsAgainAfterRestart checks that the background scrub lists a damaged blob
// again after a restart, because the repair list is kept only in memory.
func TestScrubListsDamagedBlobsAgainAfterRestart(t *testing.T) {
	mem := vfs.NewMem()
	st, err := Open("/v", tinyOptions(mem))
	must(t, err)
	for n := range 10 {
		put(t, st, n, 3000)
	}
	e, _, err := st.index.Get(testID(3))
	must(t, err)
	overwrite(t, mem, st.small.active.Path(), e.Off(), make([]byte, 64))
	for range 2 {
		must(t, st.scrubSegment(ctx, e.Segment, func() int64 { return -1 }, &st.scrub, nil))
		if bad := st.Repairs(); len(bad) != 1 {
			t.Fatalf("for repair %+v", bad)
		}
		st = reopen(t, st)
	}
	must(t, st.Close())
}
