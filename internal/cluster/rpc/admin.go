package rpc

import (
	"context"
	"io"
	"time"

	"google.golang.org/grpc"

	"minikv/internal/errs"
	"minikv/internal/ops"
	"minikv/proto/coordpb"
)

var adminDesc = &grpc.StreamDesc{ServerStreams: true}

// admin serves the Admin method. Its first reply is empty, and shows the client that the leader has
// accepted the operation.
func (s *coordinatorServer) admin(ctx context.Context, ss grpc.ServerStream) error {
	const op = "rpc.Admin"
	var q coordpb.AdminRequest
	if err := ss.RecvMsg(&q); err != nil {
		return recvError(op, err)
	}
	spec, ok := ops.Find(q.Operation)
	switch {
	case !s.c.Status().Ready:
		return errs.E(op, errs.NotLeader, "this coordinator is not the leader")
	case s.c.Admin == nil || !ok || spec.Place != ops.Leader:
		return errs.E(op, errs.Unsupported, "this coordinator does not support the operation %q", q.Operation)
	}
	sink := adminSink{ss}
	if err := sink.send(&coordpb.AdminReply{}); err != nil {
		return err
	}
	answer, err := s.c.Admin.Operate(ctx, spec, q.Body, sink)
	if err != nil {
		return err
	}
	return sink.send(&coordpb.AdminReply{Step: &coordpb.AdminReply_Result{Result: answer}})
}

// adminSink is an ops.Sink that sends an operation's output to the client's stream.
type adminSink struct{ ss grpc.ServerStream }

func (a adminSink) send(m *coordpb.AdminReply) error {
	return errs.WrapKind("rpc.Admin", errs.Canceled, a.ss.SendMsg(m))
}

func (a adminSink) Event(b []byte) error {
	return a.send(&coordpb.AdminReply{Step: &coordpb.AdminReply_Event{Event: b}})
}

func (a adminSink) Chunk(b []byte) error {
	return a.send(&coordpb.AdminReply{Step: &coordpb.AdminReply_Chunk{Chunk: b}})
}

// Operate runs an admin operation on the leader. It tries another coordinator only if the last
// attempt certainly did not start the operation, or if the operation is repeatable and has produced
// no output.
//
// It returns errs.NotProposed if no leader was found and the operation did not start, and
// errs.IndeterminateResult if the operation may have run, in part or completely.
func (c *CoordinatorClient) Operate(ctx context.Context, op ops.Spec, request []byte, sink ops.Sink) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, op.Timeout)
	defer cancel()
	var last error
	for range c.finder.attempts() {
		addr, err := c.finder.leader(ctx)
		if err != nil {
			if last != nil {
				err = last
			}
			return nil, errs.WrapKind(op.Name, errs.NotProposed, err)
		}
		a := adminCall{c: c, op: op, sink: sink}
		answer, err := a.run(ctx, addr, request)
		switch {
		case err == nil:
			return answer, nil
		case a.status.ran && a.status.kind == errs.NotLeader && !a.accepted:
			c.finder.hint(addr, a.status.leader)
			err = errs.WrapKind(op.Name, errs.NotProposed, err)
		case a.status.ran && !op.Repeatable() && (a.status.kind == errs.Timeout || a.status.kind == errs.Canceled):
			// The handler has the caller's deadline, and reported it before the caller noticed.
			return nil, errs.WrapKind(op.Name, errs.IndeterminateResult, err)
		case a.status.ran || a.sinkFailed:
			return nil, errs.Wrap(op.Name, err)
		default:
			c.finder.suspect(addr)
			if a.gotOutput || (a.sent && !op.Repeatable()) {
				return nil, errs.WrapKind(op.Name, errs.IndeterminateResult, err)
			}
			err = errs.WrapKind(op.Name, errs.NotProposed, err)
		}
		last = err
		if ctx.Err() != nil {
			break
		}
	}
	return nil, last
}

// adminCall is one attempt to run an admin operation on one coordinator.
type adminCall struct {
	c    *CoordinatorClient
	op   ops.Spec
	sink ops.Sink

	status     callStatus
	sent       bool // the request may have reached the coordinator
	accepted   bool // the coordinator has accepted the operation
	gotOutput  bool // an event or a chunk of output has arrived
	sinkFailed bool
}

func (a *adminCall) run(ctx context.Context, addr string, request []byte) ([]byte, error) {
	p, err := a.c.peer(addr)
	if err != nil {
		a.status = callStatus{kind: errs.KindOf(err)}
		return nil, err
	}
	k, err := p.start(ctx, methodAdmin, adminDesc)
	if err != nil {
		a.status = callStatus{kind: errs.KindOf(err)}
		return nil, err
	}
	// A frozen coordinator accepts connections but never responds, so the first reply has a short
	// timeout.
	firstReply := time.AfterFunc(a.c.cfg.AttemptMax, k.cancel)
	defer firstReply.Stop()
	a.sent = true
	if err = k.send(&coordpb.AdminRequest{Operation: a.op.Name, Body: request}); err == nil {
		err = k.stream.CloseSend()
	}
	var answer []byte
	if err == nil || err == io.EOF {
		answer, err = a.receive(k, firstReply)
	}
	if a.sinkFailed {
		k.finish(nil)
		return nil, err
	}
	a.status, err = k.finish(err)
	return answer, err
}

func (a *adminCall) receive(k *call, firstReply *time.Timer) ([]byte, error) {
	for {
		var m coordpb.AdminReply
		if err := k.stream.RecvMsg(&m); err != nil {
			if err == io.EOF {
				err = io.ErrUnexpectedEOF
			}
			return nil, err
		}
		firstReply.Stop()
		a.accepted = true
		var err error
		switch s := m.Step.(type) {
		case *coordpb.AdminReply_Event:
			a.gotOutput = true
			err = a.sink.Event(s.Event)
		case *coordpb.AdminReply_Chunk:
			a.gotOutput = true
			err = a.sink.Chunk(s.Chunk)
		case *coordpb.AdminReply_Result:
			return s.Result, nil
		}
		if err != nil {
			a.sinkFailed = true
			return nil, err
		}
	}
}

var _ ops.Caller = (*CoordinatorClient)(nil)
