package hashlanes

import (
	"crypto/md5"
	"fmt"
	"hash"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/internal/testutil/testenv"
)

func randomBytes(n int) []byte {
	data := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	return data
}

// allSupported returns every kernel that this processor can run, also if it would not be chosen.
func allSupported() []kernel { return append(supportedMD5(), supportedSHA256()...) }

func sum(k kernel, data []byte) []byte {
	h := k.newHash()
	h.Write(data)
	return h.Sum(nil)
}

func TestWriteAllMatchesTheStandardLibrary(t *testing.T) {
	r, data := testenv.Rand(t), randomBytes(256<<10)
	for _, k := range append(allSupported(), scalar) {
		q := newScheduler(k)
		for range 100 {
			var hashes []hash.Hash
			var pieces, messages [][]byte
			for range 1 + r.IntN(12) {
				message := data[r.IntN(100):][:r.IntN(1<<r.IntN(18))]
				before := r.IntN(min(len(message), 200) + 1)
				h := k.newHash()
				h.Write(message[:before])
				hashes, pieces = append(hashes, h), append(pieces, message[before:])
				messages = append(messages, message)
			}
			q.WriteAll(hashes, pieces)
			for i, h := range hashes {
				require.Equal(t, sum(k, messages[i]), h.Sum(nil), "kernel %d, piece %d", k, i)
			}
		}
	}
}

func TestSHA256UsesLanesOnlyWhereTheyWin(t *testing.T) {
	wins := len(supportedSHA256()) > 0 && !hasSHAExtensions()
	require.Equal(t, wins, NewSHA256Scheduler() != nil)
}

// FuzzKernels compares each kernel that this processor supports with the standard library. Each
// pair of bytes in cuts describes one lane: the number of bytes that are hashed beforehand, and the
// offset of the lane's message in data.
func FuzzKernels(f *testing.F) {
	f.Add([]byte("abc"), []byte{0, 0, 1, 1})
	f.Add(randomBytes(128), []byte{0, 0, 63, 0, 64, 1})
	f.Add(randomBytes(3000), randomBytes(2*lanes))
	f.Fuzz(func(t *testing.T, data, cuts []byte) {
		for _, k := range allSupported() {
			var hashes, want []hash.Hash
			var pieces [][]byte
			for i := range min(lanes, len(cuts)/2) {
				before, message := data[:min(len(data), int(cuts[2*i]))], data[min(len(data), int(cuts[2*i+1])):]
				hashes, want, pieces = append(hashes, k.newHash()), append(want, k.newHash()), append(pieces, message)
				hashes[i].Write(before)
				want[i].Write(before)
				want[i].Write(message)
			}
			for range 2 * lanes { // every two calls of write finish at least one lane
				k.write(new(scratch), hashes, pieces)
			}
			for i, h := range hashes {
				require.Empty(t, pieces[i])
				require.Equal(t, want[i].Sum(nil), h.Sum(nil), "kernel %d, lane %d", k, i)
			}
		}
	})
}

func TestKernelsPassTheKnownAnswerTest(t *testing.T) {
	t.Log("kernels of this processor (1: MD5 with AVX2, 2: MD5 with AVX-512, 3: SHA-256):", allSupported())
	for _, k := range allSupported() {
		require.True(t, k.selfTest(), "kernel %d", k)
	}
}

func TestAKernelThatFailsIsNotUsed(t *testing.T) {
	both := []kernel{avx512, avx2}
	require.Equal(t, avx512, choose(both, func(kernel) bool { return true }))
	require.Equal(t, avx2, choose(both, func(k kernel) bool { return k == avx2 }))
	require.Equal(t, scalar, choose(both, func(kernel) bool { return false }))
}

