package node

import (
	"context"
	"errors"

	"go.uber.org/zap"

	"minikv/cmd/minikv/datadir"
	"minikv/cmd/minikv/operate"
	"minikv/coordinator"
	"minikv/coordinator/member"
	"minikv/internal/config"
	"minikv/internal/errs"
	"minikv/internal/metaclient"
	"minikv/proto/metapb"
)

// A single process with several disks is a cluster of one node that has no ports: it moves shards
// and watches its volumes as a cluster does.

// aloneAddress is the address of its volumes. One without an address would count as always up.
const aloneAddress = "in-process"

func (c *cluster) alone() bool { return !c.cfg.Clustered() }

// openAlone is openCluster for such a process.
func openAlone(ctx context.Context, cfg *config.Config, dir *datadir.Dir, log *zap.Logger, fatal func(error), self *about) (c *cluster, err error) {
	c = newCluster(cfg, dir, log, self)
	defer func() {
		if err != nil {
			err = errors.Join(err, c.Close())
		}
	}()
	sole := new(struct{ member.Coordinator })
	c.ports, c.leader = &member.Ports{RPCAddress: aloneAddress}, member.NewLeader(sole)
	c.volumes = &volumes{cfg: cfg, log: c.log, leader: c.leader, address: aloneAddress, clients: map[uint32]volumeAt{}}
	named := *cfg
	named.Node = operate.Alone
	c.member = member.New(&named, c.ports, member.Parts{
		Leader: c.leader, Layout: c.volumes, Volumes: c.members, Info: c.nodeInfo, Heard: c.heard, Fatal: fatal,
	}, &c.awaiting, c.log)
	if err = c.openDisks(); err != nil {
		return c, err
	}
	cc := c.coordinatorConfig(dir, log, fatal)
	if err = c.foundWithOwnVolumes(&cc); err != nil {
		return c, err
	}
	if err = c.openOwnCoordinator(ctx, cc); err != nil {
		return c, err
	}
	stored := c.coord.LastLayout() // before any volume registers
	sole.Coordinator = c.coord
	c.leader.Own(c.coord)
	if err = lonely(c.coord, dir.Path); err != nil {
		return c, err
	}
	if !c.set.Record().Metadata { // a new store has all its copies before the first write
		c.set.SetCopiesWanted(c.copiesWanted(foundingLayout(&cc)))
	}
	if err = c.watchDisks(); err != nil {
		return c, err
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if err = c.coord.WaitReady(ctx); err != nil {
		return c, err
	}
	l, err := c.leader.Layout(ctx)
	if err != nil {
		return c, err
	}
	if want := replicasAfterRestore(stored, c.own(), cfg.Replication); want > 0 {
		c.tasks.Go(func() { c.raiseReplication(stored.Pools[0].Replication, want) })
	}
	checkPolicy(log, cfg, l)
	checkFixed(log, cfg, l)
	c.operator = operate.New(c.operatorParts())
	c.report = metaclient.NewReports(c.leader, log.Named("reports"))
	return c, nil
}

// foundWithOwnVolumes says what a new store is created with.
func (c *cluster) foundWithOwnVolumes(cc *coordinator.Config) error {
	for i, v := range c.own() {
		told := ownVolume{c.volumes, v}.Told()
		if told.Blobs > 0 && !c.set.Record().Metadata {
			return errs.E("node.Open", errs.Conflict, "%s holds %d blobs, but no disk has the store's metadata: restore a backup (minikv restore). "+
				"For a cluster node, set --node", v.dir, told.Blobs)
		}
		cc.Volumes = append(cc.Volumes, &metapb.VolumeRow{
			Number: uint32(i + 1), Id: told.Incarnation, Node: operate.Alone, Zone: c.cfg.Zone, Address: aloneAddress, Capacity: told.DiskTotal,
			Format: told.Format,
		})
	}
	cc.Pool.Replication, cc.Unread = uint32(min(c.cfg.Replication, len(cc.Volumes))), c.front.unreadAt
	cc.Code = c.cfg.Disks.Code
	return nil
}
