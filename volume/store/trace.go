package store

import (
	"time"

	"minikv/internal/telemetry/tracing"
)

// groupTrace records the spans of a batch that has records of sampled requests.
type groupTrace struct {
	members        []tracing.Span
	start, written time.Time
}

// add records the span of a record's request if it is sampled. The caller must hold the log's lock.
func (t *groupTrace) add(s tracing.Span) {
	if s.Recording() {
		t.members = append(t.members, s)
	}
}

// now returns the current time if the batch is traced, and the zero time otherwise.
func (t *groupTrace) now() time.Time {
	if len(t.members) == 0 {
		return time.Time{}
	}
	return time.Now()
}

// endTrace records the write and fsync spans of a batch. It is called after the commit, before the
// writers are woken.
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
