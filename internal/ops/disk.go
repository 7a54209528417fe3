package ops

import (
	"path"
	"time"

	"minikv/internal/errs"
)

// diskTimeout is the deadline for adding or removing a disk. It is long enough for a hung disk to
// exceed the setting disks.timeout first.
const diskTimeout = 3 * time.Minute

// Operations on the disks of all nodes.
var (
	DiskList = newOp[None, DiskListAnswer](Spec{
		Name: "disk/list", Kind: Ask, Place: Here, Right: RightServerInfo,
		Description: "Lists the disks of all nodes, with advice for those that need attention.",
	})
	DiskAdd = newOp[DiskAddRequest, DiskListAnswer](Spec{
		Name: "disk/add", Kind: Do, Place: Here, Timeout: diskTimeout,
		Description: "Formats an empty directory on a node and starts using it, or uses a failed disk again.",
	})
	DiskDrain = newOp[DiskRequest, DiskListAnswer](Spec{
		Name: "disk/drain", Kind: Do, Place: Here,
		Description: "Starts moving all data off a disk. It is refused without a spare disk.",
	})
	DiskRemove = newOp[DiskRequest, DiskListAnswer](Spec{
		Name: "disk/remove", Kind: Do, Place: Here, Timeout: diskTimeout,
		Description: "Permanently removes a disk that holds no data. The disk is not erased.",
	})
)

// DiskAddRequest names a directory on a node.
type DiskAddRequest struct {
	Path    string `json:"path"`              // absolute path of an empty directory, or of a disk to use again
	Node    string `json:"node,omitempty"`    // node that has the directory; defaults to the node of the replaced disk, or else the node that receives the request
	Replace uint32 `json:"replace,omitempty"` // number of a disk that is removed once its data has been rebuilt or moved
}

// Check refuses a request without an absolute path.
func (r *DiskAddRequest) Check() error {
	if !path.IsAbs(r.Path) {
		return errs.E(DiskAdd.Name, errs.Invalid, "path is %q; allowed: an absolute path on the server", r.Path)
	}
	return nil
}

// DiskRequest names a disk.
type DiskRequest struct {
	Disk  string `json:"disk"`            // number or ID of the disk
	Force bool   `json:"force,omitempty"` // for disk/remove: remove the disk even if it holds shards
}

// Check refuses a request without a disk.
func (r *DiskRequest) Check() error {
	if r.Disk == "" {
		return errs.E("disk", errs.Invalid, "disk is missing")
	}
	return nil
}

// DiskListAnswer lists every disk of every node.
type DiskListAnswer struct {
	Disks    []Disk     `json:"disks"`              // all disks, sorted by node and number
	Lost     *LostBlobs `json:"lost,omitempty"`     // after a forced removal, the blobs that only that disk had
	Warnings []string   `json:"warnings,omitempty"` // after a replacement, a warning if the new disk is too small
}

// The values of Disk.Health.
const (
	DiskUp          = "up"
	DiskFailed      = "failed"      // the disk returned errors, or hung
	DiskMissing     = "missing"     // the disk is not mounted
	DiskUnreachable = "unreachable" // the disk's node does not respond
	DiskPending     = "pending"     // the disk is used from the node's next start
	DiskUnused      = "unused"      // a directory in the settings that is not a disk of the store
)

// Disk is a data directory of a node.
type Disk struct {
	Number     uint32 `json:"number"`                // number of the disk's volume; 0 if it has none yet
	ID         string `json:"id,omitempty"`          // disk ID, as used in the setting disks.lost; absent on a node with one disk
	Node       string `json:"node"`                  // node name
	Path       string `json:"path"`                  // directory on the node; empty if the node has not reported it
	Health     string `json:"health"`                // up, failed, missing, unreachable, pending (used from the next start) or unused
	Cause      string `json:"cause,omitempty"`       // why the disk is not up
	State      string `json:"state,omitempty"`       // state of the disk's volume: in, draining, out or removed
	Full       bool   `json:"full"`                  // whether the disk rejects new objects for lack of space
	Quota      bool   `json:"quota,omitempty"`       // it is full because a disk quota is used up
	NotFreeing bool   `json:"not_freeing,omitempty"` // deleted data does not become free space on it
	Metadata   bool   `json:"metadata"`              // whether the disk has a current copy of the metadata
	Shards     uint32 `json:"shards"`                // number of shards on the disk, including slots of erasure-coded pools
	Capacity   uint64 `json:"capacity"`              // size of the file system in bytes
	Used       uint64 `json:"used"`                  // bytes of segment files
	Free       uint64 `json:"free"`                  // free bytes of the file system
	ReplacedBy uint32 `json:"replaced_by,omitempty"` // number of the disk that is replacing this one
	Unlisted   bool   `json:"unlisted,omitempty"`    // whether the disk's path is missing from the node's settings
	Advice     string `json:"advice,omitempty"`      // a sentence that describes the disk's condition and what to do about it

	DeclaredLost bool   `json:"declared_lost,omitempty"` // whether the disk is present, although an earlier start with disks.lost declared it lost
	ReadOnly     bool   `json:"read_only,omitempty"`     // whether the disk has failed because its file system is read-only
	Warning      string `json:"warning,omitempty"`       // why the directory may not be on a separate disk
}
