package harness

import (
	"hash/crc32"
	"math/rand/v2"
	"sync"
	"testing"

	"minikv/internal/testenv"
)

// Random returns a generator whose numbers depend only on testenv.Seed and the name of the test. It
// is safe for concurrent use.
func Random(t testing.TB) *rand.Rand {
	stream := uint64(crc32.ChecksumIEEE([]byte(t.Name())))
	return rand.New(&lockedSource{source: rand.NewPCG(testenv.Seed(t), stream)})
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
