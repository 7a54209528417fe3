package payload

import (
	"bytes"
	"context"
	"crypto/md5"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/gateway/payload/sse"
	"minikv/internal/errs"
	"minikv/internal/testutil/testenv"
	"minikv/proto/metapb"
)

// fakeSpool is a SpoolDir in memory. Its hooks, if not nil, inject failures.
type fakeSpool struct {
	room    atomic.Int64
	open    atomic.Int64
	written atomic.Int64

	create error
	write  func(p []byte) error
	read   func(p []byte)
}

func newFakeSpool() *fakeSpool {
	d := new(fakeSpool)
	d.room.Store(1 << 40)
	return d
}

type fakeSpoolFile struct {
	dir  *fakeSpool
	data []byte
}

func (d *fakeSpool) Create() (SpoolFile, error) {
	if d.create != nil {
		return nil, d.create
	}
	d.open.Add(1)
	return &fakeSpoolFile{dir: d}, nil
}

func (f *fakeSpoolFile) Room() int64 { return f.dir.room.Load() }

func (f *fakeSpoolFile) WriteAt(p []byte, off int64) (int, error) {
	if f.dir.write != nil {
		if err := f.dir.write(p); err != nil {
			return 0, err
		}
	}
	f.data = append(f.data[:off], p...)
	f.dir.written.Add(int64(len(p)))
	f.dir.room.Add(-int64(len(p)))
	return len(p), nil
}

func (f *fakeSpoolFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := bytes.NewReader(f.data).ReadAt(p, off)
	if f.dir.read != nil {
		f.dir.read(p)
	}
	return n, err
}

func (f *fakeSpoolFile) Close() error {
	f.dir.open.Add(-1)
	f.dir.room.Add(int64(len(f.data)))
	return nil
}

// spoolStore returns a store that must have closed all its files at the end of the test.
func spoolStore(t *testing.T, p Placement, dir *fakeSpool, opt Options) *Store {
	opt.Spool = dir
	s := newStore(t, p, opt)
	t.Cleanup(func() {
		assert.Zero(t, dir.open.Load())
		assert.Zero(t, s.Memory().Spool)
		assert.Zero(t, s.spool.slots.Used())
	})
	return s
}

// demandMemory makes half of the memory for uploads unavailable.
func demandMemory(t *testing.T, s *Store) {
	t.Cleanup(s.writes.forceAcquire(s.writes.commonSize() / 2).release)
}

// pacedClient sends a body in steps, and pauses before each. plan gets the number of bytes sent.
type pacedClient struct {
	rest []byte
	sent int
	plan func(sent int) (pause time.Duration, step int)
	left int // of the current step
}

func (c *pacedClient) Read(p []byte) (int, error) {
	if c.left == 0 {
		var pause time.Duration
		pause, c.left = c.plan(c.sent)
		time.Sleep(pause)
	}
	if len(c.rest) == 0 {
		return 0, io.EOF
	}
	n := copy(p[:min(len(p), c.left)], c.rest)
	c.rest = c.rest[n:]
	c.sent += n
	c.left -= n
	return n, nil
}

func steady(perSecond int) func(int) (time.Duration, int) {
	return func(int) (time.Duration, int) { return time.Second, perSecond }
}

func clientUpload(size int) WriteOptions {
	return WriteOptions{Size: int64(size), Digests: md5Only, Account: "phones", Interrupt: func() {}}
}

// uploadAndCompare writes a body from a paced client, and reads it back.
func uploadAndCompare(s *Store, want []byte, plan func(int) (time.Duration, int), opt WriteOptions, keys Keys) error {
	ctx := context.Background()
	w, err := s.Write(ctx, &pacedClient{rest: want, plan: plan}, opt)
	if err != nil {
		return err
	}
	written, err := w.Written(ctx)
	if err != nil {
		return err
	}
	n := uint64(len(want))
	r, err := s.NewReader(ctx, OneSlice(written.Run, 0, n), n, ReadOptions{Keys: keys})
	if err != nil {
		return err
	}
	defer r.Close()
	got, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	if !bytes.Equal(got, want) || w.Sums.MD5 != md5.Sum(want) || w.Size() != n {
		return errors.New("the stored body or its MD5 is wrong")
	}
	return nil
}

