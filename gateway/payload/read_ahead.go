package payload

import (
	"slices"
	"time"

	"minikv/internal/throttle"
	"minikv/proto/metapb"
)

// A few buffers keep the disks and a fast link busy. If a link's delay or rate limits the reads, a
// Reader is far: it reads as much ahead as the link carries in four seconds, and reads stripes
// whole, so that it can choose their pieces.

const (
	// aheadMax is the maximum number of reads that a Reader runs ahead with several volumes, unless it
	// is far.
	aheadMax = 3
	// A Reader is far for the next farReads reads after one that took farReadTime. That is less than
	// 1 MiB takes at 200 Mbit/s.
	farReadTime = 40 * time.Millisecond
	farReads    = 16
	// farBytesMax is the memory up to which a far Reader takes further buffers. Each read has its own
	// connection, which TCP takes many round trips to speed up.
	farBytesMax = 24 << 20
)

var farReadLimits = throttle.WindowLimits{Target: 4 * time.Second, Min: 2 << 20, Start: farBytesMax, Max: farBytesMax}

// readAhead is what a Reader has learned about the links to its volumes.
type readAhead struct {
	linked       bool             // the store has volumes on other nodes
	farLeft      int              // the number of reads for which the Reader stays far
	largeStripes bool             // the latest read was from a stripe that exceeds a large buffer
	window       *throttle.Window // nil until the Reader is far for the first time
}

func hasLinks(l *metapb.Layout) bool {
	return slices.ContainsFunc(l.GetVolumes(), func(v *metapb.VolumeRow) bool { return v.Address != "" })
}

func (a *readAhead) isFar() bool { return a.farLeft > 0 }

func (p *readOp) isOfLargeStripe() bool { return p.id.Coded() && p.blobLen > chunkLarge }

// readFirstOverLinks performs the first read of a large range. If that turns out to be far, the
// next reads begin beside it.
func (r *Reader) readFirstOverLinks(c *chunk) {
	r.head = r.start(c, len(c.buf), false)
	defer r.head.wait()
	if r.head.done == nil {
		return
	}
	near := time.NewTimer(farReadTime)
	defer near.Stop()
	select {
	case <-r.head.done:
	case <-near.C:
		r.links.largeStripes = r.head.p.isOfLargeStripe()
		r.links.becomeFar()
		r.fillAhead()
	}
}

// fillAhead starts as many reads ahead as it may, if memory is free.
func (r *Reader) fillAhead() {
	for r.mayReadAhead() {
		class := r.wantClass()
		paid, ok := r.budget.tryAcquire(&r.holder, int64(chunkSizes[class]))
		if !ok {
			return
		}
		r.ahead = append(r.ahead, r.start(newChunk(class, paid), chunkSizes[class], false))
	}
}

// learn takes note of a completed read.
func (a *readAhead) learn(f *pendingRead) {
	a.largeStripes = f.p.isOfLargeStripe()
	if !a.linked || f.took < farReadTime {
		a.farLeft = max(a.farLeft-1, 0)
		return
	}
	a.becomeFar()
}

func (a *readAhead) becomeFar() {
	a.farLeft = farReads
	if a.window == nil {
		a.window = throttle.NewWindow(farReadLimits)
	}
}

// mayReadAhead reports whether another read may run ahead of the head. Unless the Reader is far,
// only one does until the client has consumed some data, so that a client that disconnects early
// costs little.
func (r *Reader) mayReadAhead() bool {
	switch p := r.budget.pressure(); {
	case r.plan.left == 0 || p >= highPressure || r.slowed || r.stream != nil:
		return false
	case p > 0 || !r.multiVolume:
		return len(r.ahead) < 1
	case r.links.isFar():
		return r.aheadBytes() < r.links.window.Size()
	case r.transferred.Load() == 0:
		return len(r.ahead) < 1
	}
	return len(r.ahead) < aheadMax
}

func (r *Reader) aheadBytes() (n int64) {
	for _, f := range r.ahead {
		n += int64(f.bytes)
	}
	return n
}

// fetchTimed performs a read, and measures it for the read-ahead. window may be nil.
func (r *Reader) fetchTimed(f *pendingRead, window *throttle.Window) {
	if !r.links.linked {
		f.c, f.err = r.s.fetch(r.ctx, f.p, f.c)
		return
	}
	var transfer throttle.Transfer
	if window != nil {
		transfer = window.BeginAnyway(int64(f.bytes))
		defer transfer.Release()
	}
	began := time.Now()
	f.c, f.err = r.s.fetch(r.ctx, f.p, f.c)
	f.took = time.Since(began)
	if window != nil && f.took >= farReadTime { // a read from a near replica says nothing about the links
		transfer.Measure()
	}
}
