package payload

import (
	"bytes"
	"context"
	"crypto/md5"
	"fmt"
	"io"
	"math/bits"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"minikv/gateway/payload/sse"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/internal/storage/stripe"
	"minikv/proto/metapb"
)

// codedCluster returns a cluster with three replicas in pool 0, and an erasure-coded pool with the
// given code.
func codedCluster(code object.Code, volumes int, blobSize uint32) *cluster {
	c := newCluster(volumes, 3, 16, blobSize)
	l := c.Layout()
	l.Pools = append(l.Pools, &metapb.PoolRow{Pool: uint32(code), Shards: object.Groups, Replication: 1, BlobSize: blobSize})
	for group := range object.Groups {
		for slot := range code.Pieces() {
			l.Slots = append(l.Slots, &metapb.ShardRow{Shard: code.Shard(uint32(group), slot), Epoch: 1, Members: []uint32{uint32((group+slot)%volumes + 1)}})
		}
	}
	for v := range volumes {
		l.Volumes = append(l.Volumes, &metapb.VolumeRow{Number: uint32(v + 1)})
	}
	return c
}

// codedStore returns a store with long timeouts, so that a pause of the test machine does not
// abandon a stripe or hedge a read.
func codedStore(t testing.TB, c *cluster, opt Options) *Store {
	s := newStore(t, c, opt)
	s.stripeWait, s.stripeHang, s.hedge = time.Minute, time.Minute, time.Minute
	return s
}

var storageKey = &sse.Key{Secret: make([]byte, sse.KeyLen)}

// text returns n bytes that compress to a little more than half their size.
func text(n int) []byte {
	b := randomBytes(n)
	for i := range b {
		b[i] = 'a' + b[i]&15
	}
	return b
}

func randomBytes(n int) []byte {
	b := make([]byte, n)
	rand.NewChaCha8([32]byte{byte(n)}).Read(b)
	return b
}

// put writes a body, and checks the result as the coordinator does (I7, I23).
func put(t testing.TB, s *Store, b []byte, opt WriteOptions) (*Write, *metapb.Run) {
	t.Helper()
	opt.Digests = md5Only
	if opt.Size == 0 {
		opt.Size = int64(len(b))
	}
	w, err := s.Write(context.Background(), &steppedReader{b, 100_000}, opt)
	require.NoError(t, err)
	require.Equal(t, md5.Sum(b), w.Sums.MD5)
	require.EqualValues(t, len(b), w.Size())
	return w, confirmedRun(t, s, w)
}

func confirmedRun(t testing.TB, s *Store, w *Write) *metapb.Run {
	t.Helper()
	written, err := w.Written(context.Background())
	require.NoError(t, err)
	l, run := s.placement.Layout(), written.Run
	by := map[[2]uint32][]uint32{}
	for _, sw := range written.Shards {
		require.Equal(t, layout.Shard(l, sw.Shard).Epoch, sw.Epoch)
		for _, c := range sw.Confirmations {
			for _, n := range c.Counters {
				by[[2]uint32{sw.Shard, n}] = c.Volumes
			}
		}
	}
	blob, left := object.StoredRun(run)
	next := uint32(0)
	for _, r := range run.Ranges {
		require.GreaterOrEqual(t, r.First, next)
		code := object.Code(r.Pool)
		for next = r.First; next < r.First+r.Count; next++ {
			size := min(left, uint64(blob))
			left -= size
			for slot := range max(1, code.Pieces()) {
				id := object.RunBase(run.Base).Piece(code, next, slot)
				row := layout.Of(l, id)
				volumes := by[[2]uint32{row.Shard, next}]
				delete(by, [2]uint32{row.Shard, next})
				require.Greater(t, len(volumes), len(row.Members)/2, "%v", id)
				v := s.placement.(*cluster).fakes[volumes[0]]
				v.mu.Lock()
				stored := len(v.blobs[id])
				v.mu.Unlock()
				require.Equal(t, stripe.StoredLen(code, int(size)), stored, "%v", id)
			}
		}
	}
	require.Zero(t, left)
	require.Empty(t, by)
	return run
}

func get(s *Store, run *metapb.Run, off, n int) ([]byte, error) {
	var opt ReadOptions
	if run.Cipher != nil {
		opt.Keys = func(_ context.Context, c *metapb.Cipher) (*sse.Cipher, error) { return storageKey.Open(c) }
	}
	r, err := s.NewReader(context.Background(), OneSlice(run, uint64(off), uint64(n)), uint64(n), opt)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	out := bytes.NewBuffer(make([]byte, 0, n))
	_, err = r.WriteTo(out)
	return out.Bytes(), err
}

