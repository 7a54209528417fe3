package accesslog

import (
	"context"
	"time"

	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/internal/object"
)

const (
	// unresolvedMax bounds the queue of entries whose bucket has yet to be looked up. When the queue
	// is half full, the lookups start without waiting for the next delivery.
	unresolvedMax = 1000
	// lookupTimeout bounds the bucket lookup that Find performs itself when the queue is full.
	lookupTimeout = 2 * time.Second
)

// Find logs the entry of a request that ended before its bucket's logging configuration was read.
// It queues the entry for a background lookup of the bucket. If the queue is full, Find does the
// lookup itself, so that a flood of requests to other buckets cannot push out a log line.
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

// resolveQueued looks up the buckets of all entries that Find has queued.
func (l *Log) resolveQueued(ctx context.Context) {
	l.mu.Lock()
	entries := l.unresolved
	l.unresolved = nil
	l.mu.Unlock()
	l.resolve(ctx, entries)
}

// resolve looks up the bucket of each entry, and adds the entry to the log if the bucket has
// logging enabled. If the metadata cannot be read, it queues the remaining entries for the next
// attempt.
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
			if err != nil { // usually the bucket does not exist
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
