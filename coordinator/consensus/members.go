package consensus

import (
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"minikv/internal/errs"
)

// memberChangeTimeout bounds the wait for Raft to accept a membership change.
const memberChangeTimeout = 5 * time.Second

// Member is a member of the Raft group.
type Member struct {
	ID      string // the coordinator's incarnation
	Address string // the address in the Raft configuration
	Voter   bool
}

// At returns the member's address for use in messages. If it has several addresses, At returns the
// first.
func (m Member) At() string {
	at, _, _ := strings.Cut(m.Address, ",")
	return at
}

// Formed reports whether this node has been, or may have been, part of a Raft group: it has log
// entries or a snapshot, or has seen an election. A node that is not formed has neither voted nor
// acknowledged an entry.
func (n *Node) Formed() bool {
	return n.raft.LastIndex() > 0 || n.newestSnapshot() > 0 || n.raft.CurrentTerm() > 1
}

// Form bootstraps a new Raft group of the given voters, which must include this node. It returns
// errs.Conflict if the node is already formed. Only one node of a new group may call Form, because
// two different initial configurations would be two groups. The other voters receive the
// configuration from this node.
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

// Stand makes this node start an election immediately, as if leadership had been transferred to it.
// Raft would otherwise first wait for a leader's heartbeat, although the first node of a group
// knows that there is no leader.
func (n *Node) Stand() {
	n.trans.deliver(raft.RPC{
		Command:  &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}},
		RespChan: make(chan raft.RPCResponse, 1),
	})
}

// Members returns the members of the latest Raft configuration.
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

// Confirm returns nil if this node has the given incarnation and its current term is term. A leader
// calls it remotely before it serves reads; see Confirmer.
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

// Admit adds a coordinator as a non-voting member. A member with the same address and a different
// incarnation is the same coordinator before it lost its directory, and is removed first. Only the
// leader can admit members.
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
			if err := n.await(n.raft.RemoveServer(raft.ServerID(m.ID), 0, memberChangeTimeout)); err != nil {
				return classifyChangeError(op, err)
			}
		}
	}
	return classifyChangeError(op, n.await(n.raft.AddNonvoter(raft.ServerID(id), raft.ServerAddress(addr), 0, memberChangeTimeout)))
}

// Promote makes a non-voting member a voter. The member should have caught up. Promote returns
// errs.Conflict if m is no longer a member or is already a voter. Only the leader can promote
// members.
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
	return classifyChangeError(op, n.await(n.raft.AddVoter(raft.ServerID(m.ID), raft.ServerAddress(m.Address), 0, memberChangeTimeout)))
}

// Readdress changes a member's address. A voter remains a voter. It returns errs.Conflict if id is
// no longer a member or the address is in use. Only the leader can change addresses.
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
	return classifyChangeError(op, n.await(n.raft.AddNonvoter(raft.ServerID(id), raft.ServerAddress(addr), 0, memberChangeTimeout))) // AddNonvoter does not demote a voter
}
