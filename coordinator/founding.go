package coordinator

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"slices"
	"strings"
	"time"

	"minikv/coordinator/consensus"
	"minikv/coordinator/liveness"
	"minikv/coordinator/meta"
	"minikv/coordinator/placement"
	"minikv/coordinator/rebalance"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// foundIfEmpty founds the cluster unless one exists. If two successive leaders both try, the first
// command takes effect.
func (c *Coordinator) foundIfEmpty(ctx context.Context) error {
	const op = "coordinator.found"
	l, err := c.layout(ctx)
	if err != nil {
		return errs.Wrap(op, err)
	}
	if len(l.GetCluster().GetId()) > 0 {
		c.founded.Store(true)
		return nil
	}
	volumes, shards, err := c.foundingVolumes()
	if err != nil {
		return err
	}
	if err := c.checkNoOtherGroup(); err != nil {
		return err
	}
	if err := c.checkNoFormerMember(); err != nil {
		return err
	}
	if len(volumes) == 0 {
		return errs.E(op, errs.Unavailable, "the cluster is not initialized, and no volume has joined yet")
	}
	id := make([]byte, 16)
	rand.Read(id)
	cmd := &metapb.Command{Op: &metapb.Command_CreateCluster{CreateCluster: &metapb.CreateCluster{
		Id: id, Fsync: c.cfg.Fsync, KeepS: uint32(c.cfg.SoftDelete / time.Second),
		Pool:    &metapb.PoolRow{Shards: c.cfg.Pool.Shards, Replication: c.cfg.Pool.Replication, BlobSize: c.cfg.Pool.BlobSize},
		Volumes: volumes,
		Shards:  shards,
	}}}
	if err := c.foundingPool(cmd.GetCreateCluster()); err != nil {
		return err
	}
	done, err := c.lockLevel(ctx, op)
	if err != nil {
		return err
	}
	defer done()
	if cmd.Level, err = c.foundingLevel(ctx, op); err != nil {
		return err
	}
	r, err := c.node.Propose(ctx, cmd)
	if err != nil {
		return errs.Wrap(op, err)
	}
	if r.Failed && errs.Kind(r.Kind) != errs.Conflict {
		return errs.E(op, errs.Kind(r.Kind), "%s", r.Message)
	}
	c.node.FlushSoon() // without this entry, nothing could be recovered from a damaged log
	c.founded.Store(true)
	return nil
}

// foundingVolumes returns the volumes and the shard table of a new cluster. It returns
// errs.Unavailable while too few suitable volumes have joined.
func (c *Coordinator) foundingVolumes() ([]*metapb.VolumeRow, []*metapb.ShardRow, error) {
	if c.cfg.FoundWith == 0 {
		if len(c.cfg.Volumes) == 0 {
			return nil, nil, nil
		}
		return c.cfg.Volumes, placedShards(c.cfg.Pool, c.cfg.Volumes), nil
	}
	rows := c.joinedVolumes()
	if need := max(c.cfg.FoundWith, int(c.cfg.Pool.Replication)); len(rows) < need {
		return nil, nil, errs.E("coordinator.found", errs.Unavailable,
			"%d of %d volumes needed to initialize the cluster have joined%s", len(rows), need, nodeListText(rows))
	}
	sameNode := func(a, b *metapb.VolumeRow) bool { return a.Node == b.Node }
	if nodes := len(slices.CompactFunc(slices.Clone(rows), sameNode)); nodes < c.cfg.FoundWithNodes {
		return nil, nil, errs.E("coordinator.found", errs.Unavailable, "the volumes of %d of %d nodes needed to initialize the cluster have joined%s; "+
			"set cluster-volumes to begin with fewer nodes", nodes, c.cfg.FoundWithNodes, nodeListText(rows))
	}
	if err := c.checkVolumesEmpty(); err != nil {
		return nil, nil, err
	}
	takes := 0
	for _, row := range rows {
		if meta.TakesShards(row) {
			takes++
		}
	}
	if need := int(c.cfg.Pool.Replication); takes < need {
		return nil, nil, errs.E("coordinator.found", errs.Unavailable, "%d volumes with a weight above 0 have joined, but %d replicas need as many volumes", takes, need)
	}
	return rows, placedShards(c.cfg.Pool, rows), nil
}