// P11: clients that need many times the budget neither fail nor delay a fast one.
func TestSlowUploadsDelayNobody(t *testing.T) {
	const clients, size = 40, 1<<20 + 300<<10
	for name, plan := range map[string]func(int) (time.Duration, int){
		"slow": steady(16 << 10),
		"fast, then slow": func(sent int) (time.Duration, int) {
			if sent == 0 {
				return 0, 900 << 10
			}
			return time.Second, 8 << 10
		},
		"with long pauses": func(sent int) (time.Duration, int) {
			return min(time.Duration(sent)*time.Second, 40*time.Second), 900 << 10
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := spoolStore(t, newCluster(1, 1, 1, 1<<20), newFakeSpool(), Options{BudgetBytes: 32 << 20})
				want := body(size)
				var slow sync.WaitGroup
				for range clients {
					slow.Go(func() { assert.NoError(t, uploadAndCompare(s, want, plan, clientUpload(size), nil)) })
				}
				for range 15 {
					time.Sleep(5 * time.Second)
					began := time.Now()
					w, err := s.Write(t.Context(), bytes.NewReader(want), clientUpload(size))
					require.NoError(t, err)
					w.Abort()
					require.Zero(t, time.Since(began))
				}
				slow.Wait()
				require.Zero(t, s.Memory().Stalled)
			})
		})
	}
}

// P11: wherever a client pauses and the disk fails, the stored body is what the client has sent.
func TestSpooledUploadsStoreTheirBytes(t *testing.T) {
	random := testenv.Rand(t)
	var spooled int64
	for trial := range 60 {
		synctest.Test(t, func(t *testing.T) {
			dir := newFakeSpool()
			writes := random.IntN(150)
			if trial%3 == 0 {
				dir.write = func([]byte) error {
					if writes--; writes%50 == 0 {
						return syscall.EIO
					}
					return nil
				}
			}
			s := spoolStore(t, newCluster(1, 1, 1, uint32(64<<10<<random.IntN(5))), dir, Options{})
			demandMemory(t, s)
			want := body(chunkSmall + 1 + random.IntN(2<<20))
			if random.IntN(4) == 0 {
				want = body(max(len(want)&^(256<<10-1), 256<<10))
			}
			opt := clientUpload(len(want))
			if opt.Compress = random.IntN(2) == 0; opt.Compress {
				clear(want[random.IntN(2)*len(want)/2:][:len(want)/3])
			}
			if random.IntN(2) == 0 {
				opt.Size = -1
			}
			var keys Keys
			if random.IntN(2) == 0 {
				opt.Key = storageKey
				keys = func(_ context.Context, c *metapb.Cipher) (*sse.Cipher, error) { return storageKey.Open(c) }
			}
			plan := func(int) (time.Duration, int) {
				return time.Duration(random.IntN(2)*random.IntN(1500)) * time.Millisecond, 1 + random.IntN(1<<(10+random.IntN(10)))
			}
			require.NoError(t, uploadAndCompare(s, want, plan, opt, keys), "trial %d", trial)
			spooled += dir.written.Load()
		})
	}
	require.Greater(t, spooled, int64(20<<20))
}

func TestFastClientsAndPlentifulMemoryNeedNoSpool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := newFakeSpool()
		s := spoolStore(t, newCluster(1, 1, 1, 1<<20), dir, Options{})
		want := body(3 << 20)
		require.NoError(t, uploadAndCompare(s, want, steady(64<<10), clientUpload(len(want)), nil))
		demandMemory(t, s)
		fast := func(int) (time.Duration, int) { return 10 * time.Millisecond, 64 << 10 }
		require.NoError(t, uploadAndCompare(s, want, fast, clientUpload(len(want)), nil))
		require.Zero(t, dir.written.Load())
	})
}

func TestFramesCountTowardHalfOfTheUploadMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const frames = 6 << 20
		dir := newFakeSpool()
		s := spoolStore(t, newCluster(1, 1, 1, 1<<20), dir, Options{BudgetBytes: 64 << 20})
		defer s.writes.forceAcquire(s.writes.commonSize()/2 - frames).release()
		want := body(1 << 20)
		require.NoError(t, uploadAndCompare(s, want, steady(64<<10), clientUpload(len(want)), nil))
		require.Zero(t, dir.written.Load())

		defer s.framing.forceAcquire(frames).release()
		require.NoError(t, uploadAndCompare(s, want, steady(64<<10), clientUpload(len(want)), nil))
		require.Positive(t, dir.written.Load())
	})
}

