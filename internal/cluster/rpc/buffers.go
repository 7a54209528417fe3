package rpc

import (
	"math/bits"
	"sync"

	"google.golang.org/grpc/mem"
)

// bufferPool holds the buffers for all messages, including gRPC's receive buffers. gRPC's own pool
// clears every buffer that it returns, which costs an extra pass over each blob. bufferPool does
// not, so the user of a buffer must overwrite it before reading it.
type bufferPool struct {
	classes [classMax + 1]sync.Pool // indexed by size class
}

// A buffer of size class k has the capacity 2^k + frameHeaderLen, so that a frame header fits in.
const (
	classMin = 8  // smaller buffers are not worth a class of their own
	classMax = 20 // 2^classMax is FrameMax
)

var buffers bufferPool

var _ mem.BufferPool = &buffers

func classOf(n int) int { return max(bits.Len(uint(max(n-frameHeaderLen, 1)-1)), classMin) }

// Get returns a buffer of n bytes whose content is undefined.
func (p *bufferPool) Get(n int) *[]byte {
	k := classOf(n)
	if k > classMax {
		b := make([]byte, n)
		return &b
	}
	if b, ok := p.classes[k].Get().(*[]byte); ok {
		*b = (*b)[:n]
		return b
	}
	b := make([]byte, n, 1<<k+frameHeaderLen)
	return &b
}

// Put returns an unused buffer to the pool. A buffer whose capacity matches no size class is left
// to the garbage collector.
func (p *bufferPool) Put(b *[]byte) {
	n := cap(*b)
	if k := classOf(n); k <= classMax && n == 1<<k+frameHeaderLen {
		p.classes[k].Put(b)
	}
}
