package ops

import "minikv/internal/errs"

// Operations on the Raft group. A membership change responds once the new configuration is
// committed.
var (
	RaftList = newOp[None, RaftMembers](Spec{
		Name: "raft/list", Kind: Ask, Right: RightServerInfo,
		Description: "Lists the members of the Raft group.",
	})
	RaftAdd = newOp[RaftAddRequest, RaftMembers](Spec{
		Name: "raft/add", Kind: Do,
		Description: "Adds a running coordinator to the Raft group. It becomes a voter once it has caught up with the log.",
	})
	RaftRemove = newOp[RaftRemoveRequest, RaftMembers](Spec{
		Name: "raft/remove", Kind: Do,
		Description: "Removes a coordinator from the Raft group.",
	})
	RaftAccept = newOp[None, RaftMembers](Spec{
		Name: "raft/accept", Kind: Do,
		Description: "Accepts that the cluster has fewer than three voters, so that the status stops reporting it.",
	})
	RaftTransfer = newOp[RaftTransferRequest, RaftTransferAnswer](Spec{
		Name: "raft/transfer", Kind: Do,
		Description: "Transfers Raft leadership to another voter.",
	})
)

// RaftMembers lists the members of the Raft group after an operation.
type RaftMembers struct {
	Members []RaftMember `json:"members"` // the members after the operation
}

// RaftMember is a coordinator in the Raft group.
type RaftMember struct {
	Node        string `json:"node"`          // node name; empty if the coordinator is unreachable
	Incarnation string `json:"incarnation"`   // ID of this coordinator's data directory
	Address     string `json:"address"`       // RPC address
	RaftAddress string `json:"raft_address"`  // Raft address
	Voter       bool   `json:"voter"`         // whether the coordinator votes in Raft
	Leader      bool   `json:"leader"`        // whether the coordinator is the leader
	Up          bool   `json:"up"`            // whether the coordinator is reachable
	Applied     uint64 `json:"applied_index"` // index of the last applied log entry
	Behind      uint64 `json:"behind"`        // number of log entries by which the coordinator lags behind

	RoundTrip float64 `json:"round_trip_seconds,omitempty"` // shortest recent round-trip time to the leader; absent if it is unknown
	Sync      float64 `json:"sync_seconds,omitempty"`       // shortest recent time to append to its Raft log and sync it; absent if it is unknown
	Lag       float64 `json:"lag_seconds,omitempty"`        // age of the oldest committed log entry that it lacks
}

// RaftAddRequest names a running coordinator to add to the Raft group.
type RaftAddRequest struct {
	Address string `json:"address"` // RPC address of a running coordinator that is not a member
}

// RaftRemoveRequest names a member by its node, incarnation or address.
type RaftRemoveRequest struct {
	Member string `json:"member"` // node name, incarnation or address
}

// RaftTransferRequest names the voter that becomes the leader.
type RaftTransferRequest struct {
	Member string `json:"member"` // the voter that becomes the leader; empty selects the most up-to-date one
}

// RaftTransferAnswer names the leader after a transfer of leadership.
type RaftTransferAnswer struct {
	Leader string `json:"leader"` // node name of the new leader; empty if it is not known yet
	Term   uint64 `json:"term"`   // Raft term
}

// Check refuses a request without an address.
func (r *RaftAddRequest) Check() error { return requireField(RaftAdd.Name, "address", r.Address) }

// Check refuses a request without a member.
func (r *RaftRemoveRequest) Check() error { return requireField(RaftRemove.Name, "member", r.Member) }

func requireField(op, field, value string) error {
	if value == "" {
		return errs.E(op, errs.Invalid, "%s is missing", field)
	}
	return nil
}
