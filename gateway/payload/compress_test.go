package payload

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"minikv/gateway/payload/sse"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

const frameLen = object.FrameBytes

func TestCompressedBodiesOfEverySizeAndRange(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	mixed := slices.Concat(text(frameLen), randomBytes(4*frameLen+17), make([]byte, 5*frameLen), text(frameLen))
	for _, blobSize := range []uint32{64 << 10, 4 << 20} {
		s := codedStore(t, newCluster(1, 1, 4, blobSize), Options{})
		for i, size := range []int{4097, 64 << 10, frameLen - 1, frameLen, frameLen + 1, 2 * frameLen, len(mixed)} {
			for j, key := range []*sse.Key{nil, storageKey} {
				b := mixed[:size]
				_, run := put(t, s, b, WriteOptions{Compress: true, Key: key, Size: -int64((i + j) % 2)})
				require.Less(t, run.GetFrames().GetLength(), uint64(size)*7/8)
				require.Equal(t, [2]uint64{0, uint64(size)}, [2]uint64{uint64(run.BlobSize), run.Length}, "older gateways refuse a blob size of 0")
				requireRange(t, s, run, b, 0, size)
				for range 6 {
					off := min(size-1, max(0, r.IntN(size/frameLen+1)*frameLen+r.IntN(1<<r.IntN(18))-1))
					requireRange(t, s, run, b, off, 1+r.IntN(min(size-off, 1<<r.IntN(22))))
				}
			}
		}
	}
}

func TestSmallOrIncompressibleBodiesAreNotCompressed(t *testing.T) {
	s := codedStore(t, newCluster(1, 1, 4, 1<<20), Options{})
	for _, b := range [][]byte{text(4096), randomBytes(5000), randomBytes(frameLen), slices.Concat(randomBytes(frameLen), text(1<<20))} {
		for _, size := range []int64{0, -1} {
			_, run := put(t, s, b, WriteOptions{Compress: true, Size: size})
			require.Nil(t, run.Frames)
			requireRange(t, s, run, b, 0, len(b))
		}
	}
	require.Zero(t, s.Counts().CompressedIn)
	require.NotZero(t, s.Counts().Incompressible)

	w, err := s.Write(context.Background(), bytes.NewReader(text(8000)), WriteOptions{Size: -1, Compress: true, InlineMax: 8000})
	require.NoError(t, err)
	require.Equal(t, text(8000), w.inline)
	_, run := put(t, s, make([]byte, 8001), WriteOptions{Compress: true, InlineMax: 8000})
	require.Less(t, run.Frames.Length, uint64(100), "frames are never inline, however short")
}

// When the compression budget is used up, a small body is stored uncompressed instead of waiting
// (P6).
func TestASmallBodyDoesNotWaitForCompression(t *testing.T) {
	s := codedStore(t, newCluster(1, 1, 4, 1<<20), Options{})
	defer s.framing.forceAcquire(s.framing.limit).release()
	_, run := put(t, s, text(chunkSmall), WriteOptions{Compress: true})
	require.Nil(t, run.Frames)
}

func TestCompressionChecksTheLengthOfTheBody(t *testing.T) {
	s := codedStore(t, newCluster(1, 1, 4, 64<<10), Options{})
	broken := errors.New("bad trailer")
	for _, b := range [][]byte{text(5000), text(frameLen), text(3 * frameLen), randomBytes(5000), randomBytes(frameLen), randomBytes(2 * frameLen)} {
		n := int64(len(b))
		write := func(end error, opt WriteOptions) error {
			opt.Compress = true
			_, err := s.Write(context.Background(), io.MultiReader(bytes.NewReader(b), iotest.ErrReader(end)), opt)
			return err
		}
		require.True(t, errs.Is(write(io.EOF, WriteOptions{Size: n + 1}), errs.Invalid))
		require.True(t, errs.Is(write(io.EOF, WriteOptions{Size: n - 1}), errs.Invalid))
		require.True(t, errs.Is(write(io.EOF, WriteOptions{Size: -1, SizeMax: uint64(n - 1)}), errs.EntityTooLarge))
		require.NoError(t, write(io.EOF, WriteOptions{Size: -1, SizeMax: uint64(n)}))
		require.ErrorIs(t, write(broken, WriteOptions{Size: n}), broken)
		require.ErrorIs(t, write(broken, WriteOptions{Size: -1}), broken)
	}
}