func TestSpoolIsEncryptedAndDetectsDamage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		secret := []byte("a secret of the client")
		dir := newFakeSpool()
		dir.write = func(p []byte) error {
			assert.NotContains(t, string(p), string(secret))
			return nil
		}
		dir.read = func(p []byte) { p[100] ^= 1 }
		c := newCluster(1, 1, 1, 1<<20)
		s := spoolStore(t, c, dir, Options{})
		demandMemory(t, s)
		want := bytes.Repeat(secret, 20_000)
		err := uploadAndCompare(s, want, steady(64<<10), clientUpload(len(want)), nil)
		require.Equal(t, errs.Unavailable, errs.KindOf(err))
		require.ErrorContains(t, err, "temporary file")
		require.Zero(t, c.fakes[1].blobCount())
	})
}

func TestUploadsGoOnInMemoryWithoutASpool(t *testing.T) {
	const room = 6 << 20
	for name, tc := range map[string]struct {
		prepare  func(*fakeSpool, *Options)
		reported bool
	}{
		"not writable": {func(d *fakeSpool, _ *Options) { d.create = syscall.EROFS }, true},
		"over quota":   {func(d *fakeSpool, _ *Options) { d.write = func([]byte) error { return syscall.EDQUOT } }, true},
		"little room":  {func(d *fakeSpool, _ *Options) { d.room.Store(room) }, true},
		"at its limit": {func(_ *fakeSpool, o *Options) { o.SpoolBytes = room / 2 }, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var reported atomic.Bool
				dir, opt := newFakeSpool(), Options{OnSpoolError: func(error) { reported.Store(true) }}
				tc.prepare(dir, &opt)
				s := spoolStore(t, newCluster(1, 1, 1, 1<<20), dir, opt)
				demandMemory(t, s)
				want, before := body(1<<20), dir.room.Load()
				plan := func(int) (time.Duration, int) {
					assert.LessOrEqual(t, before-dir.room.Load(), int64(room/2))
					return time.Second, 64 << 10
				}
				var slow sync.WaitGroup
				for range 10 {
					slow.Go(func() { assert.NoError(t, uploadAndCompare(s, want, plan, clientUpload(len(want)), nil)) })
				}
				slow.Wait()
				require.Equal(t, tc.reported, reported.Load())
			})
		})
	}
}

func TestSpoolGivesWayWhenTheDiskFills(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := newFakeSpool()
		s := spoolStore(t, newCluster(1, 1, 1, 1<<20), dir, Options{})
		demandMemory(t, s)
		want := body(900 << 10)
		done := make(chan error)
		go func() { done <- uploadAndCompare(s, want, steady(32<<10), clientUpload(len(want)), nil) }()
		time.Sleep(10 * time.Second)
		require.Positive(t, s.Memory().Spool)
		dir.room.Store(0)
		time.Sleep(2 * roomCheckEvery)
		require.Zero(t, s.Memory().Spool)
		require.NoError(t, <-done)
	})
}

// P11: beyond the limit, an upload is refused before its body is read, and the others finish.
func TestUploadsBeyondTheSlotsAreRefusedUnread(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const budget, clients, size = 16 << 20, 300, 700 << 10
		s := spoolStore(t, newCluster(1, 1, 1, 4<<20), newFakeSpool(), Options{BudgetBytes: budget})
		want := body(size)
		var served atomic.Int64
		var slow sync.WaitGroup
		for range clients {
			slow.Go(func() {
				client := &pacedClient{rest: want, plan: steady(16 << 10)}
				w, err := s.Write(t.Context(), client, clientUpload(size))
				if err != nil {
					assert.Equal(t, errs.SlowDown, errs.KindOf(err))
					assert.Zero(t, client.sent)
					return
				}
				w.Abort()
				served.Add(1)
			})
		}
		slow.Wait()
		require.EqualValues(t, budget/chunkSmall*3/4, served.Load())
	})
}

