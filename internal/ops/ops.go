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
	"minikv/internal/textenc"
)

// Size limits of requests, responses and events, in bytes (A2).
const (
	RequestMax = 1 << 20
	AnswerMax  = 16 << 20
	EventMax   = 1 << 20
	ChunkMax   = 256 << 10 // one call of Sink.Chunk
)

// TimeoutDefault is the deadline of an operation whose Spec has no Timeout.
const TimeoutDefault = 30 * time.Second

// JobMax is the deadline of streams, and of jobs that may have to process the whole store.
const JobMax = 7 * 24 * time.Hour

// Kind determines whether an operation changes anything, and the form of its response.
type Kind int

// The kinds of operations.
const (
	Ask   Kind = iota // a read-only query that returns one value
	Do                // a change that returns one value
	Job               // a long-running operation that streams events, then returns one value
	Bytes             // a read-only operation that streams raw data
)

// Place is where an operation runs.
type Place int

// The places where an operation can run.
const (
	Leader  Place = iota // on the Raft leader
	Here                 // on the node that received the request
	Gateway              // on the node that received the request, whose gateway must be open
)

// Spec describes an operation, apart from its request and response types.
type Spec struct {
	Name    string // topic/verb; the path below /admin/v1/
	Kind    Kind
	Place   Place
	Timeout time.Duration // the deadline; 0 means TimeoutDefault
	Stream  bool          // marks a Job that reports live events until its client disconnects
	// Right is the policy action that lets users of root's account call the operation. If it is empty,
	// only root may call it.
	Right string

	// ChangesLayout makes the node that received the request reload the cluster's layout afterwards,
	// so that its next request sees the change.
	ChangesLayout bool

	Description string       // for the reference manual
	Event       reflect.Type // the type of a Job's events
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

// Repeatable reports whether the operation is safe to retry after an unknown outcome.
func (s Spec) Repeatable() bool { return s.Kind == Ask }

// specsByName holds all operations that newOp has declared.
var specsByName = map[string]Spec{}

// Find returns the operation with the given name, and reports whether it exists.
func Find(name string) (Spec, bool) {
	s, ok := specsByName[name]
	return s, ok
}

// All returns the operations in the order of their names.
func All() []Spec {
	return slices.SortedFunc(maps.Values(specsByName), func(a, b Spec) int { return cmp.Compare(a.Name, b.Name) })
}

// Op is an operation with the request type Q and the response type A. Both are encoded as JSON.
type Op[Q, A any] struct{ Spec }

// None is an empty request or response.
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

// Sink receives the output that an operation produces before its response. Its methods are called
// one at a time, from one goroutine.
type Sink interface {
	Event(event []byte) error // receives one event of a Job, as a line of JSON
	Chunk(data []byte) error  // receives data of a Bytes operation; must not retain it
}

// Progress sends v, encoded as JSON, as an event of a job. After an error, which usually means that
// the client has disconnected, the job must end. A Progress must not be called concurrently.
type Progress func(v any) error

// ProgressEvery is the time between two reports of a job's totals.
const ProgressEvery = time.Second

// Throttled returns a Progress for running totals, which drops any event within ProgressEvery of
// the last one that it sent.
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

// Handler is the implementation of an operation. Handle and HandleBytes create Handlers.
type Handler struct {
	Spec Spec
	run  func(ctx context.Context, request []byte, sink Sink) ([]byte, error)
}

// checker is implemented by requests that can validate themselves.
type checker interface{ Check() error }

// Handle returns a Handler that decodes the request, calls f and encodes the response. If *Q has a
// method Check() error, the request is validated with it before f is called.
//
// It is not a method of Op, because every package that uses an Op would compile its methods again.
func Handle[Q, A any](o Op[Q, A], f func(ctx context.Context, q *Q, progress Progress) (*A, error)) Handler {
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

// HandleBytes is like Handle for an operation of kind Bytes, whose function writes its data to w.
func HandleBytes[Q, A any](o Op[Q, A], f func(ctx context.Context, q *Q, w io.Writer) error) Handler {
	return Handler{Spec: o.Spec, run: func(ctx context.Context, request []byte, sink Sink) ([]byte, error) {
		q := new(Q)
		if err := decode(o.Name, request, q); err != nil {
			return nil, err
		}
		return nil, f(ctx, q, chunkWriter{sink})
	}}
}

// decode parses a JSON request into q and validates it. An empty request leaves q unchanged, and an
// unknown field is an error (A2).
func decode(op string, request []byte, q any) error {
	if len(request) > RequestMax {
		return errs.E(op, errs.LimitExceeded, "a request of %d bytes; at most %d are allowed", len(request), RequestMax)
	}
	request, err := textenc.Decode("the request", request)
	if err != nil {
		return errs.WrapKind(op, errs.Invalid, err)
	}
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

// chunkWriter passes the data written to it to a Sink, in chunks of at most ChunkMax bytes.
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

// S3PortHeader is the response header in which the REST API names the S3 port of its node: at
// /health/live, and when it refuses a request that was meant for S3.
const S3PortHeader = "X-Minikv-S3-Port"

// StoreHeader has the ID of the store, beside S3PortHeader and in the health checks of the S3 port.
// The command line compares the two, because a container's ports may be mapped to other numbers.
const StoreHeader = "X-Minikv-Store"

// TotalsHeader in HeadBucket asks for the number and the size of the bucket's objects. The response
// has them in the same header, in TotalsFormat, if the store knows them without a listing.
const (
	TotalsHeader = "Minikv-Totals"
	TotalsFormat = "objects=%d, bytes=%d"
)

// S3URLHeader has the node's setting s3-url, if that is set, beside S3PortHeader.
const S3URLHeader = "X-Minikv-S3-Url"

// DevHeader marks the health checks on the S3 port of a node that runs with --dev.
const DevHeader = "X-Minikv-Dev"
