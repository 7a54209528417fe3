package payload

import "sync"

// Buffer sizes in bytes. An upload starts with small buffers, and takes larger ones once its client
// has sent enough data.
const (
	chunkTiny   = 4 << 10
	chunkSmall  = 64 << 10
	chunkMiddle = 256 << 10
	chunkLarge  = 1 << 20
	// chunkSealed is the size for reading 1 MiB of encrypted data. It holds 17 encrypted blocks, and
	// one more block of space for decrypting them within the buffer (see sealedLayout).
	chunkSealed = chunkLarge + 2*blockBytes
	// chunkStripe holds a whole blob of the default size, also an encrypted one, and its padding.
	chunkStripe = 4<<20 + 2*blockBytes
)

var chunkSizes = [...]int{chunkTiny, chunkSmall, chunkMiddle, chunkLarge, chunkSealed, chunkStripe}

// A size class is an index into chunkSizes.
const (
	classLarge  = 3
	classSealed = 4
	classStripe = 5
)

// chunk is a pooled buffer whose size is charged to a Budget.
type chunk struct {
	buf   []byte // always has the full length of its size class
	class uint8
	paid  grant
}

var chunkPools [len(chunkSizes)]sync.Pool

// newChunk takes a buffer of a size class from its pool. paid is the grant that the caller has
// acquired for it.
func newChunk(class int, paid grant) *chunk {
	c, _ := chunkPools[class].Get().(*chunk)
	if c == nil {
		c = &chunk{buf: make([]byte, chunkSizes[class]), class: uint8(class)}
	}
	c.paid = paid
	return c
}

// release returns the buffer to its pool and its bytes to the budget.
func (c *chunk) release() {
	paid := c.paid
	c.paid = grant{}
	chunkPools[c.class].Put(c)
	paid.release()
}

// abandon returns the bytes to the budget but leaves the buffer to the garbage collector, because a
// volume may still be using it.
func (c *chunk) abandon() { c.paid.release() }

// replace returns a new chunk of the same size class that takes over c's grant. c's buffer is left
// to the garbage collector.
func (c *chunk) replace() *chunk { return newChunk(int(c.class), c.paid) }

// shrink exchanges c for a chunk of a smaller size class, and returns the difference to the budget.
func (c *chunk) shrink(class int) *chunk {
	paid := c.paid.shrink(int64(chunkSizes[class]))
	c.paid = grant{}
	chunkPools[c.class].Put(c)
	return newChunk(class, paid)
}

// classFor returns the smallest size class that holds n bytes, or classLarge if n is larger.
func classFor(n int) int {
	for class, size := range chunkSizes[:classLarge] {
		if n <= size {
			return class
		}
	}
	return classLarge
}

// fillClass returns the size class for the next buffer of a blob. got is the number of bytes of the
// body read so far, and rem is the number that the blob still needs. Buffers start small, so that a
// client that sends little data holds little memory, and they never exceed rem by 64 KiB or more.
func fillClass(got uint64, rem int) int {
	top := classLarge
	switch {
	case got < chunkSmall:
		top = 1
	case got < 512<<10:
		top = 2
	}
	if rem <= chunkSmall {
		return min(classFor(rem), top)
	}
	for top > 1 && chunkSizes[top] > rem {
		top--
	}
	return top
}
