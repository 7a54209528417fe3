package testenv

import (
	"hash/crc32"
	"math/rand/v2"
	"sync"
	"testing"
)

// Rand returns a generator whose numbers depend only on Seed and the name of the test. It is safe
// for concurrent use.
func Rand(t testing.TB) *rand.Rand {
	t.Helper()
	stream := uint64(crc32.ChecksumIEEE([]byte(t.Name())))
	return rand.New(&lockedSource{source: rand.NewPCG(Seed(t), stream)})
}

type lockedSource struct {
	mu     sync.Mutex
	source rand.Source
}

func (s *lockedSource) Uint64() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.source.Uint64()
}
