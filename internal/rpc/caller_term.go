package rpc

import (
	"context"
	"encoding/binary"

	"google.golang.org/grpc/metadata"
)

// headerTerm goes with the reads of a node that has a coordinator: that coordinator's current term
// (u64, little-endian) and its incarnation. It saves the leader from asking for the same. Leaders
// that do not know the header ignore it.
const headerTerm = "mkv-term-bin"

// SendTerm makes reads carry the current term of this node's coordinator.
func (c *CoordinatorClient) SendTerm(current func() (incarnation string, term uint64)) {
	c.currentTerm.Store(&current)
}

// withTerm must be called for each attempt, after all the queries of the call have arrived: an
// earlier term says nothing about who leads now.
func (c *CoordinatorClient) withTerm(ctx context.Context) context.Context {
	current := c.currentTerm.Load()
	if current == nil {
		return ctx
	}
	incarnation, term := (*current)()
	return metadata.AppendToOutgoingContext(ctx, headerTerm, string(binary.LittleEndian.AppendUint64(nil, term))+incarnation)
}

// confirmedByCaller returns the context for the queries of a call, and whether the caller's term
// makes a round of confirmations unnecessary. Only a coordinator can confirm a term.
func (s *coordinatorServer) confirmedByCaller(ctx context.Context) (context.Context, bool) {
	v := metadata.ValueFromIncomingContext(ctx, headerTerm)
	caller, _ := Caller(ctx)
	if s.c.ConfirmedBy == nil || len(v) != 1 || len(v[0]) < 8 || !caller.Roles.Any(coordinator) {
		return ctx, false
	}
	return s.c.ConfirmedBy(ctx, v[0][8:], binary.LittleEndian.Uint64([]byte(v[0][:8])))
}
