package rpc

import (
	"context"
	"strings"

	"google.golang.org/grpc"

	"minikv/internal/certs"
	"minikv/internal/errs"
	"minikv/internal/rpc/secure"
	"minikv/proto/coordpb"
)

// NodeHandler answers a call that every node supports, whatever its roles. Both messages are JSON.
type NodeHandler func(ctx context.Context, name string, request []byte) ([]byte, error)

// LocalNode is this process as a target of calls.
type LocalNode struct {
	Name    string
	Handler NodeHandler
	Relay   *Relay // nil without the coordinator role
}

// RegisterNode serves the node.
func RegisterNode(s *Server, n LocalNode) { s.grpc.RegisterService(&nodeDesc, &n) }

var nodeDesc = grpc.ServiceDesc{
	ServiceName: nodeService,
	HandlerType: (*any)(nil),
	Metadata:    "coordinator.proto",
	Methods: []grpc.MethodDesc{
		{MethodName: "Ask", Handler: unaryOf(methodAsk, (*LocalNode).ask)},
		{MethodName: "Poll", Handler: unaryOf(methodPoll, (*LocalNode).poll)},
		{MethodName: "Answer", Handler: unaryOf(methodAnswer, (*LocalNode).answer)},
	},
}

func (n *LocalNode) ask(ctx context.Context, c *coordpb.NodeCall) (*coordpb.NodeAnswer, error) {
	switch {
	case c.Node == "" || c.Node == n.Name:
		body, err := n.Handler(ctx, c.Name, c.Body)
		return &coordpb.NodeAnswer{Body: body}, err
	case c.Relayed && n.Relay != nil:
		return n.Relay.forward(ctx, c)
	}
	return nil, errs.E("rpc.Ask", errs.Conflict, "the node at its address is %s", n.Name)
}

// nodePeer returns a connection that only these calls use. Their timeouts therefore never open the
// circuit breaker of the connection that carries requests.
func (p *Pool) nodePeer(addr string) (*Peer, error) {
	return p.Peer(addr, secure.Expect{Roles: certs.AllRoles})
}

// AskNode calls the NodeHandler of the node at addr, or, if the call is relayed, that of a gateway
// which polls the coordinator at addr. errs.Unsupported: the node runs an older version.
func (p *Pool) AskNode(ctx context.Context, addr string, c *coordpb.NodeCall) ([]byte, error) {
	peer, err := p.nodePeer(addr)
	if err != nil {
		return nil, err
	}
	var a coordpb.NodeAnswer
	r, err := peer.unary(ctx, methodAsk, c, &a)
	if err != nil && !r.ran && strings.Contains(err.Error(), unknownMethod) {
		return nil, errs.WrapKind("rpc.Ask", errs.Unsupported, err)
	}
	return a.Body, err
}