// pacedViewer receives a number of bytes per second.
type pacedViewer struct {
	perSecond int
	bytes.Buffer
}

func (v *pacedViewer) Write(p []byte) (int, error) {
	time.Sleep(time.Duration(len(p)) * time.Second / time.Duration(v.perSecond))
	return v.Buffer.Write(p)
}

// P11: slow downloads leave the large buffers to fast ones.
func TestSlowDownloadsDelayNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const budget, viewers, size = 16 << 20, 150, 1 << 20
		s := newStore(t, newCluster(1, 1, 1, 4<<20), Options{BudgetBytes: budget})
		s.reads = NewBudget(budget/2+viewers*chunkSmall, 0, s.opt.BudgetWait)
		s.reads.headroom, s.reads.spare = readHeadroomDivisor, viewers*chunkSmall
		want := body(size)
		w, _ := mustWrite(t, s, want)
		written, err := w.Written(t.Context())
		require.NoError(t, err)
		open := func() (*Reader, error) {
			return s.NewReader(t.Context(), OneSlice(written.Run, 0, size), size, ReadOptions{Account: "viewers"})
		}
		began := time.Now()
		var slow sync.WaitGroup
		for range viewers {
			r, err := open()
			require.NoError(t, err)
			slow.Go(func() {
				defer r.Close()
				v := &pacedViewer{perSecond: 16 << 10}
				_, err := r.WriteTo(struct{ io.Writer }{v})
				assert.NoError(t, err)
				assert.True(t, bytes.Equal(want, v.Bytes()))
			})
		}
		require.Zero(t, time.Since(began))
		time.Sleep(55 * time.Second)
		fast, err := open()
		require.NoError(t, err)
		require.Greater(t, len(fast.head.c.buf), chunkSmall)
		require.NoError(t, fast.Close())
		slow.Wait()
		require.Zero(t, s.reads.slowBytes.Load())
	})
}

func TestOnlyLargeMachinesHaveSpareMemoryForDownloads(t *testing.T) {
	for available, want := range map[int64]int64{128 << 20: 0, 1 << 30: 0, 2 << 30: 128 << 20, 24 << 30: 1 << 30} {
		require.Equal(t, want, spareReadBytesFor(available), fmt.Sprint(available))
	}
	require.Zero(t, newStore(t, newCluster(1, 1, 1, 1<<20), Options{BudgetBytes: 256 << 20}).reads.spare)
}

func TestLargeDocumentIsReceivedBeforeItTakesMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := newFakeSpool()
		s := spoolStore(t, newCluster(1, 1, 1, 1<<20), dir, Options{BudgetBytes: 16 << 20})
		for size, spooled := range map[int]bool{1 << 20: false, 4 << 20: true} {
			want := body(size)
			client := &pacedClient{rest: want, plan: steady(64 << 10)}
			r, done, err := s.Receive(t.Context(), Document{Account: "a"}, client, int64(size), int64(size))
			require.NoError(t, err)
			require.Equal(t, spooled, client.sent == size)
			got, err := io.ReadAll(r)
			done()
			require.NoError(t, err)
			require.True(t, bytes.Equal(want, got))
		}
	})
}

func TestResponseMovesToTheSpoolForASlowClient(t *testing.T) {
	for name, tc := range map[string]struct {
		perSecond int
		failure   error
		moved     bool
	}{
		"fast":         {perSecond: 100 << 20},
		"slow":         {perSecond: 32 << 10, moved: true},
		"disk is full": {perSecond: 32 << 10, failure: syscall.ENOSPC},
	} {
		synctest.Test(t, func(t *testing.T) {
			dir := newFakeSpool()
			dir.write = func([]byte) error { return tc.failure }
			s := spoolStore(t, newCluster(1, 1, 1, 1<<20), dir, Options{})
			want, buffer, client := body(1<<20+5), body(1<<20+5), &pacedViewer{perSecond: tc.perSecond}
			var moved atomic.Bool
			require.NoError(t, s.Send(client, Document{Account: "a"}, buffer, func() {
				moved.Store(true)
				clear(buffer)
			}))
			require.Equal(t, tc.moved, moved.Load(), name)
			require.True(t, bytes.Equal(want, client.Bytes()), name)
		})
	}
}
