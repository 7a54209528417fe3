package consensus

import "sync/atomic"

// backlog counts the entries or appends that one goroutine has sent and that have no outcome yet.
type backlog struct {
	count, bytes atomic.Int64
	fell         chan struct{} // has capacity 1; receives a value after each outcome
}

func newBacklog() *backlog { return &backlog{fell: make(chan struct{}, 1)} }

func (b *backlog) add(bytes int) {
	b.count.Add(1)
	b.bytes.Add(int64(bytes))
}

func (b *backlog) remove(bytes int) {
	b.bytes.Add(-int64(bytes))
	b.count.Add(-1)
	select {
	case b.fell <- struct{}{}:
	default:
	}
}
