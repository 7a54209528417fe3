package objectcmd

import "io"

// Totals is the progress of a Run.
type Totals struct {
	// Listing is true while the Run lists objects before it works on any, and Seen counts them.
	Listing bool
	Seen    int64
	// Deleting is true once a sync has copied everything, and deletes what only the target has.
	Deleting bool

	// Found and Finished count the objects of the present work: the copies, or a sync's deletions.
	Found, Finished int64

	Done, Failed int64 // objects
	Deleted      int64 // those of Done that only the target had
	Untouched    int64 // targets that were up to date, or kept
	BytesDone    int64 // the size of the objects of Done

	Bytes, BytesFound int64 // transferred, and known to need a transfer
	BytesCompared     int64 // read from files to compute their ETags

	listed    bool  // the plan has found all objects
	undecided int64 // objects that a sync has yet to compare
}

// AllFound reports whether Found is final.
func (t Totals) AllFound() bool { return t.listed }

// AllBytesFound reports whether BytesFound is final.
func (t Totals) AllBytesFound() bool { return t.listed && t.undecided == 0 }

// tally is the share of one object in the Totals. Run.mu guards it.
type tally struct {
	found, sent int64
	undecided   bool
	closed      bool // a failed request can still be reading its body
}

func (t *Totals) begin() {
	t.Listing, t.listed = false, false
	t.Found, t.Finished = 0, 0
}

func (t *Totals) add(item *Result) {
	t.Found++
	if item.old != nil && item.old.size == item.Size {
		item.tally.undecided = true
		t.undecided++
		return
	}
	t.expect(item, item.Size)
}

// expect sets the bytes that the transfer of an object takes.
func (t *Totals) expect(item *Result, bytes int64) {
	if item.tally.undecided {
		item.tally.undecided = false
		t.undecided--
	}
	t.BytesFound += bytes - item.tally.found
	item.tally.found = bytes
}

func (t *Totals) finish(item *Result) {
	t.expect(item, item.tally.sent)
	item.tally.closed = true
	t.Finished++
	switch {
	case item.Err != nil:
		t.Failed++
	case item.Outcome == unchanged || item.Outcome == Kept:
		t.Untouched++
	case item.Outcome == Deleted:
		t.Done++
		t.Deleted++
	default:
		t.Done++
		t.BytesDone += item.Size
	}
}

func (r *Run) update(change func(*Totals)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change(&r.totals)
	r.Progress(r.totals)
}

// see counts an object of a listing that precedes the work.
func (r *Run) see() {
	r.update(func(t *Totals) {
		t.Listing = true
		t.Seen++
	})
}

// count adds transferred bytes of an object. Those of a failed request are taken back.
func (r *Run) count(item *Result, bytes int64) {
	r.update(func(t *Totals) {
		if !item.tally.closed {
			item.tally.sent += bytes
			t.Bytes += bytes
		}
	})
}

// restart takes back the bytes of an object whose transfer begins again.
func (r *Run) restart(item *Result) {
	r.update(func(t *Totals) {
		t.Bytes -= item.tally.sent
		item.tally.sent = 0
	})
}

// meter reports the bytes that are read from a source.
type meter struct {
	io.Reader
	count func(int64)
}

func (m meter) Read(p []byte) (int, error) {
	n, err := m.Reader.Read(p)
	m.count(int64(n))
	return n, err
}

// metered counts the bytes of a source as progress, and as the size of its Result.
func (r *Run) metered(source io.Reader, item *Result) io.Reader {
	item.Size = 0
	return meter{source, func(n int64) {
		item.Size += n
		r.count(item, n)
	}}
}
