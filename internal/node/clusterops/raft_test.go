package clusterops

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/coordinator/consensus"
	"minikv/internal/cluster/rpc/raftnet"
	"minikv/internal/errs"
	"minikv/proto/coordpb"
)

// TestTransferWaitsUntilTheTargetHasCaughtUp checks the wait that precedes a leadership transfer to
// a named voter.
func TestTransferWaitsUntilTheTargetHasCaughtUp(t *testing.T) {
	const committed = 100
	target := consensus.Member{ID: "id", Address: raftnet.JoinAddresses("n2:5001", "n2:5002"), Voter: true}
	for name, c := range map[string]struct {
		behindFor time.Duration
		silent    bool
		refused   bool
	}{
		"up to date":                 {},
		"behind for Raft's back-off": {behindFor: 11 * time.Second},
		"receiving a large snapshot": {behindFor: time.Hour, refused: true},
		"gone during the wait":       {silent: true, refused: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				g := raftGroup{statusOf: func(context.Context, string) (*coordpb.StatusReply, error) {
					switch {
					case c.silent:
						return nil, errors.New("connection refused")
					case time.Since(began) < c.behindFor:
						return &coordpb.StatusReply{Incarnation: target.ID, CommitIndex: committed - 1, LastIndex: committed}, nil
					}
					return &coordpb.StatusReply{Incarnation: target.ID, CommitIndex: committed}, nil
				}}
				err := g.awaitCaughtUp(t.Context(), "n2", target, committed)
				if c.refused {
					require.True(t, errs.Is(err, errs.Unavailable), "%v", err)
					require.ErrorContains(t, err, "n2 has not caught up")
					require.Equal(t, catchUpTimeout, time.Since(began))
					return
				}
				require.NoError(t, err)
				require.Equal(t, c.behindFor, time.Since(began))
			})
		})
	}
}
