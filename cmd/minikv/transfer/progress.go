package transfer

import (
	"context"
	"io"
	"sync/atomic"
)

// Progress describes how far a run has advanced.
type Progress struct {
	Bucket         string
	Comparing      bool  // the run is only comparing, not copying
	Listed, Copied int64 // numbers of objects, summed over all buckets
	Done           int64 // bytes that the current pass has copied or skipped
	Total          int64 // bytes in the source, as far as Count has listed it
	Counted        bool  // Count has finished, so Total is complete
}

// Progress returns the current progress. It may be called concurrently with Run.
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

// Count lists the source to compute Progress.Total. It is meant to run concurrently with Run, whose
// own listing is never far ahead of the copying. Count stops silently at an error, because Run
// reports listing errors.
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

// keyProgress adds the bytes of one key to the run's progress. It adds no more than the size of the
// key's objects, even if they are read more than once.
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

// end adds the key's remaining bytes, which did not have to be read, to the progress.
func (s *keyProgress) end() { s.done.Add(s.left.Swap(0)) }

// countingReader adds the bytes that are read from it to a keyProgress.
type countingReader struct {
	io.ReadCloser
	progress *keyProgress
}

func (c countingReader) Read(b []byte) (int, error) {
	n, err := c.ReadCloser.Read(b)
	c.progress.add(int64(n))
	return n, err
}
