package store

import (
	"testing"

	"minikv/internal/vfs"
	"minikv/volume/index"
)

// TestIndexWithInvalidHeaderValuesIsIgnored checks that Open reads the segments if the index header
// has a valid checksum but impossible values.
func TestIndexWithInvalidHeaderValuesIsIgnored(t *testing.T) {
	for name, alter := range map[string]func(c *checkpointHeader){
		"a segment ends below zero": func(c *checkpointHeader) {
			for _, s := range c.segments {
				s.end = 1 << 63
			}
		},
		"less than no entries":  func(c *checkpointHeader) { c.entries = -5 },
		"more homes than slots": func(c *checkpointHeader) { c.homes = 1 << 63 },
		"slots below zero":      func(c *checkpointHeader) { c.slots = -int64(index.PageLen) },
		"slots without an end":  func(c *checkpointHeader) { c.slots = 1 << 62 },
	} {
		t.Run(name, func(t *testing.T) {
			mem := vfs.NewMem()
			st, err := Open("/v", tinyOptions(mem))
			must(t, err)
			for n := range 10 {
				put(t, st, n, 3000)
			}
			must(t, st.Close())
			alter(st.lastCheckpoint)
			overwrite(t, mem, "/v/"+indexName, 0, st.lastCheckpoint.encode(st.id.Incarnation))
			st, err = Open("/v", st.o)
			must(t, err)
			for n := range 10 {
				check(t, st, n, 3000)
			}
			if st.lastCheckpoint != nil {
				t.Fatal("the index was taken for good")
			}
			must(t, st.Close())
		})
	}
}
