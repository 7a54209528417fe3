package accesslog

import (
	"context"
	"time"

	"minikv/gateway/iam"
	"minikv/gateway/objects"
	"minikv/internal/object"
)

const (
	// unresolvedMax bounds the requests whose bucket is still to be looked up. The lookups start at
	// half.
	unresolvedMax = 1000
	// lookupTimeout bounds the lookup that a request makes itself when that list is full.
	lookupTimeout = 2 * time.Second
)

// Find takes the entry of a request that ended before its bucket was looked at. If the lookups are
// behind, it makes this one itself, so that requests to other buckets never displace a line.
func (l *Log) Find(e *Entry) {
	l.mu.Lock()
	queued := len(l.unresolved) < unresolvedMax
	if queued {
		l.unresolved = append(l.unresolved, *e)
	}
	if len(l.unresolved) >= unresolvedMax/2 {
		l.wakeUp()
	}
	l.mu.Unlock()
	if !queued {
		ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
		defer cancel()
		l.resolve(ctx, []Entry{*e})
	}
}

// resolveQueued looks up the buckets of all entries that wait for it.
func (l *Log) resolveQueued(ctx context.Context) {
	l.mu.Lock()
	entries := l.unresolved
	l.unresolved = nil
	l.mu.Unlock()
	l.resolve(ctx, entries)
}

// resolve adds the entries of buckets that have logs. When the metadata can't be read, the rest
// waits for the next attempt.
func (l *Log) resolve(ctx context.Context, entries []Entry) {
	found := map[string]*objects.Terms{}
	for i := range entries {
		e := &entries[i]
		terms, known := found[e.Bucket]
		if !known {
			terms = new(objects.Terms)
			_, err := l.cfg.Objects.Bucket(ctx, objects.Ask{Who: iam.Service, Action: iam.ListBucket, Bucket: object.Bucket(e.Bucket), Terms: terms})
			if err != nil && retryable(err) {
				l.requeue(entries[i:])
				return
			}
			if err != nil { // most often there is none
				terms = new(objects.Terms)
			}
			found[e.Bucket] = terms
		}
		if terms.Logging.Bucket != "" {
			e.Owner = terms.Owner
			l.Add(terms.Logging, e)
		}
	}
}

func (l *Log) requeue(entries []Entry) {
	l.mu.Lock()
	defer l.mu.Unlock()
	room := min(len(entries), unresolvedMax-len(l.unresolved))
	l.unresolved = append(l.unresolved, entries[:room]...)
	if room < len(entries) {
		l.countLost(uint64(len(entries) - room))
	}
}