// nodeListText lists the nodes of the given volumes, as the end of an error message.
func nodeListText(rows []*metapb.VolumeRow) string {
	if len(rows) == 0 {
		return ""
	}
	var names []string
	for _, row := range rows {
		if !slices.Contains(names, row.Node) {
			names = append(names, row.Node)
		}
	}
	return ": on nodes " + strings.Join(names, ", ")
}

// checkVolumesEmpty refuses to found a cluster if a volume holds blobs. They belong to an earlier
// cluster, and a new one without that metadata would delete them as orphans.
func (c *Coordinator) checkVolumesEmpty() error {
	var nodes []string
	blobs := uint64(0)
	for _, h := range c.registry.Volumes.All() {
		if h.Last.Blobs > 0 {
			nodes, blobs = append(nodes, h.Node), blobs+h.Last.Blobs
		}
	}
	if len(nodes) == 0 {
		return nil
	}
	slices.Sort(nodes)
	return errs.E("coordinator.found", errs.Unavailable, "%d blobs of a cluster whose metadata is missing are on volumes of %s: start one of its coordinators, or restore "+
		"a backup (minikv restore); for an empty cluster, move those volumes away", blobs, strings.Join(slices.Compact(nodes), ", "))
}

// checkNoFormerMember refuses to found a cluster beside a node that has been a member of one. Its
// volumes need not show that, because all objects may have been inline.
func (c *Coordinator) checkNoFormerMember() error {
	nodes := c.registry.Nodes.FormerMembers()
	if len(nodes) == 0 {
		return nil
	}
	return errs.E("coordinator.found", errs.Unavailable, "%s", liveness.FormerMembersText(nodes))
}

// checkNoOtherGroup refuses to found a cluster while some node has a coordinator of another Raft
// group. This coordinator's directory may then have been wiped, so that its own state does not show
// that a cluster exists.
func (c *Coordinator) checkNoOtherGroup() error {
	const op = "coordinator.found"
	if c.cfg.FoundWith > 0 && c.registry.Volumes.Age(c.cfg.Clock.Now()) < heartbeatSettleTime {
		return errs.E(op, errs.Unavailable, "waiting for other nodes to report data of an earlier cluster")
	}
	members, err := c.node.Members()
	if err != nil {
		return errs.Wrap(op, err)
	}
	var nodes []string
	for _, k := range c.registry.Nodes.All(c.cfg.Clock.Now()) {
		id := k.Info.GetCoordinator()
		if id != "" && !slices.ContainsFunc(members, func(m consensus.Member) bool { return m.ID == id }) {
			nodes = append(nodes, k.Node)
		}
	}
	if len(nodes) == 0 {
		return nil
	}
	return errs.E(op, errs.Unavailable, "coordinators of another Raft group on %s may have the metadata of a cluster: recover from one of them "+
		"(minikv restore --from-coordinator); for an empty cluster, move their directories away", strings.Join(nodes, ", "))
}

// joinedVolumes returns rows for the volumes that have sent heartbeats, numbered in the order of
// their nodes' names.
func (c *Coordinator) joinedVolumes() []*metapb.VolumeRow {
	var rows []*metapb.VolumeRow
	for _, h := range c.registry.Volumes.All() {
		rows = append(rows, &metapb.VolumeRow{
			Id: h.Last.Incarnation, Node: h.Node, Zone: h.Zone,
			Capacity: h.Last.DiskTotal, Address: h.Last.Address, Weight: h.Last.Weight,
		})
	}
	slices.SortFunc(rows, func(a, b *metapb.VolumeRow) int {
		return cmp.Or(cmp.Compare(a.Node, b.Node), bytes.Compare(a.Id, b.Id))
	})
	for i, row := range rows {
		row.Number = uint32(i + 1)
	}
	return rows
}

// placedShards spreads the shards evenly over the volumes and their failure domains.
func placedShards(p Pool, rows []*metapb.VolumeRow) []*metapb.ShardRow {
	volumes := make([]placement.Volume, len(rows))
	for i, r := range rows {
		volumes[i] = rebalance.VolumeOf(r)
	}
	shards := make([]*metapb.ShardRow, p.Shards)
	for i, members := range placement.Table(p.Shards, p.Replication, volumes) {
		slices.Sort(members)
		shards[i] = &metapb.ShardRow{Shard: uint32(i), Epoch: 1, Members: members}
	}
	rebalance.EvenOut(&metapb.Layout{Pools: []*metapb.PoolRow{{Shards: p.Shards, Replication: p.Replication}}, Shards: shards, Volumes: rows})
	return shards
}
