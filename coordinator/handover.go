package coordinator

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"minikv/internal/errs"
	"minikv/proto/coordpb"
)

const (
	// handoverPause follows an attempt that failed: each one stops all requests for a moment.
	handoverPause = 10 * time.Second
	// successorLagMax is how many entries a successor may still have to apply.
	successorLagMax = 8192
)

// handover is the state of a leader that looks for a voter with free disk space.
type handover struct {
	stuckIn atomic.Uint64 // the term in which it last found none, while its own disk was full
	next    time.Duration // by the monotonic clock: no attempt before; only the duty uses it
}

// noRoomError is the answer to a command for which this leader's disk has no room. Clients do not
// retry a 507, so while another voter may take over, the gateway is asked to try again instead.
func (c *Coordinator) noRoomError(full error) error {
	if term, err := c.node.Ready(); err == nil && c.cfg.StatusOf != nil && c.founded.Load() && c.handover.stuckIn.Load() != term {
		return errs.E("coordinator.Propose", errs.NotProposed, "the leader's disk is almost full, and it is handing over leadership")
	}
	return full
}

// handOverIfFull transfers leadership to a voter with room if this leader's disk is full. If no
// voter has room, the leader stays.
func (c *Coordinator) handOverIfFull(ctx context.Context, _ time.Time) error {
	term, err := c.node.Ready()
	if err != nil || c.cfg.StatusOf == nil {
		return err
	}
	if !c.space.isShort() {
		c.handover.stuckIn.Store(0)
		return nil
	}
	var to *coordpb.StatusReply
	if c.cfg.Clock.Elapsed() >= c.handover.next {
		to = c.successor(ctx)
	}
	if to == nil {
		c.handover.stuckIn.Store(term)
		return nil
	}
	c.handover.stuckIn.Store(0)
	c.cfg.Log.Warn("the leader's disk is almost full: handing over leadership to a coordinator with free space", zap.String("to", to.Node))
	if err = c.node.TransferTo(to.Incarnation); err != nil {
		c.handover.next = c.cfg.Clock.Elapsed() + handoverPause
	}
	return err
}

// successor is the voter that has room and has applied most of the log; nil: there is none.
func (c *Coordinator) successor(ctx context.Context) (best *coordpb.StatusReply) {
	members, err := c.node.Members()
	if err != nil {
		return nil
	}
	own := c.node.Status()
	replies := make([]*coordpb.StatusReply, len(members))
	var wg sync.WaitGroup
	for i, m := range members {
		if m.Voter && m.ID != own.ID {
			wg.Go(func() {
				if s, err := c.cfg.StatusOf(ctx, m); err == nil {
					replies[i] = s
				}
			})
		}
	}
	wg.Wait()
	for _, s := range replies {
		if s == nil {
			continue
		}
		_, wrongClock := c.registry.Nodes.ClockOf(s.Node, c.cfg.Clock.Now()) // it would hand leadership back
		fit := !s.StorageFull && !wrongClock && s.Leader == own.ID && s.KeptFrom == 0 && s.AppliedIndex+successorLagMax >= own.AppliedIndex
		if fit && (best == nil || s.AppliedIndex > best.AppliedIndex) {
			best = s
		}
	}
	return best
}