func requireRange(t testing.TB, s *Store, run *metapb.Run, b []byte, off, n int) {
	t.Helper()
	got, err := get(s, run, off, n)
	if err != nil || !bytes.Equal(got, b[off:off+n]) {
		t.Fatalf("%d bytes from %d of %d: got %d, %v", n, off, len(b), len(got), err)
	}
}

func pools(run *metapb.Run) (all []object.Code) {
	for _, r := range run.Ranges {
		for range r.Count {
			all = append(all, object.Code(r.Pool))
		}
	}
	return all
}

// loss makes the reads of some slots fail. Its kind is "missing", "damaged" or "hung".
type loss struct {
	kind    string
	slots   int // bit mask of the affected slots
	release chan struct{}
}

func (l *loss) read(_ context.Context, id object.BlobID, dst []byte) (bool, int, error) {
	switch {
	case l.slots>>id.Slot()&1 == 0:
		return false, 0, nil
	case l.kind == "missing":
		return true, 0, errs.E("fake", errs.BlobMissing, "injected")
	case l.kind == "hung": // like a hung system call, this ignores the context
		<-l.release
	}
	for i := 0; i < len(dst); i += 512 {
		dst[i] = 0xff
	}
	return true, 0, errs.E("fake", errs.Corrupt, "injected")
}

// boundaries returns offsets in a body at which a block, a piece or a frame ends, and the offsets
// next to the body's ends.
func boundaries(run *metapb.Run, code object.Code) []int {
	_, stored := object.StoredRun(run)
	part := stripe.Of(code, int(stored)).Part
	all := []int{1, int(run.Length) - 1}
	for slot := range code.Data() {
		for _, at := range []int{slot * part, slot*part + stripe.BlockBytes} {
			if run.Cipher != nil {
				at -= at / blockBytes * object.SealTagBytes
			}
			if at > 0 && at < int(run.Length) && run.Frames == nil {
				all = append(all, at)
			}
		}
	}
	for at := object.FrameBytes; at < int(run.Length) && run.Frames != nil; at += object.FrameBytes {
		all = append(all, at)
	}
	return all
}

// A stripe is read correctly with up to m pieces lost. With more, the read fails and never returns
// wrong bytes (I10, I23, I24).
func TestEverySubsetOfLostPieces(t *testing.T) { testLostPieceSubsets(t, false) }

// testLostPieceSubsets reads a stripe with each subset of up to m+1 slots lost. If all is false, it
// saves time by testing each subset at only one boundary and, for the widest codes, with only one
// kind of loss.
func testLostPieceSubsets(t *testing.T, all bool) {
	forms := map[string]WriteOptions{"plain": {}, "encrypted": {Key: storageKey}, "compressed": {Compress: true}}
	if all {
		forms["compressed and encrypted"] = WriteOptions{Compress: true, Key: storageKey}
	}
	for _, code := range []object.Code{0x21, 0x22, 0x32, 0x42, 0x62, 0x54} {
		for name, opt := range forms {
			t.Run(fmt.Sprint(code, " ", name), func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) {
					c, b := codedCluster(code, code.Pieces(), 4<<20), text(stripe.BlobMin(code)+10_001)
					opt.Code = code
					if opt.Compress {
						b = text(2 * len(b))
					}
					_, run := put(t, codedStore(t, c, Options{}), b, opt)
					require.Equal(t, []object.Code{code}, pools(run))
					require.Equal(t, opt.Compress, run.Frames != nil)
					at, turn := boundaries(run, code), 0
					for slots := range 1 << code.Pieces() {
						if bits.OnesCount(uint(slots)) > code.Parity()+1 {
							continue
						}
						turn++
						for i, kind := range []string{"missing", "damaged", "hung"} {
							l := &loss{kind: kind, slots: slots, release: make(chan struct{})}
							if all {
								readWithLoss(t, c, run, b, l, at)
							} else if code.Pieces() < 8 || turn%3 == i {
								readWithLoss(t, c, run, b, l, at[(turn+i)%len(at):][:1])
							}
						}
					}
				})
			})
		}
	}
}