func TestConcurrentStreams(t *testing.T) {
	data := randomBytes(512 << 10)
	for _, k := range append(allSupported(), scalar) {
		for _, cores := range []int{1, 4} {
			q := &Scheduler{kernel: k, cores: cores}
			var wg sync.WaitGroup
			for seed := range uint64(20) {
				wg.Go(func() {
					r, s := rand.New(rand.NewPCG(seed, 0)), &Stream{Hash: k.newHash(), Scheduler: q, Delay: time.Duration(seed%3) * time.Millisecond}
					for range 4 {
						body := data[r.IntN(len(data)):]
						for rest := body; len(rest) > 0; {
							n := min(len(rest), r.IntN(1<<r.IntN(20)))
							s.Feed(rest[:n])
							rest = rest[n:]
							if r.IntN(8) == 0 {
								s.Wait()
							} else if r.IntN(8) == 0 {
								wg.Go(s.Mark())
							}
						}
						s.Close()
						assert.Equal(t, sum(k, body), s.Hash.Sum(nil), "kernel %d, seed %d", k, seed)
						s.Hash.Reset()
					}
				})
			}
			wg.Wait()
			q.mu.Lock()
			require.Equal(t, []int{0, 0}, []int{q.open, q.busy})
			q.mu.Unlock()
		}
	}
}

// gatedHash is a hash whose Write blocks until all hashes that share the WaitGroup are in Write. It
// has no MD5 state, so it cannot be used in a SIMD kernel.
type gatedHash struct {
	hash.Hash
	writing *sync.WaitGroup
}

func (h gatedHash) Write(p []byte) (int, error) {
	h.writing.Done()
	h.writing.Wait()
	return len(p), nil
}

// With enough cores, each stream has its own worker, and all call their hash's Write concurrently
// instead of sharing SIMD lanes.
func TestStreamsDoNotShareWhileCoresAreFree(t *testing.T) {
	synctest.Test(t, func(*testing.T) { // synctest fails the test if the streams deadlock
		const cores = 16
		q := &Scheduler{kernel: avx2, cores: cores}
		var writing, wg sync.WaitGroup
		writing.Add(cores)
		for range cores {
			wg.Go(func() {
				s := &Stream{Scheduler: q, Hash: gatedHash{writing: &writing}}
				s.Feed(make([]byte, 1024))
				s.Close()
			})
		}
		wg.Wait()
	})
}

func TestDelays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := &Scheduler{kernel: avx2, cores: 1}
		a, b := &Stream{Hash: md5.New(), Scheduler: q, Delay: time.Second}, &Stream{Hash: md5.New(), Scheduler: q, Delay: time.Second}
		idle := func() bool {
			synctest.Wait()
			q.mu.Lock()
			defer q.mu.Unlock()
			return q.busy == 0
		}
		hashedAtOnce := func(s *Stream) bool {
			s.Feed([]byte("too short for a kernel"))
			return idle()
		}
		require.True(t, hashedAtOnce(a), "a stream that is alone")

		require.False(t, hashedAtOnce(b))
		require.True(t, hashedAtOnce(a), "all streams have bytes")

		require.False(t, hashedAtOnce(b))
		begin := time.Now()
		b.Wait()
		require.Zero(t, time.Since(begin), "the owner needs the result")

		require.False(t, hashedAtOnce(b))
		time.Sleep(b.Delay) // on synctest's fake clock
		require.True(t, idle(), "the delay is over")

		b.Delay = 0
		require.True(t, hashedAtOnce(b))
		require.False(t, hashedAtOnce(a))
		b.Close()
		require.True(t, idle(), "the other stream has ended")
	})
}

func BenchmarkKernels(b *testing.B) {
	data := randomBytes(lanes * stepBytes)
	for _, k := range append(allSupported(), scalar) {
		for _, n := range []int{2, lanes} {
			b.Run(fmt.Sprintf("kernel=%d/streams=%d", k, n), func(b *testing.B) {
				hashes, pieces, memory := make([]hash.Hash, n), make([][]byte, n), new(scratch)
				for i := range hashes {
					hashes[i] = k.newHash()
				}
				b.SetBytes(int64(n) * stepBytes)
				for b.Loop() {
					for i := range pieces {
						pieces[i] = data[i*stepBytes:][:stepBytes]
					}
					k.write(memory, hashes, pieces)
				}
			})
		}
	}
}
