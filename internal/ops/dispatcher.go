package ops

import (
	"cmp"
	"context"
	"sync"
	"time"

	"minikv/internal/errs"
	"minikv/internal/throttle"
)

// Coordinator is the part of a node's coordinator that the Dispatcher needs to check leadership.
type Coordinator interface {
	// Leads returns nil if this coordinator is the leader.
	Leads() error
	// WhileLeading returns a context that is canceled when this coordinator loses leadership. It
	// returns an error if the coordinator is not the leader.
	WhileLeading(context.Context) (context.Context, context.CancelFunc, error)
}

// Dispatcher holds the handlers of one node, and runs each operation at its Place, forwarding it to
// the leader if necessary. The zero value suits a node without a coordinator or a cluster. A
// Dispatcher is safe for concurrent use.
type Dispatcher struct {
	Coordinator Coordinator // nil if the node has no coordinator
	Remote      Caller      // reaches a leader on another node; nil outside a cluster
	// RefreshLayout, if not nil, is called after an operation with ChangesLayout has succeeded.
	RefreshLayout func(context.Context) error

	handlers sync.Map // maps an operation's name to its Handler
}

var _ Caller = (*Dispatcher)(nil)

// Add registers handlers, and returns d. A role adds its handlers once it has opened.
func (d *Dispatcher) Add(handlers ...Handler) *Dispatcher {
	for _, h := range handlers {
		d.handlers.Store(h.Spec.Name, h)
	}
	return d
}

// While there is no leader, Operate retries every leaderRetryInterval for up to leaderWait.
const (
	leaderWait          = 5 * time.Second
	leaderRetryInterval = 100 * time.Millisecond
)

// Operate implements Caller. An operation that needs the leader and finds none waits up to
// leaderWait for an election.
func (d *Dispatcher) Operate(ctx context.Context, op Spec, request []byte, sink Sink) ([]byte, error) {
	for began := (time.Time{}); ; {
		answer, err := d.operateOnce(ctx, op, request, sink)
		began = cmp.Or(began, time.Now())
		if !errs.Is(err, errs.NotProposed) || op.placeOf(request) != Leader || time.Since(began) > leaderWait {
			return answer, err
		}
		if throttle.Sleep(ctx, leaderRetryInterval) != nil {
			return nil, err
		}
	}
}

// Once returns a Caller that does not wait for an election.
func (d *Dispatcher) Once() Caller { return callerFunc(d.operateOnce) }

// Leading returns a Caller that runs operations only while this node's coordinator leads, and
// never forwards them.
func (d *Dispatcher) Leading() Caller { return callerFunc(d.runAsLeader) }

// operateOnce runs an operation on this node or forwards it to the leader, without retrying.
func (d *Dispatcher) operateOnce(ctx context.Context, op Spec, request []byte, sink Sink) (answer []byte, err error) {
	switch {
	case op.placeOf(request) != Leader:
		answer, err = d.run(ctx, op, request, sink)
	case d.Remote == nil, d.Coordinator != nil && d.Coordinator.Leads() == nil:
		answer, err = d.runAsLeader(ctx, op, request, sink)
	default:
		answer, err = d.Remote.Operate(ctx, op, request, sink)
	}
	if err == nil && op.ChangesLayout && d.RefreshLayout != nil {
		// If the refresh fails, this node learns of the change later, as the other nodes do.
		_ = d.RefreshLayout(ctx)
	}
	return answer, err
}

// runAsLeader runs an operation on this node, and cancels it if the node loses leadership. It
// returns errs.NotProposed if the node is not the leader, and errs.IndeterminateResult if the loss
// of leadership interrupts the operation (A1).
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
		lost := errs.E(op.Name, errs.NotLeader, "this coordinator lost leadership during the request")
		err = errs.WrapKind(op.Name, errs.IndeterminateResult, lost)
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
		err = errs.Wrap(op.Name, context.Cause(ctx)) // the cause explains why the stream ended
	}
	return answer, err
}

type callerFunc func(ctx context.Context, op Spec, request []byte, sink Sink) ([]byte, error)

func (f callerFunc) Operate(ctx context.Context, op Spec, request []byte, sink Sink) ([]byte, error) {
	return f(ctx, op, request, sink)
}