func readWithLoss(t *testing.T, c *cluster, run *metapb.Run, b []byte, l *loss, borders []int) {
	defer close(l.release)
	c.forEachVolume(func(_ uint32, v *fakeVolume) { v.read = l.read })
	var opt Options
	tooMany := bits.OnesCount(uint(l.slots)) > object.Code(run.Ranges[0].Pool).Parity()
	if tooMany {
		opt.VolumeTimeout = time.Millisecond
	}
	s := NewStore(c, opt)
	if l.kind == "hung" {
		s.hedge = time.Millisecond
	}
	if tooMany { // with more than m slots lost, at least one is a data piece
		got, err := get(s, run, 0, len(b))
		require.Error(t, err, "%s slots %b", l.kind, l.slots)
		require.True(t, bytes.HasPrefix(b, got))
	} else {
		requireRange(t, s, run, b, 0, len(b))
		for _, at := range borders {
			requireRange(t, s, run, b, at-1, 2)
			requireRange(t, s, run, b, at, min(len(b)-at, 300))
		}
	}
	s.Close()
	require.Zero(t, s.Memory().Reads, "the budget gets back what hung reads keep")
}

// pieceOf returns the volume and id of one piece of a run's first stripe.
func pieceOf(c *cluster, run *metapb.Run, slot int) (*fakeVolume, object.BlobID) {
	id := object.RunBase(run.Base).Piece(object.Code(run.Ranges[0].Pool), run.Ranges[0].First, slot)
	return c.fakes[layout.Of(c.Layout(), id).Members[0]], id
}

// The test plants wrong parity that the volume's own checksums cannot detect, as if the volume had
// been sent wrong data. Reads must return the correct bytes or fail (I24).
func TestWrongParityNeverYieldsWrongBytes(t *testing.T) {
	c, b := codedCluster(0x22, 4, 4<<20), randomBytes(300_000)
	var reported atomic.Int32
	s := codedStore(t, c, Options{OnBadReplica: func(_ uint32, id object.BlobID, _ error) { reported.Or(1 << id.Slot()) }})
	_, run := put(t, s, b, WriteOptions{Code: 0x22})
	v, id := pieceOf(c, run, 0)
	delete(v.blobs, id)
	v, id = pieceOf(c, run, 2)
	other := bytes.Clone(b)
	other[70_000] ^= 1
	foreign, own := stripe.Of(0x22, len(b)).Pieces(other), v.blobs[id]
	v.blobs[id] = foreign[2] // a piece of another blob, which matches its own checksums
	requireRange(t, s, run, b, 0, len(b))
	v.blobs[id] = own
	v.blobs[id][70_000] ^= 1
	requireRange(t, s, run, b, 0, len(b))
	require.EqualValues(t, 0b101, reported.Load())
	require.EqualValues(t, 2, s.Counts().DegradedReads)

	v, id = pieceOf(c, run, 3)
	v.blobs[id] = foreign[3]
	_, err := get(s, run, 0, len(b))
	require.True(t, errs.Is(err, errs.Corrupt), "%v", err)
}

func TestARangeTouchesOnlyItsPieces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, b := codedCluster(0x42, 6, 1<<20), randomBytes(1<<20)
		s := codedStore(t, c, Options{})
		_, run := put(t, s, b, WriteOptions{Code: 0x42})
		var slots, read atomic.Int64
		c.forEachVolume(func(_ uint32, v *fakeVolume) {
			v.read = func(_ context.Context, id object.BlobID, dst []byte) (bool, int, error) {
				slots.Or(1 << id.Slot())
				read.Add(int64(len(dst)))
				return false, 0, nil
			}
		})
		for _, r := range [][3]int{{300_000, 1000, 0b10}, {512<<10 - 1, 2, 0b110}, {0, len(b), 0b1111}} {
			requireRange(t, s, run, b, r[0], r[1])
			require.Equal(t, [2]int64{int64(r[2]), int64(r[1])}, [2]int64{slots.Swap(0), read.Swap(0)})
		}
	})
}

