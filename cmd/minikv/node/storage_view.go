package node

import (
	"context"

	"minikv/cmd/minikv/operate"
	"minikv/internal/buildinfo"
	"minikv/internal/config"
	"minikv/internal/errs"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
	"minikv/proto/volumepb"
)

var _ operate.View = (*storage)(nil)

func (s *storage) Self() (string, []string) {
	return operate.Alone, []string{config.RoleGateway, config.RoleCoordinator, config.RoleVolume}
}

func (s *storage) CurrentLayout(ctx context.Context) *metapb.Layout {
	_ = s.meta.RefreshLayout(ctx) // the one before does
	l := s.meta.Layout()
	if len(l.GetVolumes()) == 1 && l.Volumes[0].Node == "" {
		l = &metapb.Layout{Cluster: l.Cluster, Pools: l.Pools, Shards: l.Shards, Volumes: []*metapb.VolumeRow{
			{Number: l.Volumes[0].Number, Id: l.Volumes[0].Id, Node: operate.Alone, Capacity: l.Volumes[0].Capacity},
		}}
	}
	return l
}

func (s *storage) Coordinators(context.Context) []*coordpb.StatusReply {
	st := s.coord.Status()
	version, _ := buildinfo.Get()
	return []*coordpb.StatusReply{withDamage(&coordpb.StatusReply{
		Node: operate.Alone, Incarnation: st.ID, State: st.State, Ready: st.Ready, Formed: true, Term: st.Term, Leader: st.Leader,
		CommitIndex: st.CommitIndex, AppliedIndex: st.AppliedIndex, LastIndex: st.LastIndex, SnapshotIndex: st.SnapshotIndex,
		ProposalsQueued: st.Queued, ProposalsInFlight: st.InFlight, ProposalsUnknown: st.Unknown, ClockWarning: st.ClockWarning, Searching: st.Searching,
		StorageFull: st.StorageFull, SpaceLacking: st.Lacking, Held: s.coord.Held(), Version: version, Servers: []*coordpb.Server{{Incarnation: st.ID, Voter: true}},
	}, s.coord)}
}

func (s *storage) VolumeStats(_ context.Context, number uint32) (*volumepb.StatsReply, error) {
	if number != volumeNumber {
		return nil, errs.E("node.Stats", errs.Unavailable, "there is no volume %d", number)
	}
	return s.volume.statsReply(), nil
}

// nodesNow is this node alone, as it would tell a leader.
func (s *storage) Nodes(context.Context) (*coordpb.NodesReply, error) {
	_, roles := s.Self()
	info := s.about.info(roles)
	info.Unresolved = uint64(s.meta.Unresolved())
	return &coordpb.NodesReply{Nodes: []*coordpb.KnownNode{{Node: operate.Alone, Info: info}}}, nil
}

func (s *storage) Waiting() []string { return nil }

// WhySilent has no other coordinators to tell of.
func (s *storage) WhySilent(string) error { return nil }

// Certificates are those of this node.
func (s *storage) Certificates() []*coordpb.Certificate { return s.about.certs.wire() }

// QueryStats reads the counts of the metadata, after the bad replicas that reads have found here.
func (s *storage) QueryStats(ctx context.Context, q *metapb.StatsQuery) (*metapb.StatsAnswer, error) {
	s.report.Flush(ctx)
	a, err := s.meta.Read(ctx, &metapb.Query{Q: &metapb.Query_Stats{Stats: q}})
	return a.GetStats(), err
}
