package ops

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"io"
	"maps"
	"reflect"
	"slices"
	"time"

	"minikv/internal/errs"
	"minikv/internal/saved"
)

// Bounds, in bytes.
const (
	RequestMax = 1 << 20
	AnswerMax  = 16 << 20
	EventMax   = 1 << 20
	ChunkMax   = 256 << 10 // one piece of Bytes
)

// TimeoutDefault is the deadline of operations that name none.
const TimeoutDefault = 30 * time.Second

// JobMax is a deadline for jobs that go through everything there is.
const JobMax = 7 * 24 * time.Hour

// Kind of an operation.
type Kind int

const (
	Ask   Kind = iota // changes nothing and answers one value
	Do                // changes something and answers one value
	Job               // goes on for long: tells of its progress, then answers one value
	Bytes             // answers bytes, and changes nothing
)

// Place is where an operation runs.
type Place int

const (
	Leader  Place = iota // on the coordinator that leads
	Here                 // on the node that was asked
	Gateway              // on the node that was asked, which must have an open gateway
)

// Spec says what is known of an operation without its types.
type Spec struct {
	Name    string // topic/verb; the path below /admin/v1/
	Kind    Kind
	Place   Place
	Timeout time.Duration // 0: TimeoutDefault
	Stream  bool          // a Job that reports live events until its client leaves
	Right   string        // the policy action that lets users of root's account call it; "": root only

	// ChangesLayout has the node that was asked read the layout afterwards, so that its next
	// request sees the change.
	ChangesLayout bool

	Description string       // for the reference manual
	Event       reflect.Type // of the events of a Job
}

// PerBucket reports whether Right is granted for single buckets. Then the users of every account
// may call the operation, and its handler authorizes each bucket that it touches.
func (s Spec) PerBucket() bool {
	switch s.Right {
	case RightUndoRead, RightUndoRestore, RightUndoConfigure, RightGetBucketTarget, RightSetBucketTarget:
		return true
	}
	return false
}

// Repeatable says that doing it twice is doing it once.
func (s Spec) Repeatable() bool { return s.Kind == Ask }

// specsByName has the operations that newOp has made, by name.
var specsByName = map[string]Spec{}

// Find finds an operation by its name.
func Find(name string) (Spec, bool) {
	s, ok := specsByName[name]
	return s, ok
}

// All returns the operations in the order of their names.
func All() []Spec {
	return slices.SortedFunc(maps.Values(specsByName), func(a, b Spec) int { return cmp.Compare(a.Name, b.Name) })
}

// Op is an operation that takes a Q and answers an A, both JSON.
type Op[Q, A any] struct{ Spec }

// None is a request or an answer that says nothing.
type None struct{}

// newOp declares an operation.
func newOp[Q, A any](s Spec) Op[Q, A] {
	if _, taken := specsByName[s.Name]; taken {
		panic("ops: " + s.Name + " is declared twice")
	}
	s.Timeout = cmp.Or(s.Timeout, TimeoutDefault)
	specsByName[s.Name] = s
	return Op[Q, A]{s}
}

// Sink takes what an operation gives before its answer. Calls come one at a time, from one
// goroutine.
type Sink interface {
	Event(event []byte) error // of a Job: one line of JSON
	Chunk(data []byte) error  // of Bytes; not kept
}

// Progress tells of a job; v is marshaled as JSON. Its error ends the job: no one listens any more.
// It may be called by one goroutine at a time.
type Progress func(v any) error

// ProgressEvery is the time between two reports of a job's totals.
const ProgressEvery = time.Second

// Throttled returns a Progress for totals. It drops what comes within ProgressEvery of the last
// report.
func (p Progress) Throttled() Progress {
	var last time.Time
	return func(v any) error {
		if time.Since(last) < ProgressEvery {
			return nil
		}
		last = time.Now()
		return p(v)
	}
}

// Handler does an operation.
type Handler struct {
	Spec Spec
	run  func(ctx context.Context, request []byte, sink Sink) ([]byte, error)
}

// checker requests can say what is wrong with them.
type checker interface{ Check() error }

// Handle makes a Handler of a function. A request whose *Q has Check() error is
// checked before f sees it.
func (o Op[Q, A]) Handle(f func(ctx context.Context, q *Q, progress Progress) (*A, error)) Handler {
	return Handler{Spec: o.Spec, run: func(ctx context.Context, request []byte, sink Sink) ([]byte, error) {
		q := new(Q)
		if err := decode(o.Name, request, q); err != nil {
			return nil, err
		}
		a, err := f(ctx, q, func(v any) error { return sendEvent(o.Name, sink, v) })
		if err != nil {
			return nil, err
		}
		b, err := json.Marshal(a)
		if err == nil && len(b) > AnswerMax {
			err = errs.E(o.Name, errs.LimitExceeded, "the response has %d bytes; at most %d are allowed", len(b), AnswerMax)
		}
		return b, err
	}}
}

// HandleBytes makes a Handler of a function that writes.
func (o Op[Q, A]) HandleBytes(f func(ctx context.Context, q *Q, w io.Writer) error) Handler {
	return Handler{Spec: o.Spec, run: func(ctx context.Context, request []byte, sink Sink) ([]byte, error) {
		q := new(Q)
		if err := decode(o.Name, request, q); err != nil {
			return nil, err
		}
		return nil, f(ctx, q, chunkWriter{sink})
	}}
}

func decode(op string, request []byte, q any) error {
	if len(request) > RequestMax {
		return errs.E(op, errs.LimitExceeded, "a request of %d bytes; at most %d are allowed", len(request), RequestMax)
	}
	request = saved.Text(request)
	if len(bytes.TrimSpace(request)) > 0 {
		d := json.NewDecoder(bytes.NewReader(request))
		d.DisallowUnknownFields()
		if err := d.Decode(q); err != nil {
			return errs.E(op, errs.Invalid, "cannot parse the request: %v", err)
		}
		if _, err := d.Token(); err != io.EOF {
			return errs.E(op, errs.Invalid, "the request is more than one JSON value")
		}
	}
	if c, ok := q.(checker); ok {
		return c.Check()
	}
	return nil
}

func sendEvent(op string, sink Sink, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return errs.Wrap(op, err)
	}
	if len(b) > EventMax {
		return errs.E(op, errs.LimitExceeded, "an event of %d bytes; at most %d are allowed", len(b), EventMax)
	}
	return sink.Event(b)
}

// chunkWriter cuts what is written.
type chunkWriter struct{ sink Sink }

func (c chunkWriter) Write(p []byte) (n int, err error) {
	for n < len(p) {
		m := min(len(p)-n, ChunkMax)
		if err := c.sink.Chunk(p[n : n+m]); err != nil {
			return n, err
		}
		n += m
	}
	return n, nil
}
