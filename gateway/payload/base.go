package payload

import (
	"crypto/rand"
	"encoding/binary"
	"sync"

	"minikv/internal/object"
)

// runsPerPrefix is the number of consecutive runs whose ids share one random prefix.
const runsPerPrefix = 1 << 16

// baseGenerator generates the base ids of runs. Of an id's 96 bits, the first 80 are a random
// prefix that 65,536 runs share, and the last 16 are a sequence number. Consecutive runs thus have
// adjacent rows in the metadata, which makes looking up and inserting those rows much cheaper than
// with fully random ids. Collisions stay unlikely, because a prefix only has to differ from the
// other prefixes.
type baseGenerator struct {
	mu    sync.Mutex
	block [12]byte
	used  uint32 // ids issued with the current prefix; at 0, next draws a new prefix
}

func (b *baseGenerator) next(pool uint8) object.RunBase {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.used == 0 {
		rand.Read(b.block[:10]) // crypto/rand.Read never returns an error
	}
	binary.BigEndian.PutUint16(b.block[10:], uint16(b.used))
	b.used = (b.used + 1) % runsPerPrefix
	return object.NewRunBase(pool, b.block)
}
