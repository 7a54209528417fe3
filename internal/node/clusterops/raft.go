package clusterops

import (
	"context"
	"encoding/hex"
	"strings"
	"sync"
	"time"

	"minikv/coordinator"
	"minikv/coordinator/consensus"
	"minikv/internal/cluster/election"
	"minikv/internal/cluster/linkprobe"
	"minikv/internal/cluster/rpc/raftnet"
	"minikv/internal/config"
	"minikv/internal/errs"
	"minikv/internal/ops"
	"minikv/proto/coordpb"
)

// raftGroup implements the operations with which the leader lists and changes the Raft group.
type raftGroup struct {
	election election.Timeout
	coord    *coordinator.Coordinator
	cfg      *config.Config
	view     View
	// statusOf requests the status of the coordinator at an RPC address. It is nil for a single
	// process.
	statusOf func(ctx context.Context, addr string) (*coordpb.StatusReply, error)
	// transferring has capacity 1 and is full during a transfer, so that each transfer checks its
	// target after the previous one has ended.
	transferring chan struct{}
}

func (g raftGroup) handlers() []ops.Handler {
	return []ops.Handler{
		ops.Handle(ops.RaftList, func(ctx context.Context, _ *ops.None, _ ops.Progress) (*ops.RaftMembers, error) {
			return g.listWithTimes(ctx)
		}),
		ops.Handle(ops.RaftAdd, func(ctx context.Context, q *ops.RaftAddRequest, _ ops.Progress) (*ops.RaftMembers, error) {
			return g.listAfter(ctx, g.add(ctx, q.Address))
		}),
		ops.Handle(ops.RaftRemove, func(ctx context.Context, q *ops.RaftRemoveRequest, _ ops.Progress) (*ops.RaftMembers, error) {
			return g.listAfter(ctx, g.remove(ctx, q.Member))
		}),
		ops.Handle(ops.RaftAccept, func(ctx context.Context, _ *ops.None, _ ops.Progress) (*ops.RaftMembers, error) {
			if g.statusOf == nil {
				return nil, errAlone
			}
			return g.listAfter(ctx, g.coord.AcceptVoters(ctx))
		}),
		ops.Handle(ops.RaftTransfer, func(ctx context.Context, q *ops.RaftTransferRequest, _ ops.Progress) (*ops.RaftTransferAnswer, error) {
			a, err := g.transfer(ctx, q.Member)
			return a, retryAtLeader(err)
		}),
	}
}

// retryAtLeader converts errs.NotLeader to errs.NotProposed, so that the operation is retried at
// the new leader. It returns other errors unchanged.
func retryAtLeader(err error) error {
	if errs.Is(err, errs.NotLeader) {
		return errs.WrapKind("raft", errs.NotProposed, err)
	}
	return err
}

// listAfter returns the members after a change, or the change's error err.
func (g raftGroup) listAfter(ctx context.Context, err error) (*ops.RaftMembers, error) {
	if err != nil {
		return nil, retryAtLeader(err)
	}
	return g.listWithTimes(ctx)
}

// listWithTimes is like list, and adds what the members have measured.
func (g raftGroup) listWithTimes(ctx context.Context) (*ops.RaftMembers, error) {
	surveyed := make(chan *linkprobe.Picture, 1)
	go func() { surveyed <- survey(ctx, g.view, g.election) }()
	list, err := g.list(ctx)
	p := <-surveyed
	if err != nil {
		return nil, err
	}
	for i := range list.Members {
		if m := &list.Members[i]; m.Up {
			lag, _ := p.Lag(m.Incarnation)
			m.Lag, m.Sync = lagSeconds(lag), p.Sync(m.Node).Seconds()
			m.RoundTrip = p.RoundTrip(g.cfg.Node, m.Node).Seconds()
		}
	}
	return list, nil
}

// list returns the members with their status, which it requests from all of them in parallel.
func (g raftGroup) list(ctx context.Context) (*ops.RaftMembers, error) {
	members, err := g.coord.Members()
	if err != nil {
		return nil, err
	}
	own := g.coord.Status()
	out := &ops.RaftMembers{Members: make([]ops.RaftMember, len(members))}
	var wg sync.WaitGroup
	for i, m := range members {
		wg.Go(func() { out.Members[i] = g.member(ctx, m, own) })
	}
	wg.Wait()
	return out, nil
}

