package consensus

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"minikv/internal/telemetry/tracing"
	"minikv/internal/throttle"
)

// entryTrace records the spans of a log entry that has sampled commands. No tracing data enters the
// log. A nil entryTrace does nothing.
type entryTrace struct {
	members  []tracing.Span
	proposed time.Time
	commands int64
	bytes    int64
}

// traceEntry starts to trace a group just before it is proposed as an entry of the given size. It
// returns nil if no command of the group is sampled.
func traceEntry(group []*proposal, bytes int) *entryTrace {
	var t *entryTrace
	for _, q := range group {
		if !q.span.Recording() {
			continue
		}
		if t == nil {
			t = &entryTrace{proposed: time.Now(), commands: int64(len(group)), bytes: int64(bytes)}
		}
		t.members = append(t.members, q.span)
		q.span.Step("raft.queue", q.queued, t.proposed)
	}
	return t
}

// end records the entry's spans. It is called when the entry's future is done, before the commands
// get their results.
func (t *entryTrace) end(f applyFuture, err error, appends *appendTimes) {
	if t == nil {
		return
	}
	var r entryResult
	if err == nil {
		r, _ = f.Response().(entryResult)
	}
	entry := tracing.StartShared("raft.entry", t.proposed, t.members).Int("minikv.bytes", t.bytes)
	stored := appends.find(r.index)
	for _, s := range append(t.members, entry) {
		s.Int("minikv.group.size", t.commands)
		if err == nil {
			s.Int("minikv.raft.index", int64(r.index))
			s.Step("raft.commit", t.proposed, r.applyStart)
			s.Step("raft.fsync", stored.start, stored.end)
			s.Step("raft.apply", r.applyStart, r.applyEnd)
		}
	}
	entry.End(err)
}

// appendTimes remembers when the latest entries were written and synced to this node's log.
type appendTimes struct {
	mu     sync.Mutex
	recent [throttle.OverlapMax]appendTime
	next   int
}

type appendTime struct {
	first, last uint64
	start, end  time.Time
}

// add records an append that began at start and has just finished. It does nothing if start is
// zero, as it is while tracing is off.
func (a *appendTimes) add(logs []*raft.Log, start time.Time) {
	if start.IsZero() || len(logs) == 0 {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.recent[a.next] = appendTime{logs[0].Index, logs[len(logs)-1].Index, start, time.Now()}
	a.next = (a.next + 1) % len(a.recent)
}

// find returns the latest append that contained the entry at index, or the zero value if there is
// no record of one.
func (a *appendTimes) find(index uint64) (found appendTime) {
	if a == nil {
		return found
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, t := range a.recent {
		if t.first <= index && index <= t.last && t.start.After(found.start) {
			found = t
		}
	}
	return found
}
