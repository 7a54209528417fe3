package ops

import "minikv/internal/errs"

// Pools and how many replicas their blobs have.
var (
	PoolList           = newOp[None, PoolListAnswer](Spec{Name: "pool/list", Kind: Ask, Right: RightServerInfo})
	PoolSetReplication = newOp[PoolReplicationRequest, PoolListAnswer](Spec{Name: "pool/set-replication", Kind: Do})
)

// PoolReplicationRequest asks for another number of replicas.
type PoolReplicationRequest struct {
	Pool        uint32 `json:"pool"`            // pool number; 0 is the only pool
	Replication uint32 `json:"replication"`     // new replication factor, 1 to 7
	Yes         bool   `json:"yes,omitempty"`   // required to lower the replication factor
	Force       bool   `json:"force,omitempty"` // allow more replicas than nodes
}

// Check refuses a request without a number.
func (r *PoolReplicationRequest) Check() error {
	if r.Replication == 0 {
		return errs.E(PoolSetReplication.Name, errs.Invalid, "replication is missing or 0; allowed: a number from 1 to 7")
	}
	return nil
}

// PoolListAnswer is every pool, by number.
type PoolListAnswer struct {
	Pools    []Pool   `json:"pools"`              // all pools, sorted by number
	Warnings []string `json:"warnings,omitempty"` // warnings about the change
}

// Pool is a pool and how far its shards are from what is asked of it.
type Pool struct {
	Pool        uint32 `json:"pool"`        // pool number
	Replication uint32 `json:"replication"` // replication factor
	Shards      uint32 `json:"shards"`      // number of shards
	BlobSize    uint32 `json:"blob_size"`   // maximum size of a blob
	State       string `json:"state"`       // steady, raising, lowering, or changing (both at once)
	MembersMin  int    `json:"members_min"` // smallest number of replicas that a shard has
	MembersMax  int    `json:"members_max"` // largest number of replicas that a shard has
	TooFew      int    `json:"too_few"`     // shards with fewer replicas than the replication factor
	TooMany     int    `json:"too_many"`    // shards with more replicas than the replication factor
	Moving      int    `json:"moving"`      // shards that are being moved, for any reason
	Kept        int    `json:"kept"`        // released replicas, which are deleted when the horizon has passed
}
