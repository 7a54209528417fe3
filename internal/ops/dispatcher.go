package ops

import (
	"cmp"
	"context"
	"sync"
	"time"

	"minikv/internal/errs"
	"minikv/internal/pace"
)

// Coordinator is the coordinator of a node, as far as operations depend on its leadership.
type Coordinator interface {
	// Leads returns nil while it is the leader.
	Leads() error
	// WhileLeading returns a context that ends with the leadership.
	WhileLeading(context.Context) (context.Context, context.CancelFunc, error)
}

// Dispatcher has the handlers of one node, and runs each operation at its Place. The zero value
// belongs to a node without a coordinator or a cluster. Safe for concurrent use.
type Dispatcher struct {
	Coordinator Coordinator // nil: the node has none
	Remote      Caller      // reaches the leader on another node; nil: there are no other nodes
	// RefreshLayout is called after an operation with ChangesLayout. It may be nil.
	RefreshLayout func(context.Context) error

	handlers sync.Map // Handler by name
}

var _ Caller = (*Dispatcher)(nil)

// Add registers handlers, and returns d. A role adds its handlers once it has opened.
func (d *Dispatcher) Add(handlers ...Handler) *Dispatcher {
	for _, h := range handlers {
		d.handlers.Store(h.Spec.Name, h)
	}
	return d
}

// How long and how often Operate looks for a leader.
const (
	leaderWait          = 5 * time.Second
	leaderRetryInterval = 100 * time.Millisecond
)

// Operate implements Caller. An operation that finds no leader waits some seconds for an election.
func (d *Dispatcher) Operate(ctx context.Context, op Spec, request []byte, sink Sink) ([]byte, error) {
	for began := (time.Time{}); ; {
		answer, err := d.operateOnce(ctx, op, request, sink)
		began = cmp.Or(began, time.Now())
		if !errs.Is(err, errs.NotProposed) || op.placeOf(request) != Leader || time.Since(began) > leaderWait {
			return answer, err
		}
		if pace.Sleep(ctx, leaderRetryInterval) != nil {
			return nil, err
		}
	}
}

// Once returns a Caller that does not wait for an election.
func (d *Dispatcher) Once() Caller { return callerFunc(d.operateOnce) }

// Leading returns a Caller that runs operations only while this node's coordinator leads, and
// never forwards them.
func (d *Dispatcher) Leading() Caller { return callerFunc(d.runAsLeader) }

func (d *Dispatcher) operateOnce(ctx context.Context, op Spec, request []byte, sink Sink) (answer []byte, err error) {
	switch {
	case op.placeOf(request) != Leader:
		answer, err = d.run(ctx, op, request, sink)
	case d.Remote == nil || d.Coordinator != nil && d.Coordinator.Leads() == nil:
		answer, err = d.runAsLeader(ctx, op, request, sink)
	default:
		answer, err = d.Remote.Operate(ctx, op, request, sink)
	}
	if err == nil && op.ChangesLayout && d.RefreshLayout != nil {
		_ = d.RefreshLayout(ctx) // if it fails, the node learns of the change later, as the others do
	}
	return answer, err
}

func (d *Dispatcher) runAsLeader(ctx context.Context, op Spec, request []byte, sink Sink) ([]byte, error) {
	if d.Coordinator == nil {
		return nil, errs.E(op.Name, errs.Unsupported, "this node has no coordinator")
	}
	leading, cancel, err := d.Coordinator.WhileLeading(ctx)
	if err != nil {
		return nil, errs.WrapKind(op.Name, errs.NotProposed, err)
	}
	defer cancel()
	answer, err := d.run(leading, op, request, sink)
	if err != nil && leading.Err() != nil && ctx.Err() == nil && !errs.Is(err, errs.NotProposed) {
		err = errs.WrapKind(op.Name, errs.IndeterminateResult, errs.E(op.Name, errs.NotLeader, "this coordinator lost leadership during the request"))
	}
	return answer, err
}

// run calls the handler of this node, with the operation's deadline.
func (d *Dispatcher) run(ctx context.Context, op Spec, request []byte, sink Sink) ([]byte, error) {
	found, ok := d.handlers.Load(op.Name)
	switch {
	case !ok && op.Place == Gateway:
		return nil, errs.E(op.Name, errs.Unsupported, "this node has no gateway, or its gateway is still starting: send the request to a node that has one")
	case !ok:
		return nil, errs.E(op.Name, errs.Unsupported, "this node does not support the operation %q", op.Name)
	}
	h := found.(Handler)
	limited, cancel := context.WithTimeout(ctx, h.Spec.Timeout)
	defer cancel()
	answer, err := h.run(limited, request, sink)
	if err != nil && op.Stream && ctx.Err() != nil {
		err = errs.Wrap(op.Name, context.Cause(ctx)) // says why the stream was ended
	}
	return answer, err
}

type callerFunc func(ctx context.Context, op Spec, request []byte, sink Sink) ([]byte, error)

func (f callerFunc) Operate(ctx context.Context, op Spec, request []byte, sink Sink) ([]byte, error) {
	return f(ctx, op, request, sink)
}