func TestSmallBlobsAndTailsAreReplicated(t *testing.T) {
	const code = object.Code(0x32)
	s := codedStore(t, codedCluster(code, 6, 256<<10), Options{})
	for size, want := range map[int][]object.Code{
		192<<10 - 1: {0}, 192 << 10: {code}, 512<<10 + 1: {code, code, 0}, 256<<10 + 192<<10: {code, code},
	} {
		b := randomBytes(size)
		for _, known := range []int64{0, -1} {
			_, run := put(t, s, b, WriteOptions{Code: code, Size: known})
			require.Equal(t, want, pools(run), "%d bytes", size)
			requireRange(t, s, run, b, 0, size)
		}
	}
	require.Equal(t, Counts{Stripes: 10}, s.Counts())
	_, run := put(t, s, randomBytes(256<<10), WriteOptions{Code: 0x42})
	require.Equal(t, []object.Code{0}, pools(run), "the layout has no such pool")
}

// With a volume that is down, slow or full, a blob is written as a complete stripe or as replicas,
// or the write is refused. It is never written as a partial stripe (I23).
func TestWritesDuringAnOutage(t *testing.T) {
	const code = object.Code(0x22)
	first := func(v uint32) bool { return v == 1 }
	for name, x := range map[string]struct {
		volumes int
		fault   errs.Kind
		opt     Options
		want    object.Code
		refused errs.Kind
	}{
		"a volume fails":                {volumes: 4, fault: errs.Unavailable},
		"a volume is away":              {volumes: 4, opt: Options{Away: first}},
		"a volume is slow":              {volumes: 4, opt: Options{Slow: first}, want: code},
		"a volume is full":              {volumes: 4, fault: errs.StorageFull, refused: errs.StorageFull},
		"a volume is known to be full":  {volumes: 4, opt: Options{Full: first}, refused: errs.StorageFull},
		"a rebuild needs a volume":      {volumes: 4, opt: Options{Claimed: first}, refused: errs.StorageFull},
		"the same, with spares":         {volumes: 6, opt: Options{Claimed: first}, want: code},
		"a volume fails, with a spare":  {volumes: 5, fault: errs.Unavailable, want: code},
		"a volume is away, with spares": {volumes: 6, opt: Options{Away: first}, want: code},
		"a volume is full, with spares": {volumes: 6, fault: errs.StorageFull, want: code},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, b := codedCluster(code, x.volumes, 128<<10), randomBytes(8*128<<10)
				if x.fault != 0 {
					c.fakes[1].prepare = failing(x.fault)
				}
				s := codedStore(t, c, x.opt)
				if x.refused != 0 {
					_, err := s.Write(context.Background(), bytes.NewReader(b), WriteOptions{Size: int64(len(b)), Code: code})
					require.True(t, errs.Is(err, x.refused), "%v", err)
					return
				}
				w, run := put(t, s, b, WriteOptions{Code: code})
				require.Equal(t, bytes.Repeat([]byte{byte(x.want)}, 8), codeBytes(pools(run)))
				require.Equal(t, map[bool]Counts{true: {Fallbacks: 8}, false: {Stripes: 8}}[x.want == 0], s.Counts())
				requireRange(t, s, run, b, 0, len(b))
				w.Abort()
				require.Eventually(t, func() bool {
					left := 0
					c.forEachVolume(func(_ uint32, v *fakeVolume) { left += len(v.blobs) })
					return left == 0
				}, time.Minute, time.Millisecond, "pieces of abandoned and aborted stripes are dropped")
			})
		})
	}
}

func codeBytes(codes []object.Code) (b []byte) {
	for _, c := range codes {
		b = append(b, byte(c))
	}
	return b
}

// The hung volume runs in the same process and ignores the cancellation of its contexts. Writes
// must still finish, and must not reuse the buffers that the volume holds (P7).
func TestAVolumeThatHangsBlocksNoWriteAndKeepsItsBuffers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, release := codedCluster(0x22, 4, 256<<10), make(chan struct{})
		hung := &hungVolume{release: release}
		c.volumes[1] = hung
		s := codedStore(t, c, Options{})
		s.stripeWait, s.stripeHang, s.stragglers, s.hedge = 10*time.Millisecond, time.Millisecond, time.Millisecond, time.Millisecond
		for size := 1 << 20; size < 1<<20+3; size++ {
			b := randomBytes(size)
			_, run := put(t, s, b, WriteOptions{Code: 0x22})
			require.NotContains(t, pools(run), object.Code(0x22))
			requireRange(t, s, run, b, 0, size)
		}
		require.Eventually(t, func() bool { return s.Memory().Writes == 0 }, time.Minute, time.Millisecond)
		put(t, s, text(2<<20), WriteOptions{}) // overwrites any buffers that were returned to the pools
		close(release)
		hung.calls.Wait()
		require.False(t, hung.changed.Load(), "a buffer was used again while the volume had it")
	})
}

