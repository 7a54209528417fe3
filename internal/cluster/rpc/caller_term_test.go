package rpc

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/certs"
	"minikv/internal/cluster/rpc/secure"
	"minikv/proto/metapb"
)

// Every read carries the caller's Raft term from the moment when it is sent. The server uses the
// term only if the caller is a coordinator.
func TestReadsCarryTheCallersTerm(t *testing.T) {
	type termKey struct{}
	co := (&memCoordinator{read: func(ctx context.Context, _ *metapb.Query) (*metapb.Answer, error) {
		term, _ := ctx.Value(termKey{}).(uint64)
		return &metapb.Answer{Index: term}, nil
	}}).local()
	co.ConfirmedBy = func(ctx context.Context, incarnation string, term uint64) (context.Context, bool) {
		return context.WithValue(ctx, termKey{}, term), incarnation == "abc"
	}
	query := &metapb.Query{Q: &metapb.Query_GetBucket{GetBucket: &metapb.GetBucketQuery{Name: "b"}}}
	for _, without := range []secure.Features{0, secure.FeatureCallStreams} {
		for _, roles := range []certs.Roles{gateway | coordinator, gateway} {
			r := newStreamRig(t, without, co, roles)
			var term atomic.Uint64
			r.client.SendTerm(func() (string, uint64) { return "abc", term.Load() })
			for _, now := range []uint64{5, 1 << 40} {
				term.Store(now)
				if !roles.Any(coordinator) {
					now = 0
				}
				alone, err := r.client.Read(t.Context(), query)
				require.NoError(t, err)
				require.Equal(t, now, alone.Index)

				all := make([]*sharedRead, 2*readsPerGoroutine+1)
				for i := range all {
					all[i] = &sharedRead{q: query}
				}
				answers, err := r.client.readSome(t.Context(), all)
				require.NoError(t, err)
				for _, a := range answers {
					require.Equal(t, now, a.Index)
				}
			}
		}
	}
}
