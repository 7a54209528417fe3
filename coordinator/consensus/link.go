package consensus

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"minikv/internal/cluster/election"
	"minikv/internal/throttle"
)

// Raft puts up to appendEntriesMax entries into an append, whatever their size. That is too little
// for a long link if they are small, and too much for a thin one if they are large. The leader's
// transport therefore sizes the appends itself, for each follower.
const (
	appendBytesMin   = groupBytesMax
	appendBytesFirst = 1 << 20 // the limit until the link has been measured
	// extendedEntriesMax bounds the time for which applying one append keeps the follower's main loop
	// from answering heartbeats.
	extendedEntriesMax = 1024
	// The limit on bytes doubles if a large append takes less than appendQuick beyond the round trip,
	// and halves if an append takes more than appendSlow.
	appendQuick = 200 * time.Millisecond
	appendSlow  = 500 * time.Millisecond
	// appendsInFlight is the window of a follower that is near or has a slow disk. It stores each
	// append with a sync of its own, so more would only queue up there in smaller batches.
	appendsInFlight = 2
)

// link is what a leader knows about the connection to one follower, in one term.
type link struct {
	beats     *sync.WaitGroup // links.beats
	election  election.Timeout
	bytesMax  int              // the upper limit of bytes
	roundTrip throttle.Latency // of heartbeats
	stored    throttle.Latency // of appends with entries

	mu      sync.Mutex // guards the fields below
	bytes   int        // the limit on the entries of one append; a single entry may exceed it
	matches bool       // the follower has accepted the latest append
	last    uint64     // the last entry of the latest append that it has accepted
	contact
}

// links holds the links of the latest term in which this node was the leader.
type links struct {
	beats    sync.WaitGroup // the goroutines of heartbeats, which end when the transport is closed
	election election.Timeout
	bytesMax int

	mu   sync.Mutex // guards the fields below
	term uint64
	all  map[raft.ServerID]*link
}

// to returns the link to a follower for a message of the given term.
func (s *links) to(id raft.ServerID, term uint64) *link {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.all == nil || term > s.term {
		s.term, s.all = term, map[raft.ServerID]*link{}
	}
	if s.all[id] == nil {
		most := max(s.bytesMax, appendBytesFirst)
		s.all[id] = &link{beats: &s.beats, election: s.election, bytesMax: most, bytes: appendBytesFirst}
	}
	return s.all[id]
}

// limit returns the limit on the bytes of an append, and whether the follower is likely to accept
// the next one.
func (l *link) limit() (bytes int, matches bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.bytes, l.matches
}

func (l *link) lastAccepted() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.last
}

// answered records the outcome of an append.
func (l *link) answered(a *raft.AppendEntriesRequest, took time.Duration, accepted bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.matches = accepted
	if !accepted {
		return
	}
	l.last = lastEntryOf(a)
	bytes := entriesBytes(a.Entries)
	if bytes == 0 {
		return
	}
	l.stored.Observe(took)
	switch transfer := took - l.roundTrip.Least(); {
	case transfer > appendSlow:
		l.bytes = max(l.bytes/2, appendBytesMin)
	case transfer < appendQuick && bytes >= l.bytes/2:
		l.bytes = min(l.bytes*2, l.bytesMax)
	}
}

// hasRoom reports whether another append may follow those in flight. The window has as many as the
// follower can store during a round trip.
func (l *link) hasRoom(inFlight *backlog) bool {
	appends := inFlight.count.Load()
	if appends < appendsInFlight {
		return true
	}
	roundTrip := l.roundTrip.Least()
	each := max(throttle.OverlapGap, l.stored.Least()-roundTrip)
	window := min(appendsInFlight+int64(roundTrip/each), throttle.OverlapMax)
	bytes, _ := l.limit()
	return appends < window && inFlight.bytes.Load() < int64(bytes)
}

func entriesBytes(entries []*raft.Log) (bytes int) {
	for _, e := range entries {
		bytes += logBytes(e)
	}
	return bytes
}

// fitting returns how many of the entries fit into one append, which is at least one if there are
// any.
func (l *link) fitting(entries []*raft.Log) int {
	room, _ := l.limit()
	for i, e := range entries {
		if room -= logBytes(e); room < 0 {
			return max(i, 1)
		}
	}
	return len(entries)
}

// extend adds further entries of the log to a full request, as far as the link allows. a must be
// Raft's own request, because Raft takes from it which entries were sent.
func (l *link) extend(a *raft.AppendEntriesRequest, log *logStore) {
	if len(a.Entries) < appendEntriesMax {
		return
	}
	room, matches := l.limit()
	last, err := log.LastIndex()
	if err != nil || !matches {
		return
	}
	entries := a.Entries
	room -= entriesBytes(entries)
	for i := lastEntryOf(a) + 1; i <= last && room > 0 && len(entries) < extendedEntriesMax; i++ {
		e := new(raft.Log)
		if log.GetLog(i, e) != nil {
			break // Raft meets the same error with its next request
		}
		if room -= logBytes(e); room >= 0 {
			entries = append(entries, e)
		}
	}
	if len(entries) == len(a.Entries) {
		return
	}
	// A node stores a newer term before it accepts entries from another leader. If the term is
	// unchanged, the entries are therefore those of the leader that made the request.
	if term, err := log.term(); err == nil && term == a.Term {
		a.Entries = entries
	}
}

// cut removes the entries from a that do not fit into one append. Like extend, it needs Raft's own
// request.
func (l *link) cut(a *raft.AppendEntriesRequest) {
	n := l.fitting(a.Entries)
	clear(a.Entries[n:]) // frees them while the append is on its way
	a.Entries = a.Entries[:n]
}
