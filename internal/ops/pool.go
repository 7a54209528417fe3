package ops

import (
	"minikv/internal/errs"
	"minikv/internal/object"
)

// Operations on pools, which protect blobs with replicas or with an erasure code.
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

// PoolReplicationRequest changes the replication factor of a pool.
type PoolReplicationRequest struct {
	Pool        uint32 `json:"pool"`            // pool number; only pool 0 has replicas
	Replication uint32 `json:"replication"`     // new replication factor, 1 to 7
	Yes         bool   `json:"yes,omitempty"`   // required to lower the replication factor
	Force       bool   `json:"force,omitempty"` // allow more replicas than nodes

	Accept bool `json:"accept,omitempty"` // keep a factor that is below the target or was lowered during an outage, so that the status stops reporting it
}

// Check refuses a request without a replication factor.
func (r *PoolReplicationRequest) Check() error {
	if r.Replication == 0 {
		return errs.E(PoolSetReplication.Name, errs.Invalid, "replication is missing or 0; allowed: a number from 1 to 7")
	}
	return nil
}

// PoolAddRequest creates an erasure-coded pool.
type PoolAddRequest struct {
	Code    string `json:"code"`              // K+M, such as 4+2; auto chooses the code that suits the disks
	Default bool   `json:"default,omitempty"` // make the new pool the default for all buckets that name no pool
	Yes     bool   `json:"yes,omitempty"`     // required if the pool survives the loss of only one disk, or does not survive the loss of one of several nodes or zones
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

// PoolListAnswer lists all pools.
type PoolListAnswer struct {
	Pools     []Pool   `json:"pools"`               // all pools, sorted by number
	Warnings  []string `json:"warnings,omitempty"`  // warnings about the change
	Notes     []string `json:"notes,omitempty"`     // other limits on the failures that the store survives
	Suggested string   `json:"suggested,omitempty"` // the erasure code that suits the current disks; absent if replicas suit them better

	Redundancy *Redundancy `json:"redundancy,omitempty"` // what the whole store survives, as in the status
}

// Redundancy says what a store survives, and what it needs to be healthy.
type Redundancy struct {
	Survives     PoolSurvival `json:"survives"`           // failures that the store survives at present, with all its objects
	Target       uint32       `json:"target_replication"` // the replication factor that the store should have
	Voters       int          `json:"voters"`             // number of voters
	VotersWanted int          `json:"voters_wanted"`      // number of voters that the store should have at least
}

// Pool describes a pool, and how far its shards are from the configured redundancy.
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
	Bytes       uint64       `json:"bytes,omitempty"`   // size of the erasure-coded blobs without parity
	UsableBytes uint64       `json:"usable_bytes"`      // estimate of the data that fits until a disk is full; all pools share this space
	Degraded    int          `json:"degraded"`          // shards or groups with a volume that is unavailable or lacks blobs
	Whole       PoolSurvival `json:"whole"`             // failures that the pool's objects survive when all volumes are up and complete
	Present     PoolSurvival `json:"present"`           // failures that the pool's objects survive at present

	Acknowledged PoolSurvival `json:"acknowledged"` // like whole, for a write that was just acknowledged, and that only a quorum has
	Recoverable  PoolSurvival `json:"recoverable"`  // like present, if the store may stop and be restored from its last coordinator
}

// PoolSurvival is the number of disks, nodes or zones that can fail, in the worst case, while
// the store goes on serving the objects.
type PoolSurvival struct {
	Disks int    `json:"disks"` // number of disks that may fail; negative if some data already cannot be read
	Nodes int    `json:"nodes"` // number of nodes that may fail
	Zones int    `json:"zones"` // number of zones that may fail; a node without a zone counts as a zone
	Text  string `json:"text"`  // the tolerated failures in words
}

// StatusPool summarizes an erasure-coded pool in the store's status.
type StatusPool struct {
	Code    string `json:"code"`    // erasure code, such as 4+2
	Default bool   `json:"default"` // whether large blobs go here unless their bucket names a pool
	Stripes uint64 `json:"stripes"` // erasure-coded blobs, including deleted ones that are still kept
	Bytes   uint64 `json:"bytes"`   // size of the erasure-coded blobs without parity
}