func TestARangeReadsOnlyItsFrames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, b := newCluster(1, 1, 4, 4<<20), text(16*frameLen)
		s := codedStore(t, c, Options{})
		_, run := put(t, s, b, WriteOptions{Compress: true})
		var calls, read atomic.Int64
		c.fakes[1].read = func(_ context.Context, _ object.BlobID, dst []byte) (bool, int, error) {
			calls.Add(1)
			read.Add(int64(len(dst)))
			return false, 0, nil
		}
		requireRange(t, s, run, b, 9*frameLen+5, 1000)
		require.LessOrEqual(t, calls.Load(), int64(3))
		require.Less(t, read.Load(), int64(frameLen))
	})
}

// numberedFrames returns zeros, except that the first byte of each frame is the frame's number.
type numberedFrames struct{ off int }

func (r *numberedFrames) Read(p []byte) (int, error) {
	p = p[:min(len(p), frameLen-r.off%frameLen)]
	clear(p)
	if r.off%frameLen == 0 {
		p[0] = byte(r.off / frameLen)
	}
	r.off += len(p)
	return len(p), nil
}

// FuzzCompressedStream modifies a byte of a stored compressed stream, or shortens its length. A
// read must then fail or return the correct bytes, because every frame of this body has a checksum,
// which a change to one byte cannot remove.
func FuzzCompressedStream(f *testing.F) {
	b := bytes.Repeat([]byte("0123456789abcdefghijklmnopqrstuvwxyz."), 3*frameLen/37)
	c := newCluster(1, 1, 1, 4<<20)
	s := NewStore(c, Options{})
	f.Cleanup(s.Close)
	_, run := put(f, s, b, WriteOptions{Compress: true})
	id := object.RunBase(run.Base).Blob(0)
	stream := c.fakes[1].blobs[id]
	isFrameNumber := func(i int) bool {
		for offset := range slices.Chunk(stream[len(stream)-3*8:], 8) {
			if at := i - int(binary.LittleEndian.Uint64(offset)); at >= 4 && at < object.FrameHeaderBytes {
				return true
			}
		}
		return false
	}
	f.Add(uint16(0), uint8(1), uint8(0), uint32(0), uint32(len(b)))
	f.Add(uint16(len(stream)-8), uint8(8), uint8(0), uint32(2*frameLen), uint32(9))
	f.Add(uint16(0), uint8(0), uint8(8), uint32(frameLen), uint32(9))
	f.Fuzz(func(t *testing.T, at uint16, flip, cut uint8, off, n uint32) {
		i := int(at) % len(stream)
		// A shorter length shifts the table of offsets, which only the frames' numbers reveal. No read
		// can detect it if a number is changed to match.
		if cut > 0 && isFrameNumber(i) {
			flip = 0
		}
		changed := bytes.Clone(stream)
		changed[i] ^= flip
		c.forEachVolume(func(_ uint32, v *fakeVolume) { v.blobs[id] = changed })
		short := &metapb.Run{Base: run.Base, Length: run.Length, Ranges: run.Ranges, Frames: &metapb.Frames{
			Length: run.Frames.Length - min(run.Frames.Length, uint64(cut)), BlobSize: run.Frames.BlobSize,
		}}
		from := int(off % uint32(len(b)))
		want := b[from:][:min(int(n), len(b)-from)]
		got, err := get(s, short, from, len(want))
		require.True(t, bytes.HasPrefix(want, got))
		require.True(t, err != nil || len(got) == len(want))
	})
}
