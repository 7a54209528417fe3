package meta

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/object"
)

func TestTransplantReportsOnlyLostBlobsThatCanBeRead(t *testing.T) {
	for name, c := range map[string]struct {
		deleted []string
		lost    bool
	}{
		"an object uses the blob":       {nil, true},
		"a copy still uses the blob":    {[]string{"k"}, true},
		"only deleted parts use a blob": {[]string{"k", "copy"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHarness(t, 1)
			b := h.bucket("b")
			h.putInParts(b, "k", 1)
			h.copyInParts(b, "k", b, "copy")
			for _, key := range c.deleted {
				h.remove(b, key)
			}
			runs, _, err := LiveRuns(h.db, nil)
			require.NoError(t, err)
			require.Len(t, runs, 1)
			blob := object.RunBase(runs[0].Base).Blob(0)

			require.NoError(t, Transplant(t.Context(), h.db, Destination{Layout: h.layout(), Lost: []object.BlobID{blob}}))
			h.reopen()
			require.Equal(t, c.lost, len(h.missing()) > 0)
			runs, _, err = LiveRuns(h.db, nil)
			require.NoError(t, err)
			require.Equal(t, c.lost, len(runs[0].Ranges) > 0, "a search for the run's blobs finds them missing")
			if !c.lost {
				h.drain()
				require.Zero(t, h.countRows(tableRuns))
			}
		})
	}
}
