package rpc

import (
	"context"

	"google.golang.org/grpc"

	"minikv/internal/certs"
	"minikv/internal/cluster/rpc/secure"
	"minikv/internal/errs"
	"minikv/proto/coordpb"
)

// NodeHandler serves the named calls that every node supports, whatever its roles. The request and
// the response are JSON.
type NodeHandler func(ctx context.Context, name string, request []byte) ([]byte, error)

// LocalNode describes this process to the node service, which serves calls for a specific node.
type LocalNode struct {
	Name    string
	Handler NodeHandler
	Relay   *Relay // nil without the coordinator role
}

// RegisterNode adds the node service to s.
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

// nodePeer returns a Peer that only the calls of the node service use. Their timeouts therefore
// never open the circuit breaker of the connection that carries client requests.
func (p *Pool) nodePeer(addr string) (*Peer, error) {
	return p.Peer(addr, secure.Expect{Roles: certs.AllRoles})
}

// AskNode calls the NodeHandler of the node at addr, or, if the call is relayed, that of a gateway
// which polls the coordinator at addr. It returns errs.Unsupported if the node runs an older
// release.
func (p *Pool) AskNode(ctx context.Context, addr string, c *coordpb.NodeCall) ([]byte, error) {
	peer, err := p.nodePeer(addr)
	if err != nil {
		return nil, err
	}
	var a coordpb.NodeAnswer
	r, err := peer.unary(ctx, methodAsk, c, &a)
	if err != nil && !r.ran && isUnknownMethod(err) {
		return nil, errs.WrapKind("rpc.Ask", errs.Unsupported, err)
	}
	return a.Body, err
}
