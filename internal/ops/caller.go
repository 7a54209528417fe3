package ops

import (
	"context"
	"encoding/json"

	"minikv/internal/errs"
)

// Caller runs admin operations, whether in this process, at the leader or over HTTP.
type Caller interface {
	// Operate runs an operation and returns its response as JSON. The events or data that precede the
	// response are passed to sink.
	Operate(ctx context.Context, op Spec, request []byte, sink Sink) ([]byte, error)
}

// Call runs an operation through c and decodes the response. If progress is not nil, it is called
// with each event of a Job.
func Call[Q, A any](ctx context.Context, c Caller, op Op[Q, A], q *Q, progress func(event json.RawMessage) error) (*A, error) {
	request, err := json.Marshal(q)
	if err != nil {
		return nil, errs.WrapKind(op.Name, errs.Invalid, err)
	}
	answer, err := c.Operate(ctx, op.Spec, request, eventSink{progress})
	if err != nil {
		return nil, err
	}
	a := new(A)
	if err := json.Unmarshal(answer, a); err != nil {
		return nil, errs.E(op.Name, errs.Other, "cannot parse the response: %v", err)
	}
	return a, nil
}

// eventSink is a Sink that passes events to a function, which may be nil, and discards data.
type eventSink struct {
	progress func(json.RawMessage) error
}

func (l eventSink) Event(b []byte) error {
	if l.progress == nil {
		return nil
	}
	return l.progress(b)
}

func (eventSink) Chunk([]byte) error { return nil }
