package store

import (
	"time"

	"minikv/internal/tracing"
)

// groupTrace records the spans of a batch that has records of sampled requests.
type groupTrace struct {
	members        []tracing.Span
	start, written time.Time
}

// add is called with the log's lock, for each record.
func (t *groupTrace) add(s tracing.Span) {
	if s.Recording() {
		t.members = append(t.members, s)
	}
}

// now returns the time if the batch is traced.
func (t *groupTrace) now() time.Time {
	if len(t.members) == 0 {
		return time.Time{}
	}
	return time.Now()
}

// endTrace is called when the batch is written and perhaps synced, before its writers are woken.
func (g *batch) endTrace(durable bool, err error) {
	t := g.trace
	g.trace = (groupTrace{})
	if len(t.members) == 0 {
		return
	}
	end := time.Now()
	shared := tracing.StartShared("volume.group_commit", t.start, t.members).Int("minikv.bytes", int64(g.used))
	for _, s := range append(t.members, shared) {
		s.Int("minikv.group.size", int64(len(g.entries)))
		s.Step("volume.write", t.start, t.written)
		if durable || err != nil {
			s.Step("volume.fsync", t.written, end)
		}
	}
	shared.End(err)
}
