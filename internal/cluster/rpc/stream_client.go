package rpc

import (
	"context"
	"io"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"minikv/internal/cluster/rpc/secure"
	"minikv/proto/metapb"
)

// callStream is the client's end of a stream of Calls.Run.
type callStream struct {
	grpc.ClientStream // nil until it is opened

	ctx    context.Context
	cancel context.CancelFunc
	began  time.Time
}

// streamPool holds the idle streams to one peer, the most recently used one last.
type streamPool struct {
	mu   sync.Mutex
	idle []*callStream
}

// take returns an idle stream, or a new one that is not open yet.
func (p *streamPool) take() *callStream {
	p.mu.Lock()
	defer p.mu.Unlock()
	for last := len(p.idle) - 1; last >= 0; last-- {
		s := p.idle[last]
		p.idle[last], p.idle = nil, p.idle[:last]
		if time.Since(s.began) < streamReuse {
			return s
		}
		s.cancel()
	}
	s := &callStream{began: time.Now()}
	s.ctx, s.cancel = context.WithTimeout(context.Background(), streamTimeout)
	return s
}

func (p *streamPool) put(s *callStream) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.idle) == streamsIdle {
		p.idle[0].cancel()
		p.idle = append(p.idle[:0], p.idle[1:]...)
	}
	p.idle = append(p.idle, s)
}

// reusesStream reports whether the call should go over a stream of Calls.Run. A command without a
// session does not: only a session makes a second copy of a command harmless (I3).
func (c *call) reusesStream(req any) bool {
	if cmd, ok := req.(*metapb.Command); ok && len(cmd.GetSession()) == 0 {
		return false
	}
	end, _ := c.ctx.Deadline()
	return rules[c.method].streamed && secure.Features(c.p.features.Load())&secure.FeatureCallStreams != 0 &&
		end.Sub(c.began) < streamTimeout-streamRetire
}

// exchange makes the call over a reused stream, and returns gRPC's error. If done is false, the
// request certainly did not run, and must be sent as an ordinary call.
func (c *call) exchange(req, resp any) (done bool, err error) {
	s := c.p.streams.take()
	stop, reusable := context.AfterFunc(c.ctx, s.cancel), false
	defer func() {
		if stop() && reusable {
			c.p.streams.put(s)
		} else {
			s.cancel()
		}
	}()
	if s.ClientStream == nil {
		if s.ClientStream, err = c.p.conn.NewStream(s.ctx, &callsStreamDesc, methodCalls, grpc.MaxRetryRPCBufferSize(1)); err != nil {
			return true, err
		}
		if !acceptsCallStreams(s.Context()) { // the peer has restarted with an older release
			return false, nil
		}
	}
	end, _ := c.ctx.Deadline()
	headers, _ := metadata.FromOutgoingContext(withTrace(c.ctx))
	if s.SendMsg(&outCall{method: c.method, timeout: time.Until(end), headers: headers, request: req}) != nil {
		return false, nil // the stream had ended, so gRPC did not queue the message
	}
	if err = s.RecvMsg(resp); err == io.EOF {
		return false, nil
	}
	c.sent, reusable = true, err == nil
	return true, err
}

// acceptsCallStreams reports whether the server of a stream's connection announced
// secure.FeatureCallStreams.
func acceptsCallStreams(stream context.Context) bool {
	p, ok := peer.FromContext(stream)
	if !ok {
		return false
	}
	a, ok := p.AuthInfo.(authInfo)
	return ok && a.session.Features&secure.FeatureCallStreams != 0
}
