package kv

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/vfs"
)

// model runs random operations on a store and on a map.
type model struct {
	t      *testing.T
	random *rand.Rand
	rows   map[string]string
}

// TestBatchesBehaveLikeAMap also covers the key filter, which is rebuilt many times (K1, K5).
func TestBatchesBehaveLikeAMap(t *testing.T) {
	for seed := range uint64(10) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			m := model{t, rand.New(rand.NewPCG(seed, 0)), map[string]string{}}
			fs := vfs.NewMem()
			for range 3 {
				d := open(t, fs, "db")
				d.SetHints(Hints{Filtered: []byte("ab\xff"), Separate: []byte("b\xff")})
				for range 20 {
					m.runBatch(d.NewBatch())
					m.checkRange(d, nil, nil)
				}
				require.NoError(t, d.Flush())
				require.NoError(t, d.Close())
			}
		})
	}
}

func (m *model) key() []byte {
	const spaces = "\x00abc\xff"
	key := []byte{spaces[m.random.IntN(len(spaces))]}
	for range m.random.IntN(4) {
		key = append(key, byte(m.random.IntN(6)*51))
	}
	return key
}

func (m *model) bounds() (lower, upper []byte) {
	for string(lower) >= string(upper) {
		lower, upper = m.key(), m.key()
	}
	return lower, upper
}

func (m *model) runBatch(b *Batch) {
	before := maps.Clone(m.rows)
	for range m.random.IntN(400) {
		m.step(b)
	}
	if m.random.IntN(5) == 0 {
		m.rows = before
		require.NoError(m.t, b.Close())
		return
	}
	require.NoError(m.t, b.Commit())
}

func (m *model) step(b *Batch) {
	key := m.key()
	switch n := m.random.IntN(300); {
	case n == 0:
		lower, upper := m.bounds()
		require.NoError(m.t, b.DeleteRange(lower, upper))
		maps.DeleteFunc(m.rows, func(k, _ string) bool { return within(k, lower, upper) })
	case n < 4:
		lower, upper := m.bounds()
		m.checkRange(b, lower, upper)
	case n < 130:
		value := fmt.Sprintf("%08x", m.random.Uint32())[:m.random.IntN(8)]
		require.NoError(m.t, b.Set(key, []byte(value)))
		m.rows[string(key)] = value
	case n < 170:
		require.NoError(m.t, b.Delete(key))
		delete(m.rows, string(key))
	default:
		m.checkKey(b, key)
	}
}

func (m *model) checkKey(b *Batch, key []byte) {
	want, present := m.rows[string(key)]
	require.False(m.t, b.Absent(key) && present, "%q", key)
	for _, get := range []func(dst, key []byte) ([]byte, bool, error){b.Get, b.Seek} {
		value, found, err := get([]byte("dst"), key)
		if err != nil || found != present || string(value) != "dst"+want {
			m.t.Fatalf("%q: got %q, %t, %v; want %q, %t", key, value, found, err, "dst"+want, present)
		}
	}
}

func (m *model) checkRange(r Reader, lower, upper []byte) {
	want := maps.Clone(m.rows)
	maps.DeleteFunc(want, func(k, _ string) bool { return !within(k, lower, upper) })
	it, err := r.Iter(lower, upper)
	require.NoError(m.t, err)
	got := map[string]string{}
	for ok := it.First(); ok; ok = it.Next() {
		value, err := it.Value()
		if err != nil {
			m.t.Fatal(err)
		}
		got[string(it.Key())] = string(value)
	}
	require.NoError(m.t, it.Close())
	require.Equal(m.t, want, got)
}

func within(key string, lower, upper []byte) bool {
	return key >= string(lower) && (upper == nil || key < string(upper))
}
