package transfer

import (
	"context"
	"io"
	"sync/atomic"
)

// Progress is how far a run is.
type Progress struct {
	Bucket         string
	Comparing      bool  // and not copying
	Listed, Copied int64 // objects of all buckets
	Done           int64 // bytes of this pass that were copied, or need not be
	Total          int64 // bytes that the source has, as far as Count got
	Counted        bool  // it got to the end
}

// Progress may be asked while Run runs.
func (t *Transfer) Progress() Progress {
	r := t.r
	a := Progress{Comparing: r.Verify || r.DryRun || r.comparing.Load(), Done: r.done.Load(), Counted: r.counted.Load()}
	a.Total = max(r.total.Load(), a.Done)
	if p := r.current.Load(); p != nil {
		a.Bucket = p.to
	}
	for _, p := range r.buckets() {
		p.updateSums(func(s *Sums) { a.Listed, a.Copied = a.Listed+s.Objects, a.Copied+s.Copied })
	}
	return a
}

// Count lists the source beside Run, which is never far ahead of what it copies, so that Progress
// has a total. What is wrong with the lists, Run says.
func (t *Transfer) Count(ctx context.Context) {
	for _, p := range t.r.buckets() {
		for e, err := range t.r.from.List(ctx, p.from, p.prefix, t.r.Versions) {
			if err != nil {
				return
			}
			if !e.Marker {
				t.r.total.Add(e.Size)
			}
		}
	}
	t.r.counted.Store(ctx.Err() == nil)
}

// keyProgress is what a key has of the bytes that are to be done. Bytes may be read more than once.
type keyProgress struct {
	done *atomic.Int64
	left atomic.Int64
}

func (r *run) newKeyProgress(entries []Entry) *keyProgress {
	s := &keyProgress{done: &r.done}
	for _, e := range entries {
		if !e.Marker {
			s.left.Add(e.Size)
		}
	}
	return s
}

func (s *keyProgress) add(n int64) {
	for {
		left := s.left.Load()
		if n = min(n, left); s.left.CompareAndSwap(left, left-n) {
			s.done.Add(n)
			return
		}
	}
}

// end counts what did not have to be read.
func (s *keyProgress) end() { s.done.Add(s.left.Swap(0)) }

// countingReader adds up what is read.
type countingReader struct {
	io.ReadCloser
	progress *keyProgress
}

func (c countingReader) Read(b []byte) (int, error) {
	n, err := c.ReadCloser.Read(b)
	c.progress.add(int64(n))
	return n, err
}
