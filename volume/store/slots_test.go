package store

import (
	"encoding/binary"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"minikv/internal/object"
	"minikv/internal/vfs"
	"minikv/volume/record"
	"minikv/volume/segment"
)

// Programs that use the store as a library have ids of any bytes. An index of version 1 has those in
// the order of another hash, so it is not used.
func TestAnIndexOfVersion1WithArbitraryIDsIsRebuilt(t *testing.T) {
	mem, rebuilt := vfs.NewMem(), 0
	o := tiny(mem)
	o.Logf = func(format string, _ ...any) { rebuilt += strings.Count(format, "the index is unusable") }
	ids, random := make([]object.BlobID, 20), rand.NewChaCha8([32]byte{})
	st, err := Open("/v", o)
	must(t, err)
	for i := range ids {
		random.Read(ids[i][:])
		_, err := st.Prepare(t.Context(), ids[i], object.Epochs{}, [][]byte{ids[i][:]})
		must(t, err)
	}
	must(t, st.Close())

	f, err := vfs.OpenFile(mem, "/v/"+indexName, os.O_RDWR, 0o600)
	must(t, err)
	head := make([]byte, 4096)
	_, err = f.ReadAt(head, 0)
	must(t, err)
	c, err := decodeCut(head, st.id.Incarnation)
	must(t, err)
	if !c.slotted {
		t.Fatal("older programs would use the index")
	}
	segment.PutPreamble(head, segment.MagicIndex)
	n := indexHeadLen + indexSegmentLen*len(c.segments)
	binary.LittleEndian.PutUint32(head[n:], record.CRC(head[:n]))
	_, err = f.WriteAt(head, 0)
	must(t, err)
	must(t, f.Close())

	for range 2 {
		st, err = Open("/v", o)
		must(t, err)
		for _, id := range ids {
			_, err := st.Stat(id)
			must(t, err)
		}
		must(t, st.Close())
		if rebuilt != 1 {
			t.Fatalf("the index was rebuilt %d times, not once", rebuilt)
		}
	}
}
