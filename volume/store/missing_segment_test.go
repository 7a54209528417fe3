package store

import (
	"strings"
	"testing"

	"minikv/internal/vfs"
	"minikv/volume/segment"
)

// TestSegmentMissingAfterCleanCloseIsReported checks that a segment with live blobs that disappears
// after a clean shutdown is reported as damage. After a crash it is not reported, because the store
// may have removed it after the checkpoint.
func TestSegmentMissingAfterCleanCloseIsReported(t *testing.T) {
	for _, clean := range []bool{true, false} {
		mem := vfs.NewMem()
		st, err := Open("/v", tinyOptions(mem))
		must(t, err)
		put(t, st, 1, 3000)
		put(t, st, 2, 20000)
		e, _, err := st.index.Get(testID(2))
		must(t, err)
		must(t, st.Close())
		must(t, mem.Remove("/v/"+segment.Name(uint64(e.Segment), segment.Large)))
		if !clean {
			must(t, mem.Remove("/v/"+cleanName))
		}
		st, err = Open("/v", tinyOptions(mem))
		must(t, err)
		switch d := st.Damage(); {
		case clean && (len(d) != 1 || !strings.HasPrefix(d[0].Segment, segmentNumber(uint64(e.Segment))) || !strings.Contains(d[0].Cause, "1 live blobs")):
			t.Errorf("%+v", d)
		case !clean && len(d) != 0:
			t.Errorf("after a crash: %+v", d)
		}
		check(t, st, 1, 3000)
		must(t, st.Close())
		st, err = Open("/v", tinyOptions(mem))
		must(t, err)
		if d := st.Damage(); len(d) != 0 {
			t.Errorf("told again, of an index that does not name it: %+v", d)
		}
		must(t, st.Close())
	}
}
