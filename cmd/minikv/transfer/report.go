package transfer

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Sums holds the counters of one bucket. The fields from Copied to OtherETag accumulate over the
// whole run. The others describe the last pass.
type Sums struct {
	From string `json:"from"`
	To   string `json:"to"`

	Copied      int64 `json:"copied"`
	CopiedBytes int64 `json:"copied_bytes"`
	Deleted     int64 `json:"deleted"`
	Updated     int64 `json:"updated"`    // updated properties and copied delete markers
	OtherETag   int64 `json:"other_etag"` // copies that could not keep the source's ETag

	Objects  int64 `json:"objects"` // objects in the source, or versions with Options.Versions
	Bytes    int64 `json:"bytes"`
	Equal    int64 `json:"equal"` // number of keys that are equal on both sides
	Missing  int64 `json:"missing"`
	Differ   int64 `json:"differ"`
	Changed  int64 `json:"changed_here"`
	OnlyHere int64 `json:"only_here"`
	Failed   int64 `json:"failed"`

	// MissingBytes is the size of the missing keys. It is set only for MinIO's data folder.
	MissingBytes int64 `json:"missing_bytes,omitempty"`

	// changing counts the keys that changed while the pass handled them. doneBefore is
	// Copied+Deleted+Updated at the start of the pass.
	changing, doneBefore int64
}

// Report is the result of a run.
type Report struct {
	// Equal is true if the target has everything that the source has, except for accepted losses.
	Equal   bool    `json:"equal"`
	Seconds float64 `json:"seconds"`
	Buckets []Sums  `json:"buckets"`
	Losses  []Loss  `json:"losses"`
}

// pair holds the state of the transfer of one source bucket to one target bucket.
type pair struct {
	from, to, prefix string

	mu   sync.Mutex
	sums Sums

	objectLosses  losses // found by the last pass
	writeLosses   losses // from failed writes in the last pass that was not read-only
	settingLosses losses
	sourceLosses  losses // found while the settings in MinIO's data folder were read
	postponed     losses // settings that read-through writes after the objects

	source string // the sourceID of the source bucket
	record *record

	prepared  bool
	settled   bool        // the settings that are written after the objects are in place
	confirmed bool        // the final comparison is done
	absent    bool        // the target bucket does not exist
	deferred  atomic.Bool // the last pass left work for another pass
	// blocked is set if the last pass skipped versions because versioning is suspended in the target.
	blocked atomic.Bool
	// settingsUnread means that drives.cautiousSettings stands in for the source's settings.
	settingsUnread bool
	// unfinished means that another run has to copy keys of MinIO's data folder.
	unfinished bool

	// settingSync.updatePair derives the following fields from the settings of both buckets.
	sourceVersions, mayHaveVersions, targetUnversioned bool
	targetSuspended, ownsVersioning, defaultsToKMS     bool
	sourceLocks, targetLocks                           bool // the bucket may have object lock
	// lacksBlock and lacksDeny are true if the target lacks a public access block or a Deny statement
	// that may restrict access at the source.
	lacksBlock, lacksDeny bool

	partial map[string]partialSetting // by property name
	// etagMismatches counts consecutive objects whose ETag could not be reproduced, at index 0 for
	// single-part objects and at index 1 for multipart objects. See etagMismatchMax.
	etagMismatches [2]atomic.Int64

	encryptionsMu sync.Mutex
	encryptions   map[Encryption]encryptionChoice
}

// partialSetting describes a setting of which the target has stored only a part. The run does not
// write the same document again.
type partialSetting struct{ want, reason string }

func (p *pair) updateSums(f func(*Sums)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f(&p.sums)
}

func (p *pair) count(d difference) {
	p.updateSums(func(s *Sums) {
		switch d {
		case equal:
			s.Equal++
		case missing:
			s.Missing++
		case outdated:
			s.Differ++
		case changedByClient:
			s.Changed++
		}
	})
}

// beginPass resets the counters and losses that describe a single pass.
func (p *pair) beginPass() {
	p.objectLosses.reset()
	p.updateSums(func(s *Sums) {
		*s = Sums{
			From: p.from, To: p.to, Copied: s.Copied, CopiedBytes: s.CopiedBytes, Deleted: s.Deleted, OtherETag: s.OtherETag,
			Updated: s.Updated, doneBefore: s.Copied + s.Deleted + s.Updated,
		}
	})
}

// idle reports whether the last pass found nothing to do and had no failures.
func (s *Sums) idle() bool {
	return s.Copied+s.Deleted+s.Updated == s.doneBefore && s.changing+s.Failed == 0
}

// inSync reports whether the last pass counted no missing, differing, changed or failed keys.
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
