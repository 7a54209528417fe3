package bench

import (
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSizes(t *testing.T) {
	s, err := ParseSizes("4KiB:90,1MiB-16MiB:10")
	require.NoError(t, err)
	require.EqualValues(t, 4096, s.at(0.5))
	require.EqualValues(t, 1<<20, s.at(0.9))
	require.InDelta(t, 4<<20, s.at(0.95), 1<<12, "half of the range, by its logarithm")
	require.EqualValues(t, 16<<20, s.at(1))
	require.EqualValues(t, 16<<20, s.Max())
	for _, bad := range []string{"", "x", "2KiB-1KiB", "1KiB:0", "1KiB:-1", "1KiB:NaN", "1KiB,", "60TiB", "-1"} {
		_, err := ParseSizes(bad)
		require.Error(t, err, bad)
	}
}

// TestObjectContentsAreDeterministicAndVerified checks that an object's contents depend only on the
// seed, however they are split into pieces, and that the verifier detects a changed or missing
// byte.
func TestObjectContentsAreDeterministicAndVerified(t *testing.T) {
	sizes, err := ParseSizes("20MiB")
	require.NoError(t, err)
	o := newObjects(Config{Seed: 7, Sizes: sizes})
	whole := slices.Concat(o.pieces(nil, 3, 0, 20<<20)...)
	require.Len(t, whole, 20<<20)
	require.Equal(t, whole[9<<20:10<<20], slices.Concat(o.pieces(nil, 3, 9<<20, 1<<20)...), "a part is a part of the whole")
	require.NotEqual(t, whole[:1<<20], whole[8<<20:9<<20], "no block comes again")
	require.Equal(t, whole, slices.Concat(newObjects(Config{Seed: 7, Sizes: sizes}).pieces(nil, 3, 0, 20<<20)...))
	c := verifier{objects: o}
	read := func() bool {
		c.begin(3)
		for piece := range slices.Chunk(whole, 1_000_003) {
			c.Take(piece)
		}
		return c.ok()
	}
	require.True(t, read())
	whole[12345678]++
	require.False(t, read())
	whole[12345678]--
	whole = whole[1:]
	require.False(t, read())
	require.Regexp(t, `^[0-9a-f]{2}/0000000042$`, string(o.appendKey(nil, 42)))
	require.Regexp(t, `^[0-9a-f]{2}/12345678901$`, string(o.appendKey(nil, 12345678901)))
}

func TestKeysAreCountedInPieces(t *testing.T) {
	page := strings.Repeat("<Contents><Key>a</Key></Contents>", 10)
	for size := 1; size < 40; size++ {
		var k keyCount
		for piece := range slices.Chunk([]byte(page), size) {
			k.Take(piece)
		}
		require.EqualValues(t, 10, k.n, "pieces of %d", size)
	}
}

// TestCompare checks that Compare detects a difference of 3 % despite 1 % of noise and 10 % of
// drift, and rarely reports a difference where there is none.
func TestCompare(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	seen := map[float64]int{}
	const runs = 1000
	for _, gain := range []float64{1, 1.03} {
		for range runs {
			var a, b []float64
			for i := range blocks {
				at := func(turn int) float64 { return (1 + 0.1*float64(4*i+turn)/(4*blocks)) * (1 + 0.01*r.NormFloat64()) }
				a, b = append(a, at(0), at(3)), append(b, gain*at(1), gain*at(2))
			}
			d, ok := Compare(a, b)
			require.True(t, ok)
			if d.Seen {
				seen[gain]++
			}
		}
	}
	require.Less(t, seen[1], runs*3/100)
	require.Greater(t, seen[1.03], runs*9/10)
	_, ok := Compare([]float64{1, 1}, []float64{1, 1})
	require.False(t, ok)
}

// TestLatencyCountsFromScheduledTime checks that the latency of an overdue request is measured from
// its scheduled time, and that no request starts after the end of the load.
func TestLatencyCountsFromScheduledTime(t *testing.T) {
	l := load{rate: 1000, length: time.Hour, begin: time.Now().Add(-time.Second)}
	at, ok := l.next(t.Context(), 500)
	require.True(t, ok)
	require.Equal(t, l.begin.Add(500*time.Millisecond), at)
	_, ok = l.next(t.Context(), 3600*1000)
	require.False(t, ok)
	l.length = time.Second
	_, ok = l.next(t.Context(), 500)
	require.False(t, ok, "what is late is not made up for after the end")
}

func TestProcessCPUTime(t *testing.T) {
	self := []int{os.Getpid()}
	if CheckProcess(self[0]) != nil {
		t.Skip("this system does not tell")
	}
	for before := cpuOf(self); cpuOf(self) == before; { // spin until the CPU time grows
	}
	require.Error(t, CheckProcess(-1))
}