func (g raftGroup) member(ctx context.Context, m consensus.Member, own coordinator.Status) ops.RaftMember {
	r := ops.RaftMember{Incarnation: m.ID, Voter: m.Voter, Leader: m.ID == own.Leader}
	if m.ID == own.ID {
		r.Node = g.cfg.Node
		r.Up = true
		r.Applied = own.AppliedIndex
	}
	if g.statusOf == nil {
		r.Node = Alone
		return r
	}
	var err error
	if r.Address, r.RaftAddress, err = raftnet.SplitAddress(m.Address); err != nil {
		r.Address = m.Address
	}
	if m.ID != own.ID {
		r.Node = nodeAt(g.cfg, r.Address)
		if s := g.memberStatus(ctx, m); s != nil {
			r.Node = s.Node
			r.Up = true
			r.Applied = s.AppliedIndex
		}
	}
	r.Behind = own.CommitIndex - min(own.CommitIndex, r.Applied)
	return r
}

// memberStatus returns the status that a member reports. It returns nil if the member does not
// respond, has shut down, or has been replaced by another coordinator at its address.
func (g raftGroup) memberStatus(ctx context.Context, m consensus.Member) *coordpb.StatusReply {
	addr, _, err := raftnet.SplitAddress(m.Address)
	if err != nil || g.statusOf == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, g.election.ScaleStatus(statusMax))
	defer cancel()
	s, err := g.statusOf(ctx, addr)
	if err != nil || s.Incarnation != m.ID || s.State == "Shutdown" {
		return nil
	}
	return s
}

var errAlone = errs.E("raft", errs.Unsupported, "this is a single-process store without a Raft group to change; create a cluster with --node and --cluster")

// add adds the coordinator at an RPC address to the group. The new member does not vote until it
// has caught up.
func (g raftGroup) add(ctx context.Context, addr string) error {
	const op = "raft.add"
	if g.statusOf == nil {
		return errAlone
	}
	ask, cancel := context.WithTimeout(ctx, g.election.ScaleStatus(2*statusMax))
	defer cancel()
	s, err := g.statusOf(ask, addr)
	switch {
	case err != nil:
		return errs.E(op, errs.Unavailable, "the node at %s is unreachable: %v", addr, err)
	case s.RaftAddress == "" || s.Incarnation == "":
		return errs.E(op, errs.Invalid, "the node at %s has no coordinator; allowed: a node with the coordinator role", addr)
	case s.State == "Shutdown":
		return errs.E(op, errs.Conflict, "node %s was removed from the group and has not been restarted since; restart it, then add it", s.Node)
	case s.Formed && s.Cluster != hex.EncodeToString(g.coord.ClusterID()):
		return errs.E(op, errs.Conflict, "node %s belongs to another cluster, %s", s.Node, clusterText(s.Cluster))
	}
	members, err := g.coord.Members()
	if err != nil {
		return errs.Wrap(op, err)
	}
	for _, m := range members {
		if m.ID == s.Incarnation {
			return errs.E(op, errs.Conflict, "node %s is already a member", s.Node)
		}
	}
	return g.coord.Admit(s.Incarnation, raftnet.JoinAddresses(addr, s.RaftAddress))
}

func clusterText(s string) string {
	if s == "" {
		return "which was never initialized"
	}
	return s
}

// remove removes a member from the group. If that member is the leader, it transfers leadership and
// returns errs.NotProposed, so that the new leader repeats the operation.
func (g raftGroup) remove(ctx context.Context, name string) error {
	const op = "raft.remove"
	if g.statusOf == nil {
		return errAlone
	}
	m, up, err := g.find(ctx, name)
	if err != nil {
		return err
	}
	err = g.coord.Remove(m.ID, func(m consensus.Member) bool { return up[m.ID] })
	if m.ID != g.coord.ID() || !errs.Is(err, errs.NotLeader) {
		return errs.Wrap(op, err)
	}
	if err := g.coord.TransferTo(""); err != nil {
		return errs.Wrap(op, err)
	}
	return errs.E(op, errs.NotProposed, "leadership has been transferred; try again")
}

// find returns the member with the given node name, address or incarnation ID. A prefix of at least
// 8 characters of the ID is enough. up records, by ID, which members respond.
func (g raftGroup) find(ctx context.Context, name string) (found consensus.Member, up map[string]bool, err error) {
	const op = "raft"
	list, err := g.list(ctx)
	if err != nil {
		return found, nil, err
	}
	up = map[string]bool{}
	var names []string
	matches := 0
	for _, m := range list.Members {
		up[m.Incarnation] = m.Up
		names = append(names, m.Node)
		short := len(name) >= 8 && strings.HasPrefix(m.Incarnation, name)
		if m.Node == name || m.Address == name || m.RaftAddress == name || short {
			matches++
			found = consensus.Member{ID: m.Incarnation, Address: raftnet.JoinAddresses(m.Address, m.RaftAddress), Voter: m.Voter}
		}
	}
	switch {
	case matches == 0:
		return found, nil, errs.E(op, errs.NoSuchKey, "%q is not a member; the members are %s", name, strings.Join(names, ", "))
	case matches > 1:
		return found, nil, errs.E(op, errs.Invalid, "%q matches more than one member; specify the incarnation", name)
	}
	return found, up, nil
}

