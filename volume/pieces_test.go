package volume

import (
	"bytes"
	"context"
	"encoding/binary"
	"math/bits"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/digest/crc32c"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/storage/stripe"
	"minikv/internal/vfs"
)

const testCode = object.Code(3<<4 | 2)

func testPieces() [][]byte {
	blob := make([]byte, 3000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(blob)
	return stripe.Of(testCode, len(blob)).Pieces(blob)
}

func wantPiece(id object.BlobID, pieces [][]byte) []object.Want {
	return []object.Want{{ID: id, Length: int64(len(pieces[0])), Epochs: object.Epochs{Cluster: 1}, Siblings: []uint32{1, 2, 3, 4, 5}}}
}

// TestRebuild tries every set of missing, wrong or unreachable pieces of a stripe. A piece must be
// reconstructed if and only if k good pieces remain, and wrong data must never be stored (I24).
func TestRebuild(t *testing.T) {
	s, pieces, counter := open(t, vfs.NewMem()), testPieces(), uint32(0)
	for slot := range pieces {
		for bad := range uint(1 << len(pieces)) {
			if bad>>slot&1 != 0 {
				continue
			}
			all := map[uint32]fakeSource{}
			for i, p := range pieces {
				switch kind := (counter + uint32(i)) % 3; {
				case bad>>i&1 == 0:
					all[uint32(i+1)] = fakeSource{data: p}
				case kind == 0:
					all[uint32(i+1)] = fakeSource{err: errs.E("test", errs.BlobMissing, "gone")}
				case kind == 1:
					all[uint32(i+1)] = fakeSource{data: append([]byte{^p[0]}, p[1:]...)}
				}
			}
			counter++
			id := run(1).Piece(testCode, counter, slot)
			f := s.Fetch(ctx, wantPiece(id, pieces), sources(all))[0]
			got := make([]byte, len(pieces[slot]))
			_, err := s.ReadAt(ctx, id, got, 0)
			if bits.OnesCount(bad) < testCode.Parity() {
				require.Equal(t, object.FetchCopied, f.Outcome, f.Err)
				require.Equal(t, pieces[slot], got)
				continue
			}
			require.Equal(t, object.FetchFailed, f.Outcome)
			require.Equal(t, bits.OnesCount(bad), len(f.Away)+len(f.LackingSlots))
			require.True(t, errs.Is(err, errs.BlobMissing), err)
		}
	}
}

// TestWrongParityUnderGoodChecksums covers a parity piece that is wrong but matches its embedded
// checksum. A dry run must detect it, and no piece may be reconstructed from it (I24).
func TestWrongParityUnderGoodChecksums(t *testing.T) {
	s, pieces := open(t, vfs.NewMem()), testPieces()
	const part = 1000
	pieces[3][0] ^= 1
	all := map[uint32]fakeSource{}
	for i, p := range pieces {
		binary.LittleEndian.PutUint32(p[part+4*3:], crc32c.Checksum(pieces[3][:part]))
		all[uint32(i+1)] = fakeSource{data: p}
	}
	for slot, want := range map[int]object.FetchOutcome{3: object.FetchFailed, 4: object.FetchHad} {
		w := wantPiece(run(1).Piece(testCode, 0, slot), pieces)
		w[0].DryRun, w[0].Siblings = true, []uint32{1, 2, 3, 0, 0}
		require.Equal(t, want, s.Fetch(ctx, w, sources(all))[0].Outcome)
	}
	delete(all, 5)
	f := s.Fetch(ctx, wantPiece(run(1).Piece(testCode, 0, 0), pieces), sources(all))[0]
	require.True(t, errs.Is(f.Err, errs.Corrupt), f.Err)
	require.Zero(t, s.Stats().Blobs)
}

// TestPieceThatContradictsItsChecksums checks that a deep check reports a piece as damaged if it
// does not match its embedded checksums, and that Fetch replaces it.
func TestPieceThatContradictsItsChecksums(t *testing.T) {
	s, pieces := open(t, vfs.NewMem()), testPieces()
	id := run(1).Piece(testCode, 0, 1)
	_, err := s.Prepare(ctx, id, object.Epochs{Cluster: 1}, [][]byte{pieces[2]})
	must(t, err)
	check := func() object.Verdict {
		got, err := s.Check(ctx, object.Check{IDs: []object.BlobID{id}, Lengths: []uint32{uint32(len(pieces[1]))}, Deep: true})
		must(t, err)
		return got.Verdicts[0]
	}
	require.Equal(t, object.Damaged, check())
	w := wantPiece(id, pieces)
	w[0].From = []uint32{2}
	require.Equal(t, object.FetchCopied, s.Fetch(ctx, w, sources(map[uint32]fakeSource{2: {data: pieces[1]}}))[0].Outcome)
	require.Equal(t, object.Good, check())
}

// TestPiecesAreForgottenOnlyIfTheMemberHasThem checks that Evict forgets a piece only if the volume
// of its slot confirms a copy. It also checks that storing a piece permanently raises the volume's
// format.
func TestPiecesAreForgottenOnlyIfTheMemberHasThem(t *testing.T) {
	mem := vfs.NewMem()
	s := open(t, mem)
	must(t, s.Shards(1))
	// ids holds five pieces. In order: the slot's member has the piece, lacks it, or is down; the slot
	// belongs to this volume; the slot is fenced at a later epoch.
	var ids []object.BlobID
	p := Placement{Epochs: []uint64{1}, Mine: []bool{false}, Horizon: 2, Slots: map[uint32]object.SlotPlace{}}
	for slot, member := range []uint32{7, 7, 8, 0, 7} {
		id := run(1).Piece(testCode, 0, slot)
		_, err := s.Prepare(ctx, id, object.Epochs{Cluster: 1, Shard: 1}, [][]byte{[]byte("piece")})
		must(t, err)
		ids = append(ids, id)
		if member != 0 {
			p.Slots[id.Shard(1)] = object.SlotPlace{Epoch: 1, Member: member}
		}
	}
	digests, err := s.ShardDigests(1)
	must(t, err)
	require.Len(t, digests, 6)
	require.Equal(t, digests[1].Sum, digests[5].Sum, "the slots of a group compare equal")
	must(t, s.Fence(ctx, ids[4].Shard(1), 1, 2))
	_, err = s.Prepare(ctx, ids[4], object.Epochs{Cluster: 1, Shard: 1}, [][]byte{[]byte("piece")})
	require.True(t, errs.Is(err, errs.StaleShardEpoch), err)

	p.Check = func(_ context.Context, volume uint32, c object.Check) (object.Checked, error) {
		if volume == 8 {
			return object.Checked{}, errs.E("test", errs.Unavailable, "down")
		}
		verdicts := slices.Repeat([]object.Verdict{object.Good}, len(c.IDs))
		verdicts[slices.Index(c.IDs, ids[1])] = object.Missing
		return object.Checked{Verdicts: verdicts}, nil
	}
	n, err := s.Evict(ctx, p)
	must(t, err)
	require.Equal(t, 1, n)
	_, err = s.Stat(ids[0])
	require.True(t, errs.Is(err, errs.BlobMissing), err)

	must(t, s.Close())
	file, err := vfs.ReadFile(mem, "/v/VOLUME", 100)
	must(t, err)
	require.True(t, bytes.HasPrefix(file[8:], []byte{2, 0}))
	require.EqualValues(t, object.VolumeFormatPieces, open(t, mem).Format())
}
