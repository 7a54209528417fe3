package origin

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestReplacementsAtTheOriginAreDetected(t *testing.T) {
	copied := time.Unix(1_800_000_000, 0)
	later := copied.Add(time.Minute)
	for name, c := range map[string]struct {
		here, there time.Time
		content     string // content at the origin; the local copy contains "old"
		replaced    bool
	}{
		"unchanged":                     {copied, copied, "old", false},
		"the same bytes, written again": {copied, later, "old", false},
		"other bytes, written later":    {copied, later, "new", true},
		"another size in that second":   {copied, copied, "longer", true},
		"only another ETag":             {copied, copied, "new", false},
		"older than the copy":           {later, copied, "longer", false},
		"written here by a client":      {copied.Add(time.Millisecond), later, "longer", false},
	} {
		there := listEntry{ETag: etagOf(c.content), Size: uint64(len(c.content)), LastModified: c.there}
		require.Equal(t, c.replaced, there.replaces(newRow(etagOf("old"), 3, c.here)), name)
	}
}
