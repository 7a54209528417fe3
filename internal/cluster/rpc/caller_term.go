package rpc

import (
	"context"
	"encoding/binary"

	"google.golang.org/grpc/metadata"
)

// headerTerm is the gRPC header that a node with a coordinator sends with its reads. It holds that
// coordinator's current Raft term (u64, little-endian) and its incarnation, so that the leader need
// not ask that coordinator to confirm the term. Leaders that do not know the header ignore it.
const headerTerm = "mkv-term-bin"

// SendTerm makes reads carry the current term of this node's coordinator.
func (c *CoordinatorClient) SendTerm(current func() (incarnation string, term uint64)) {
	c.currentTerm.Store(&current)
}

// withTerm adds headerTerm to ctx. It must be called for each attempt, after all the queries of the
// call have arrived, because a term that was read earlier does not prove which coordinator is the
// leader.
func (c *CoordinatorClient) withTerm(ctx context.Context) context.Context {
	current := c.currentTerm.Load()
	if current == nil {
		return ctx
	}
	incarnation, term := (*current)()
	return metadata.AppendToOutgoingContext(ctx, headerTerm, string(binary.LittleEndian.AppendUint64(nil, term))+incarnation)
}

// confirmedByCaller returns the context for the queries of a call. It also reports whether the term
// in headerTerm lets the leader skip asking the voters to confirm its leadership. The header counts
// only if the caller has the coordinator role.
func (s *coordinatorServer) confirmedByCaller(ctx context.Context) (context.Context, bool) {
	v := metadata.ValueFromIncomingContext(ctx, headerTerm)
	caller, _ := Caller(ctx)
	if s.c.ConfirmedBy == nil || len(v) != 1 || len(v[0]) < 8 || !caller.Roles.Any(coordinator) {
		return ctx, false
	}
	return s.c.ConfirmedBy(ctx, v[0][8:], binary.LittleEndian.Uint64([]byte(v[0][:8])))
}
