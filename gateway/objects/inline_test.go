package objects

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"minikv/gateway/auth/iam"
	"minikv/internal/digest"
	"minikv/internal/errs"
	"minikv/internal/object"
)

// newInlineFixture returns a fixture that stores up to max bytes inline.
func newInlineFixture(t *testing.T, max uint32) *fixture {
	return newFixture(t, max*10, Options{InlineMax: int(max)})
}

// Bodies up to InlineMax are stored inline and larger ones on volumes, and both kinds read back
// correctly.
func TestInlinePutAndGet(t *testing.T) {
	w := newInlineFixture(t, 100)
	for _, n := range []int{0, 1, 99, 100, 101, 1000, 5000} {
		b := pattern(n, n)
		res := w.mustPut(t, "k", b)
		require.Equal(t, digest.Of(digest.CRC64NVME, b), DigestChecksum(res.Checksum))
		require.Equal(t, n > 0 && n <= 100, w.meta.rows["k"].Inline, "%d bytes", n)
		for _, r := range [][2]int{{0, n}, {n / 2, n - n/2}, {n, 0}, {n / 3, n / 3}} {
			got, err := w.read("k", uint64(r[0]), uint64(r[1]))
			require.NoError(t, err)
			require.True(t, bytes.Equal(b[r[0]:r[0]+r[1]], got))
		}
		body := bodyOf(b)
		body.Size = -1
		_, err := w.Put(t.Context(), PutRequest{Permit: ownerPermit(iam.PutObject, "unknown size"), Body: body})
		require.NoError(t, err)
		require.Equal(t, n > 0 && n <= 100, w.meta.rows["unknown size"].Inline, "%d bytes", n)
	}
	w.finish()
	require.Empty(t, w.vol.aborted)
	require.Len(t, w.vol.committed, len(w.vol.blobs))
	require.Len(t, w.vol.blobs, 2*(1+1+5))
	require.Zero(t, w.Memory().Writes+w.Memory().Reads)
}

// An inline body whose Check fails is not proposed, and its memory is released.
func TestInlineBodyIsChecked(t *testing.T) {
	w := newInlineFixture(t, 100)
	bad := errors.New("the trailer says otherwise")
	body := bodyOf(pattern(10, 1))
	body.Check = func(Digests) error { return bad }
	_, err := w.Put(t.Context(), PutRequest{Permit: ownerPermit(iam.PutObject, "k"), Body: body})
	require.ErrorIs(t, err, bad)
	require.Empty(t, w.meta.commands)
	require.Zero(t, w.Memory().Writes)
}

// Corrupt inline data is never served (I10).
func TestCorruptInlineDataIsDetected(t *testing.T) {
	w := newInlineFixture(t, 100)
	w.mustPut(t, "k", pattern(10, 1))
	for _, row := range w.meta.inline {
		row.Data = bytes.Clone(row.Data)
		row.Data[3] ^= 1
	}
	_, err := w.read("k", 0, 10)
	require.Equal(t, errs.Corrupt, errs.KindOf(err))
	for _, row := range w.meta.inline {
		row.Data = row.Data[:5]
	}
	_, err = w.read("k", 0, 10)
	require.Equal(t, errs.Corrupt, errs.KindOf(err))
}

// A row from a listing or a batch may lack its inline data, which is then queried by version ID.
func TestInlineDataIsFetchedByVersion(t *testing.T) {
	w := newInlineFixture(t, 100)
	b := pattern(10, 1)
	w.mustPut(t, "k", b)
	row := w.meta.rows["k"]
	read := func() ([]byte, error) {
		r, err := w.objectFromEntry(theBucket, ListEntry{Row: row}).openRange(t.Context(), 2, 5)
		if err != nil {
			return nil, err
		}
		defer r.Close()
		var got bytes.Buffer
		_, err = r.WriteTo(&got)
		return got.Bytes(), err
	}
	got, err := read()
	require.NoError(t, err)
	require.Equal(t, b[2:7], got)
	clear(w.meta.inline)
	_, err = read()
	require.Equal(t, errs.SourceChanged, errs.KindOf(err))
	_, err = w.read("k", 0, 10)
	require.Error(t, err)
}

func TestInlineBatchIsBounded(t *testing.T) {
	w := newInlineFixture(t, 4<<10)
	put := func(n, size int) {
		ops := make([]BatchOp, n)
		for i := range ops {
			ops[i] = BatchOp{Key: object.Key(string(rune('a' + i%26))), Put: &BatchPut{Value: pattern(size, i)}}
		}
		_, err := w.Batch(t.Context(), ownerAsk("", ""), ops)
		require.NoError(t, err)
	}
	put(10, 4<<10)
	require.Zero(t, len(w.vol.blobs))
	put(1000, 4<<10)
	require.NotZero(t, len(w.vol.blobs))
	for _, c := range w.meta.commands {
		total := len(c.GetPackedBatch().GetData())
		for _, op := range c.GetBatch().GetOps() {
			total += len(op.GetPut().GetWritten().GetInline().GetData())
		}
		require.LessOrEqual(t, total, inlineBatchMax)
	}
}

// If a batch's keys take up the space in its command, its values are written to volumes instead of
// inline, so that the command stays within the size limit.
func TestBatchWithLongKeysWritesValuesToVolumes(t *testing.T) {
	w := newInlineFixture(t, 4<<10)
	var ops []BatchOp
	for i := range 120 {
		ops = append(ops, BatchOp{Key: object.Key(fmt.Sprintf("k%d", i)), Put: &BatchPut{Value: pattern(4<<10, i)}})
	}
	_, err := w.Batch(t.Context(), ownerAsk("", ""), ops)
	require.NoError(t, err)
	require.Zero(t, len(w.vol.blobs))
	long := strings.Repeat("x", object.KeyBytesMax-4)
	for i := range 1700 {
		ops = append(ops, BatchOp{Key: object.Key(fmt.Sprintf("%s%d", long, i)), Delete: true})
	}
	_, err = w.Batch(t.Context(), ownerAsk("", ""), ops)
	require.NoError(t, err)
	require.Less(t, proto.Size(w.meta.commands[len(w.meta.commands)-1]), 2<<20, "the most that coordinators take")
	require.Len(t, w.vol.blobs, 120)
}

// A part that is copied from an inline object gets its own run on the volumes.
func TestCopyPartOfInlineSourceWritesRun(t *testing.T) {
	w := newInlineFixture(t, 100)
	b := pattern(50, 1)
	w.mustPut(t, "src", b)
	up := w.upload(1, uint32(digest.CRC32C), uint32(digest.FullObject))
	made, err := w.CopyPart(t.Context(), CopyPartRequest{UploadTarget: up, Number: 1, Source: CopySource{Permit: ownerPermit(iam.GetObject, "src")}, Range: &[2]uint64{10, 20}})
	require.NoError(t, err)
	require.EqualValues(t, 20, made.Size)
	require.Equal(t, digest.Of(digest.CRC32C, b[10:30]), DigestChecksum(made.Checksums[0]))
	cmd := w.meta.commands[len(w.meta.commands)-1].GetCopyPart()
	require.EqualValues(t, 20, cmd.GetWritten().GetRun().GetLength())
	require.Equal(t, w.meta.rows["src"].Version, cmd.Source.Expect)
	w.finish()
	require.Len(t, w.vol.committed, 1)
}
