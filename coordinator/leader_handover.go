package coordinator

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"minikv/internal/cluster/leadership"
	"minikv/internal/errs"
	"minikv/proto/coordpb"
)

const (
	// handoverPause is the pause after a failed leadership transfer, because each attempt briefly
	// stops all requests.
	handoverPause = 10 * time.Second
	// successorLagMax is the most log entries by which a successor may lag behind the leader.
	successorLagMax = 8192
)

// handover is the state of a coordinator's planned transfers of leadership.
type handover struct {
	log     leadership.Handovers
	stuckIn atomic.Uint64 // the term in which no successor was found for the full disk, or 0
	// next is the monotonic time before which no transfer is attempted. Only handOverIfFull uses it.
	next time.Duration
}

// handOver transfers leadership to the voter id, or to the most current one if id is empty. It
// counts and logs the attempt first, because even one that fails may end the term.
func (c *Coordinator) handOver(id string, reason leadership.Reason) error {
	if term, err := c.node.Ready(); err == nil && id != c.ID() {
		c.handover.log.Add(reason, term)
		c.cfg.Log.Info("handing over leadership", zap.String("reason", string(reason)), zap.String("to", id), zap.Uint64("term", term))
	}
	return c.node.TransferTo(id)
}

// noRoomError returns the error for a command that this leader's disk has no room for. That is
// normally full. Clients do not retry a 507, however, so while another voter may still take over,
// it returns errs.NotProposed to make the gateway retry.
func (c *Coordinator) noRoomError(full error) error {
	if term, err := c.node.Ready(); err == nil && c.cfg.StatusOf != nil && c.founded.Load() && c.handover.stuckIn.Load() != term {
		return errs.E("coordinator.Propose", errs.NotProposed, "the leader's disk is almost full, and it is handing over leadership")
	}
	return full
}

// handOverIfFull transfers leadership to a voter with free space if this leader's disk is full. If
// there is no such voter, this coordinator remains the leader.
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
	if err = c.handOver(to.Incarnation, leadership.DiskFull); err != nil {
		c.handover.next = c.cfg.Clock.Elapsed() + handoverPause
	}
	return err
}

// successor returns the status of the best voter to take over leadership, or nil if none is
// fit. It picks the one that has applied the most.
func (c *Coordinator) successor(ctx context.Context) (best *coordpb.StatusReply) {
	for _, s := range c.fitVoters(ctx) {
		if best == nil || s.AppliedIndex > best.AppliedIndex {
			best = s
		}
	}
	return best
}

// fitVoters returns the status of the other voters that have free space, a correct clock and a
// nearly current log.
func (c *Coordinator) fitVoters(ctx context.Context) (fit []*coordpb.StatusReply) {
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
		_, wrongClock := c.registry.Nodes.ClockOf(s.Node, c.cfg.Clock.Now()) // a voter with a wrong clock would hand leadership back
		keepsUp := s.Leader == own.ID && s.KeptFrom == 0 && s.AppliedIndex+successorLagMax >= own.AppliedIndex
		if !s.StorageFull && !wrongClock && keepsUp {
			fit = append(fit, s)
		}
	}
	return fit
}