func TestStripesResumeWhenAStalledVolumeStoresABlob(t *testing.T) {
	s, b := codedStore(t, codedCluster(0x21, 3, 256<<10), Options{}), randomBytes(256<<10)
	s.stalled.add(1, time.Hour)
	for _, want := range []object.Code{0, 0x21} {
		_, run := put(t, s, b, WriteOptions{Code: 0x21})
		require.Equal(t, []object.Code{want}, pools(run))
	}
}

// hungVolume is a Volume whose reads and writes block until release is closed. It records whether a
// buffer changed during the call.
type hungVolume struct {
	fakeVolume
	release chan struct{}
	changed atomic.Bool
	calls   callTracker
}

// callTracker is like a sync.WaitGroup, but allows calls to start while Wait is running.
type callTracker struct{ sync.RWMutex }

func (c *callTracker) Wait() { c.Lock(); defer c.Unlock() }

func (v *hungVolume) hang(data [][]byte) error {
	v.calls.RLock()
	defer v.calls.RUnlock()
	before := bytes.Join(data, nil)
	<-v.release
	if !bytes.Equal(before, bytes.Join(data, nil)) {
		v.changed.Store(true)
	}
	return io.ErrClosedPipe
}

func (v *hungVolume) Prepare(_ context.Context, _ object.BlobID, _ object.Epochs, data [][]byte) (bool, error) {
	return false, v.hang(data)
}

func (v *hungVolume) ReadAt(_ context.Context, _ object.BlobID, dst []byte, _ int64) (int, error) {
	return 0, v.hang([][]byte{dst})
}

func (v *hungVolume) Abort(context.Context, ...object.BlobID) error { return nil }

// Parity and compression frames are charged to the budgets, and the reserve lets every upload
// finish (P5).
func TestStripesStayWithinASmallBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const blob, limit = 256 << 10, 2 << 20
		c, b := codedCluster(0x22, 4, blob), text(4*blob)
		s := codedStore(t, c, Options{BudgetBytes: limit, BudgetWait: time.Minute})
		var over atomic.Bool
		c.forEachVolume(func(_ uint32, v *fakeVolume) {
			v.prepare = func(context.Context, object.BlobID, object.Epochs) error {
				if s.writes.Used() > limit {
					over.Store(true)
				}
				return nil
			}
		})
		failures := make(chan error)
		for i := range 24 {
			go func() {
				_, err := s.Write(context.Background(), bytes.NewReader(b), WriteOptions{Size: -1, Code: 0x22, Compress: i%2 == 0})
				failures <- err
			}()
		}
		for range 24 {
			require.NoError(t, <-failures)
		}
		require.False(t, over.Load())
	})
}

func TestAStripeFollowsItsSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, b := codedCluster(0x22, 5, 256<<10), randomBytes(256<<10)
		s := codedStore(t, c, Options{})
		stale := c.Layout()
		moved := proto.CloneOf(stale)
		for _, row := range moved.Slots {
			if _, group, slot := object.SplitShard(row.Shard); slot == 1 {
				row.Epoch, row.Members = 2, []uint32{(group+4)%5 + 1}
			}
		}
		w, _ := put(t, s, b, WriteOptions{Code: 0x22})
		c.layout.Store(moved)
		run := confirmedRun(t, s, w) // Written copies the moved piece to its new volume
		v, id := pieceOf(c, run, 0)
		delete(v.blobs, id)
		requireRange(t, s, run, b, 0, len(b))

		c.layout.Store(stale)
		c.onRefresh = func() { c.layout.Store(moved) }
		c.forEachVolume(func(_ uint32, v *fakeVolume) {
			v.prepare = func(_ context.Context, id object.BlobID, ep object.Epochs) error {
				if ep.Shard < layout.Of(moved, id).Epoch {
					return errs.E("fake", errs.StaleShardEpoch, "injected")
				}
				return nil
			}
		})
		_, run = put(t, s, b, WriteOptions{Code: 0x22})
		require.Equal(t, []object.Code{0x22}, pools(run), "an old layout is no outage")

		before := proto.CloneOf(stale)
		before.Pools, before.Slots = before.Pools[:1], nil
		c.layout.Store(before)
		requireRange(t, s, run, b, 0, len(b)) // read with a layout that does not have the pool yet
	})
}
