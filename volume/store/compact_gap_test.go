package store

import (
	"testing"

	"minikv/internal/vfs"
)

// TestCompactionListsBlobsWithDamagedHeaders checks that compaction puts live blobs whose record
// headers were overwritten on the repair list, even if no scrub or read has found them.
func TestCompactionListsBlobsWithDamagedHeaders(t *testing.T) {
	st, name, gap, _ := damagedStore(t, vfs.NewMem(), true)
	for _, n := range []int{0, 1, 2, 5, 6, 7} {
		must(t, st.Delete(ctx, testID(n)))
	}
	compactNow(t, st, 0.1)
	if bad := st.Repairs(); len(bad) != 2 || bad[0].Segment != name {
		t.Fatalf("for repair: %+v", bad)
	}
	if d := st.Damage(); len(d) != 1 || d[0].From != gap.From || d[0].To != gap.To {
		t.Fatalf("%+v, want %+v", d, gap)
	}
	must(t, st.Close())
}
