package rpc

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// A leader that waits for its voters during an election may report the attempt's deadline before
// the caller's timer fires. The read must then be sent to the next leader, or fail with a kind that
// gateways retry.
func TestReadIsRetriedAfterAttemptTimeout(t *testing.T) {
	for _, ended := range []error{context.DeadlineExceeded, context.Canceled} {
		for _, next := range []int64{1, -1} {
			c := newTrio(t)
			c.nodes[0].read = func(context.Context, *metapb.Query) (*metapb.Answer, error) {
				c.leads.Store(next)
				return nil, errs.Wrap("consensus.Read", ended)
			}
			a, err := c.client(t).Read(t.Context(), &metapb.Query{})
			if next < 0 {
				require.Equal(t, errs.Unavailable, errs.KindOf(err), "%v", err)
				continue
			}
			require.NoError(t, err)
			require.EqualValues(t, next, a.Index)
		}
	}
}

// MajorityUp counts each voter once, and ignores coordinators that do not vote.
func TestMajorityUp(t *testing.T) {
	servers := []*coordpb.Server{{Incarnation: "a", Voter: true}, {Incarnation: "b", Voter: true}, {Incarnation: "c", Voter: true}, {Incarnation: "d"}}
	for answering, want := range map[string]bool{"ab": true, "abc": true, "a": false, "aa": false, "ad": false} {
		c := NewCoordinatorClient(nil, CoordinatorConfig{})
		c.finder.times = findTimes{max: time.Minute, stragglers: time.Minute, quorumFresh: time.Minute}
		c.finder.getStatus = func(_ context.Context, addr string) (*coordpb.StatusReply, error) {
			if addr == "down" {
				return nil, errs.E("test", errs.Unavailable, "down")
			}
			return &coordpb.StatusReply{Incarnation: addr, Servers: servers}, nil
		}
		c.finder.runRound(&findRound{done: make(chan struct{})}, append(strings.Split(answering, ""), "down"))
		require.Equal(t, want, c.MajorityUp(), answering)
	}
}
