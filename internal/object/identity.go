package object

import (
	"context"
	"sync/atomic"

	"minikv/proto/metapb"
)

// KeyUsesMax is the number of access keys whose last uses one command stores, or one query reads.
const KeyUsesMax = 1000

// Kinds of identities. The numbers are those of proto/meta_identity.proto.
const (
	KindAccount  = 1
	KindUser     = 2
	KindGroup    = 3
	KindRole     = 4
	KindPolicy   = 5
	KindProvider = 6 // an OpenID Connect provider
	KindMaster   = 7 // a KMS key
)

// Caller is the identity that makes a request, if its permissions are stored in the metadata. Every
// metadata read of that request also checks whether the gateway's cached permissions are still
// current.
type Caller interface {
	// Rules returns the cached permissions by which the gateway authorizes the caller.
	Rules() *CallerRules
	// Renew reloads the permissions after a metadata read has reported that old is stale.
	Renew(ctx context.Context, old *CallerRules) error
}

// CallerRules identifies one cached copy of a caller's permissions, and records the highest Raft
// index at which that copy is known to be current.
type CallerRules struct {
	ID, Account string
	seen        atomic.Uint64
}

// NewCallerRules returns the CallerRules for permissions that were read at a Raft index.
func NewCallerRules(id, account string, index uint64) *CallerRules {
	r := &CallerRules{ID: id, Account: account}
	r.seen.Store(index)
	return r
}

// Ref returns the reference that queries and commands carry, so that the coordinator can detect
// stale permissions. It returns nil if r is nil.
func (r *CallerRules) Ref() *metapb.CallerRef {
	if r == nil {
		return nil
	}
	return &metapb.CallerRef{Id: r.ID, Account: r.Account, Seen: r.seen.Load()}
}

// Confirm records that the permissions were still current at a Raft index. The index must come from
// the answer to a query that carried r.Ref. The index of a command does not prove this, because
// other commands share its log entry.
func (r *CallerRules) Confirm(index uint64) {
	for {
		old := r.seen.Load()
		if index <= old || r.seen.CompareAndSwap(old, index) {
			return
		}
	}
}

type callerKey struct{}

// WithCaller returns a context for a request that c makes.
func WithCaller(ctx context.Context, c Caller) context.Context {
	return context.WithValue(ctx, callerKey{}, c)
}

// CallerOf returns the Caller of a request. It returns nil if the request has no caller whose
// permissions are stored in the metadata.
func CallerOf(ctx context.Context) Caller {
	c, _ := ctx.Value(callerKey{}).(Caller)
	return c
}
