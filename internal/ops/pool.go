package ops

import (
	"minikv/internal/errs"
	"minikv/internal/object"
)

// Pools, and how their blobs are protected.
var (
	PoolList = newOp[None, PoolListAnswer](Spec{
		Name: "pool/list", Kind: Ask, Right: RightServerInfo,
		Description: "Lists the pools, what each survives, and how much usable space is left.",
	})
	PoolSetReplication = newOp[PoolReplicationRequest, PoolListAnswer](Spec{
		Name: "pool/set-replication", Kind: Do,
		Description: "Changes the replication factor. The shards are adjusted in the background.",
	})
	PoolAdd = newOp[PoolAddRequest, PoolListAnswer](Spec{
		Name: "pool/add", Kind: Do, ChangesLayout: true,
		Description: "Creates an erasure-coded pool. Existing objects stay as they are.",
	})
	PoolRemove = newOp[PoolRemoveRequest, PoolListAnswer](Spec{
		Name: "pool/remove", Kind: Do,
		Description: "Removes an erasure-coded pool that holds no data.",
	})
)

// PoolReplicationRequest asks for another number of replicas.
type PoolReplicationRequest struct {
	Pool        uint32 `json:"pool"`            // pool number; only pool 0 has replicas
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

// PoolAddRequest asks for an erasure-coded pool.
type PoolAddRequest struct {
	Code    string `json:"code"`              // K+M, such as 4+2; auto chooses the code that suits the disks
	Default bool   `json:"default,omitempty"` // make it the pool of all buckets that name none
	Yes     bool   `json:"yes,omitempty"`     // required if it survives only one disk, or not one of several nodes or zones
}

// Check refuses a malformed code.
func (r *PoolAddRequest) Check() error {
	if r.Code == "auto" {
		return nil
	}
	_, err := object.ParseCode(r.Code)
	return err
}

// PoolRemoveRequest names an erasure-coded pool.
type PoolRemoveRequest struct {
	Code string `json:"code"` // code of the pool, such as 4+2
}

// Check refuses a malformed code.
func (r *PoolRemoveRequest) Check() error {
	_, err := object.ParseCode(r.Code)
	return err
}

// PoolListAnswer is every pool, by number.
type PoolListAnswer struct {
	Pools     []Pool   `json:"pools"`               // all pools, sorted by number
	Warnings  []string `json:"warnings,omitempty"`  // warnings about the change
	Notes     []string `json:"notes,omitempty"`     // what else limits the failures that the store survives
	Suggested string   `json:"suggested,omitempty"` // the code that suits the present disks; absent if that is replicas
}

// Pool is a pool and how far its shards are from what is asked of it.
type Pool struct {
	Pool        uint32 `json:"pool"`        // pool number
	Replication uint32 `json:"replication"` // replication factor; 1 in an erasure-coded pool
	Shards      uint32 `json:"shards"`      // number of shards, or of groups in an erasure-coded pool
	BlobSize    uint32 `json:"blob_size"`   // maximum size of a blob
	State       string `json:"state"`       // steady, raising, lowering, or changing (both at once)
	MembersMin  int    `json:"members_min"` // smallest number of replicas that a shard has
	MembersMax  int    `json:"members_max"` // largest number of replicas that a shard has
	TooFew      int    `json:"too_few"`     // shards with fewer replicas than the replication factor
	TooMany     int    `json:"too_many"`    // shards with more replicas than the replication factor
	Moving      int    `json:"moving"`      // shards that are being moved, for any reason
	Kept        int    `json:"kept"`        // released replicas, which are deleted when the horizon has passed

	Code        string       `json:"code"`              // replicas, or an erasure code such as 4+2
	Default     bool         `json:"default"`           // whether large blobs go here unless their bucket names a pool
	Overhead    float64      `json:"overhead"`          // raw bytes for each byte of data
	Stripes     uint64       `json:"stripes,omitempty"` // erasure-coded blobs, including deleted ones that are still kept
	Bytes       uint64       `json:"bytes,omitempty"`   // their size without parity
	UsableBytes uint64       `json:"usable_bytes"`      // estimate of the data that fits until a disk is full; all pools share this space
	Degraded    int          `json:"degraded"`          // shards or groups with a volume that is unavailable or lacks blobs
	Whole       PoolSurvival `json:"whole"`             // what its objects survive when all volumes are up and complete
	Present     PoolSurvival `json:"present"`           // what its objects survive now
}

// PoolSurvival is how many failures of one kind the objects of a pool survive, whichever they are.
type PoolSurvival struct {
	Disks int    `json:"disks"` // number of disks; negative if some data cannot be read
	Nodes int    `json:"nodes"` // number of nodes
	Zones int    `json:"zones"` // number of zones; a node without a zone counts as one
	Text  string `json:"text"`  // the same in words
}

// StatusPool is an erasure-coded pool.
type StatusPool struct {
	Code    string `json:"code"`    // erasure code, such as 4+2
	Default bool   `json:"default"` // whether large blobs go here unless their bucket names a pool
	Stripes uint64 `json:"stripes"` // erasure-coded blobs, including deleted ones that are still kept
	Bytes   uint64 `json:"bytes"`   // their size without parity
}