// transferTimeout limits the wait for the new leader after a transfer.
const transferTimeout = 5 * time.Second

// transfer transfers leadership to the named member, or to any voter if name is empty, and waits
// until a leader is elected.
func (g raftGroup) transfer(ctx context.Context, name string) (*ops.RaftTransferAnswer, error) {
	const op = "raft.transfer"
	if g.statusOf == nil {
		return nil, errAlone
	}
	select {
	case g.transferring <- struct{}{}:
		defer func() { <-g.transferring }()
	case <-ctx.Done():
		return nil, errs.WrapKind(op, errs.NotProposed, ctx.Err())
	}
	if err := g.coord.Leads(); err != nil { // the previous transfer may have succeeded
		return nil, errs.Wrap(op, err)
	}
	before := g.coord.Status()
	id := ""
	if name != "" {
		m, up, err := g.find(ctx, name)
		if err != nil {
			return nil, err
		}
		if !up[m.ID] {
			return nil, errs.E(op, errs.Conflict, "%s is unreachable and cannot become the leader", name)
		}
		if !before.StorageFull && g.memberStatus(ctx, m).GetStorageFull() {
			return nil, errs.E(op, errs.Conflict, "the disk of %s is full, so it would hand leadership back: free space there first", name)
		}
		if m.Voter && m.ID != before.ID {
			// In an idle cluster, a member that receives nothing would otherwise count as caught up.
			index, err := g.coord.AppendEmpty()
			if err != nil {
				return nil, errs.Wrap(op, err)
			}
			if err := g.awaitCaughtUp(ctx, name, m, index); err != nil {
				return nil, err
			}
		}
		id = m.ID
	}
	if err := g.coord.TransferTo(id); err != nil {
		return nil, errs.Wrap(op, err)
	}
	late := time.NewTimer(g.election.Scale(transferTimeout))
	defer late.Stop()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		st := g.coord.Status()
		if st.Leader != "" && (st.Term > before.Term || id == before.ID) {
			elected := g.nodeOf(ctx, st.Leader)
			if id != "" && st.Leader != id { // errs.NotProposed makes that leader repeat the operation
				return nil, errs.E(op, errs.NotProposed, "%s was elected instead of %s; try again", elected, name)
			}
			return &ops.RaftTransferAnswer{Leader: elected, Term: st.Term}, nil
		}
		select {
		case <-tick.C:
		case <-late.C:
			return nil, errs.E(op, errs.IndeterminateResult, "leadership was transferred, but no leader is elected yet")
		}
	}
}

// catchUpTimeout limits the wait for the target of a transfer. It exceeds the 10 s for which Raft
// may pause replication to a member that has been down.
const catchUpTimeout = 15 * time.Second

// awaitCaughtUp waits until the member m, which the user has called name, knows that the log is
// committed up to index. A transfer must not start earlier, because the leader refuses writes while
// it waits for the target. If such a transfer is repeated, Raft refuses writes until replication to
// the target resumes, which can take as long as sending a snapshot.
func (g raftGroup) awaitCaughtUp(ctx context.Context, name string, m consensus.Member, index uint64) error {
	const op = "raft.transfer"
	late := time.NewTimer(catchUpTimeout)
	defer late.Stop()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for g.memberStatus(ctx, m).GetCommitIndex() < index {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return errs.WrapKind(op, errs.NotProposed, ctx.Err())
		case <-late.C:
			return errs.E(op, errs.Unavailable, "%s has not caught up with the Raft log and cannot become the leader yet; minikv raft list shows how far it is behind", name)
		}
	}
	return nil
}

// nodeOf returns the node name of the member with the given ID, or the ID if the name is unknown.
// It ignores the cancellation of ctx, which happens when this coordinator loses leadership.
func (g raftGroup) nodeOf(ctx context.Context, id string) string {
	members, err := g.coord.Members()
	if err != nil {
		return id
	}
	for _, m := range members {
		if m.ID != id {
			continue
		}
		if m.ID == g.coord.ID() {
			return g.cfg.Node
		}
		if s := g.memberStatus(context.WithoutCancel(ctx), m); s != nil {
			return s.Node
		}
	}
	return id
}
