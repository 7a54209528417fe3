package transfer

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Sums are those of a bucket. What was done adds up; the rest is what the last pass saw.
type Sums struct {
	From string `json:"from"`
	To   string `json:"to"`

	Copied      int64 `json:"copied"`
	CopiedBytes int64 `json:"copied_bytes"`
	Deleted     int64 `json:"deleted"`
	Updated     int64 `json:"updated"`    // properties of copies, and delete markers
	OtherETag   int64 `json:"other_etag"` // copied, but their ETags could not be kept

	Objects  int64 `json:"objects"` // of the source; versions, if these are copied
	Bytes    int64 `json:"bytes"`
	Equal    int64 `json:"equal"` // keys
	Missing  int64 `json:"missing"`
	Differ   int64 `json:"differ"`
	Changed  int64 `json:"changed_here"`
	OnlyHere int64 `json:"only_here"`
	Failed   int64 `json:"failed"`

	changing, doneBefore int64 // changed while they were copied; what was done when the pass began
}

// Report is how a run ended.
type Report struct {
	Equal   bool    `json:"equal"` // everything that the source has, except for accepted losses
	Seconds float64 `json:"seconds"`
	Buckets []Sums  `json:"buckets"`
	Losses  []Loss  `json:"losses"`
}

// pair is a bucket on both sides.
type pair struct {
	from, to, prefix string

	mu   sync.Mutex
	sums Sums

	objectLosses  losses // that the last pass saw
	writeLosses   losses // that the target refused in the last pass that wrote
	settingLosses losses
	postponed     losses // settings that read-through copies after the objects

	source string // see sourceID
	record *record

	prepared  bool
	settled   bool        // the settings that wait for the objects are written
	confirmed bool        // the final comparison is done
	absent    bool        // the target bucket does not exist
	deferred  atomic.Bool // the pass has left something to the next one
	blocked   atomic.Bool // the pass has left versions, because versioning is suspended in the target

	// What the settings showed; see settingSync.learn.
	sourceVersions, mayHaveVersions, targetUnversioned bool
	targetSuspended, ownsVersioning, defaultsToKMS     bool
	sourceLocks, targetLocks                           bool // the bucket may have object lock
	lacksBlock, lacksDeny                              bool // the target lacks what limits access at the source

	partial        map[string]partialSetting // by name of the property
	etagMismatches [2]atomic.Int64           // see etagMismatchMax: of objects in one piece, and of those in parts

	encryptionsMu sync.Mutex
	encryptions   map[Encryption]encryptionChoice
}

// partialSetting is a setting of which the target has stored only a part. It is not written again.
type partialSetting struct{ want, reason string }

func (p *pair) updateSums(f func(*Sums)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f(&p.sums)
}

// beginPass forgets what the last pass saw.
func (p *pair) beginPass() {
	p.objectLosses.reset()
	p.updateSums(func(s *Sums) {
		*s = Sums{
			From: p.from, To: p.to, Copied: s.Copied, CopiedBytes: s.CopiedBytes, Deleted: s.Deleted, OtherETag: s.OtherETag,
			Updated: s.Updated, doneBefore: s.Copied + s.Deleted + s.Updated,
		}
	})
}

// idle says that the pass had nothing to do.
func (s *Sums) idle() bool {
	return s.Copied+s.Deleted+s.Updated == s.doneBefore && s.changing+s.Failed == 0
}

// inSync says that the target has what the source has.
func (s *Sums) inSync() bool { return s.Missing+s.Differ+s.Changed+s.Failed+s.changing == 0 }

func (r *run) result(took time.Duration) *Report {
	a := &Report{Seconds: took.Seconds(), Buckets: []Sums{}, Losses: r.losses()}
	for _, p := range r.buckets() {
		p.updateSums(func(s *Sums) { a.Buckets = append(a.Buckets, *s) })
	}
	a.Equal = !slices.ContainsFunc(a.Buckets, func(s Sums) bool { return !s.inSync() }) &&
		!slices.ContainsFunc(a.Losses, func(l Loss) bool { return !l.Accepted })
	return a
}
