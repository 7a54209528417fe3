package consensus

import (
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"minikv/internal/errs"
)

// memberChangeTimeout bounds one change of members.
const memberChangeTimeout = 5 * time.Second

// Member is a member of the Raft group.
type Member struct {
	ID      string // its incarnation
	Address string // as in Raft's configuration
	Voter   bool
}

// At is where people find it: the first of its addresses, if there are several.
func (m Member) At() string {
	at, _, _ := strings.Cut(m.Address, ",")
	return at
}

// Formed says whether this node has been part of a Raft group, or may have been: it has a log, a
// snapshot, or has heard of an election. One that is not formed has promised nothing to anyone.
func (n *Node) Formed() bool {
	return n.raft.LastIndex() > 0 || n.newestSnapshot() > 0 || n.raft.CurrentTerm() > 1
}

// Form makes a node that is not formed the first of a group of the given voters, of which it is
// one. Only one node of a new group may do so: two first configurations that differ would be two
// groups. The others learn it from this one.
func (n *Node) Form(voters []Member) error {
	const op = "consensus.Form"
	if n.Formed() {
		return errs.E(op, errs.Conflict, "this coordinator already belongs to a Raft group")
	}
	servers := make([]raft.Server, len(voters))
	for i, m := range voters {
		servers[i] = raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(m.ID), Address: raft.ServerAddress(m.Address)}
	}
	return errs.Wrap(op, n.raft.BootstrapCluster(raft.Configuration{Servers: servers}).Error())
}

// Stand has this node ask for votes at once, as if the lead was handed over to it. Raft would first
// wait for the heartbeat of a leader, which the first node of a group knows that there can't be.
func (n *Node) Stand() {
	n.trans.deliver(raft.RPC{
		Command:  &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}},
		RespChan: make(chan raft.RPCResponse, 1),
	})
}

// Members are those of the latest configuration.
func (n *Node) Members() ([]Member, error) {
	servers, err := n.configuration()
	if err != nil {
		return nil, errs.Wrap("consensus.Members", err)
	}
	all := make([]Member, len(servers))
	for i, s := range servers {
		all[i] = memberOf(s)
	}
	return all, nil
}

// Confirm returns nil when this node is of the incarnation and its current term is the given one.
func (n *Node) Confirm(incarnation string, term uint64) error {
	const op = "consensus.Confirm"
	if incarnation != string(n.id) {
		return errs.E(op, errs.Conflict, "this coordinator is %s, not %s", n.id, incarnation)
	}
	if now := n.raft.CurrentTerm(); now != term {
		return errs.E(op, errs.NotLeader, "the current term is %d, not %d", now, term)
	}
	return nil
}

// Admit adds a coordinator that does not vote. A member with the same address and another
// incarnation is this coordinator before it lost its folder, and is removed first. Only the leader
// can.
func (n *Node) Admit(id, addr string) error {
	const op = "consensus.Admit"
	n.membersMu.Lock()
	defer n.membersMu.Unlock()
	members, err := n.Members()
	if err != nil {
		return err
	}
	for _, m := range members {
		switch {
		case m.ID == id:
			return nil
		case m.Address == addr:
			if err := n.raft.RemoveServer(raft.ServerID(m.ID), 0, memberChangeTimeout).Error(); err != nil {
				return classifyChangeError(op, err)
			}
		}
	}
	return classifyChangeError(op, n.raft.AddNonvoter(raft.ServerID(id), raft.ServerAddress(addr), 0, memberChangeTimeout).Error())
}

// Promote makes a member a voter; one that is no member any more stays out: errs.Conflict. Only the
// leader can; the member should have caught up.
func (n *Node) Promote(m Member) error {
	const op = "consensus.Promote"
	n.membersMu.Lock()
	defer n.membersMu.Unlock()
	servers, err := n.configuration()
	if err != nil {
		return errs.Wrap(op, err)
	}
	if !slices.ContainsFunc(servers, func(s raft.Server) bool { return memberOf(s) == m }) {
		return errs.E(op, errs.Conflict, "%s is not a member, or is already a voter", m.ID)
	}
	return classifyChangeError(op, n.raft.AddVoter(raft.ServerID(m.ID), raft.ServerAddress(m.Address), 0, memberChangeTimeout).Error())
}

// Readdress gives a member another address; one that votes still does. errs.Conflict: it is no
// member any more, or another one has that address. Only the leader can.
func (n *Node) Readdress(id, addr string) error {
	const op = "consensus.Readdress"
	n.membersMu.Lock()
	defer n.membersMu.Unlock()
	servers, err := n.configuration()
	if err != nil {
		return errs.Wrap(op, err)
	}
	if !slices.ContainsFunc(servers, func(s raft.Server) bool { return string(s.ID) == id }) {
		return errs.E(op, errs.Conflict, "%s is not a member", id)
	}
	for _, s := range servers {
		if string(s.Address) == addr {
			return errs.E(op, errs.Conflict, "%s is at %s", s.ID, addr)
		}
	}
	return classifyChangeError(op, n.raft.AddNonvoter(raft.ServerID(id), raft.ServerAddress(addr), 0, memberChangeTimeout).Error()) // takes no vote from a voter
}
