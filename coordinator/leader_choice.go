package coordinator

import (
	"context"
	"slices"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator/upkeep"
	"minikv/internal/cluster/leadership"
	"minikv/proto/coordpb"
)

// bestLeaderDuty returns the duty that hands over if this leader is slow, is unreachable for
// gateways, or is a witness. Package leadership has the rules.
func (c *Coordinator) bestLeaderDuty() upkeep.Duty {
	var watch leadership.Watch
	return upkeep.Duty{Name: "look for a better leader", Next: upkeep.Every(watchEvery), Step: func(ctx context.Context, _ time.Time) error {
		voters, err := c.voterIDs()
		if err != nil {
			return err
		}
		cluster := c.cfg.Measured(c.ID(), voters)
		if !watch.Due(cluster, time.Now()) {
			return nil
		}
		defer func() { watch.Postpone(time.Now()) }()
		return c.handOverToBetter(ctx, cluster)
	}}
}

// handOverToBetter asks the other voters whether they could take over, and repeats the choice among
// those that can.
func (c *Coordinator) handOverToBetter(ctx context.Context, cluster leadership.Cluster) error {
	due := leadership.Choose(cluster).Reason
	fit := c.fitVoters(ctx)
	for i, v := range cluster.Voters {
		intact := slices.ContainsFunc(fit, func(s *coordpb.StatusReply) bool { return s.Incarnation == v.ID && s.Damage == "" })
		cluster.Voters[i].Fit = v.Fit && intact
	}
	choice := leadership.Choose(cluster)
	if choice.Reason != due {
		return nil
	}
	c.cfg.Log.Info("another coordinator would be a better leader", zap.String("node", choice.To.Node), zap.String("because", choice.Why))
	return c.handOver(choice.To.ID, choice.Reason)
}

func (c *Coordinator) voterIDs() (ids []string, err error) {
	members, err := c.node.Members()
	for _, m := range members {
		if m.Voter {
			ids = append(ids, m.ID)
		}
	}
	return ids, err
}
