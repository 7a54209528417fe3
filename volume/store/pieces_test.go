package store

import (
	"encoding/binary"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"minikv/internal/object"
	"minikv/internal/storage/stripe"
	"minikv/internal/vfs"
	"minikv/volume/record"
	"minikv/volume/segment"
)

// TestAnIndexOfVersion1WithArbitraryIDsIsRebuilt covers programs that use the store as a library,
// with IDs of arbitrary bytes. An index of version 1 sorts such IDs by another hash, so Open must
// rebuild it once.
func TestAnIndexOfVersion1WithArbitraryIDsIsRebuilt(t *testing.T) {
	mem, rebuilt := vfs.NewMem(), 0
	o := tinyOptions(mem)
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
	c, err := decodeCheckpointHeader(head, st.id.Incarnation)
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

func TestAPieceIsStoredWithTheChecksumsOfItsWriter(t *testing.T) {
	st, err := Open("/v", Options{FS: vfs.NewMem(), Reserve: -1, Ballast: -1, FirstSegment: 4 << 20, SmallSegment: 4 << 20, GroupBytes: 1 << 20, BlobMax: 1 << 20})
	must(t, err)
	defer st.Close()
	for i, length := range []int{2 * stripe.BlockBytes, 3*stripe.BlockBytes + 1, 4*stripe.BlockBytes - 2} {
		shape := stripe.Of(0x21, length)
		pieces := shape.Encode([][]byte{testData(i, length)}, [][]byte{make([]byte, shape.ParityLen())})
		ctx := shape.WithSums(t.Context(), 2, pieces[2])
		if n := len(stripe.AppendKnownSums(ctx, nil, pieces[2])); n != 1 {
			t.Fatalf("%d known checksums", n)
		}
		for slot, piece := range pieces { // the other pieces must not use the checksums offered for piece 2
			id, got := testID(i).Run().Piece(0x21, 0, slot), make([]byte, shape.PieceLen())
			_, err := st.Prepare(ctx, id, object.Epochs{}, piece)
			must(t, err)
			_, err = st.ReadAt(ctx, id, got, 0)
			must(t, err)
			must(t, shape.Check(slot, got))
		}
	}
}
