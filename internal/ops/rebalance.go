package ops

import (
	"time"

	"minikv/internal/errs"
)

// Operations that control the moves of shards between volumes.
var (
	RebalanceStart = newOp[None, RebalanceAnswer](Spec{
		Name: "rebalance/start", Kind: Do,
		Description: "Starts evening out the volumes, without waiting for automatic rebalancing.",
	})
	RebalancePause = newOp[None, RebalanceAnswer](Spec{
		Name: "rebalance/pause", Kind: Do,
		Description: "Pauses all shard moves, including those off drained and lost volumes.",
	})
	RebalanceResume = newOp[None, RebalanceAnswer](Spec{
		Name: "rebalance/resume", Kind: Do,
		Description: "Resumes paused shard moves.",
	})
	RebalanceLimit = newOp[RebalanceLimitRequest, RebalanceAnswer](Spec{
		Name: "rebalance/limit", Kind: Do,
		Description: "Sets the bandwidth limit of all shard moves together.",
	})
	RebalanceStatus = newOp[None, RebalanceAnswer](Spec{
		Name: "rebalance/status", Kind: Ask, Right: RightServerInfo,
		Description: "Returns the progress of shard moves.",
	})
	RebalancePlan = newOp[None, RebalancePlanAnswer](Spec{
		Name: "rebalance/plan", Kind: Ask, Right: RightServerInfo, Timeout: 2 * time.Minute,
		Description: "Returns the shard moves that would even out the volumes, without starting them.",
	})
)

// RebalanceLimitRequest sets the bandwidth limit of shard moves.
type RebalanceLimitRequest struct {
	BytesPerSecond uint64 `json:"bytes_per_second"` // bandwidth limit; at least 1024, or 0 for the default
}

// Check refuses a limit below 1 KiB per second, at which moves would practically never finish.
func (r *RebalanceLimitRequest) Check() error {
	if r.BytesPerSecond > 0 && r.BytesPerSecond < 1024 {
		return errs.E(RebalanceLimit.Name, errs.Invalid, "%d bytes per second; allowed: 0 for the default, or at least 1,024", r.BytesPerSecond)
	}
	return nil
}

// RebalanceAnswer reports the settings and the progress of shard moves.
type RebalanceAnswer struct {
	State          string           `json:"state"`                  // idle, planning, moving (off drained and lost volumes), rebalancing or paused
	LimitBytes     uint64           `json:"limit_bytes_per_second"` // bandwidth limit
	Moving         int              `json:"moving"`                 // moves in progress
	Planned        int              `json:"planned"`                // moves that have not started
	Blocked        int              `json:"blocked"`                // moves that cannot start or finish; the field blocks lists the causes
	Moved          int              `json:"moved"`                  // moves finished under the current leader
	CopiedBytes    int64            `json:"copied_bytes"`           // bytes copied under the current leader
	RemainingBytes int64            `json:"remaining_bytes"`        // estimate of the bytes left to copy
	BytesPerSecond float64          `json:"bytes_per_second"`       // current throughput
	Percent        float64          `json:"percent"`                // progress of the current work; 100 only when nothing is left
	ETASeconds     float64          `json:"eta_seconds"`            // estimated time left; 0 if done or unknown
	Shards         []RebalanceShard `json:"shards"`                 // the moves in progress

	Auto     bool              `json:"auto"`              // whether the leader rebalances automatically (rebalance.auto)
	Load     bool              `json:"load"`              // whether overloaded volumes give up shards (rebalance.load)
	Reasons  []RebalanceReason `json:"reasons,omitempty"` // the running and planned moves, counted by reason
	Rebuilds int               `json:"rebuilds"`          // the running and planned moves that restore redundancy, or empty a replaced disk
	Blocks   []RebalanceBlock  `json:"blocks,omitempty"`  // the blocked moves, counted by cause
	Notes    []string          `json:"notes,omitempty"`   // what rebalancing waits for, and which volumes are slow or overloaded
	Volumes  []RebalanceVolume `json:"volumes,omitempty"` // fill and load of the volumes

	NoRoomForTarget bool `json:"no_room_for_target,omitempty"` // whether the replicas of the target replication factor would not fit
}

// RebalanceReason counts the moves that have the same reason.
type RebalanceReason struct {
	Reason string `json:"reason"` // drain, rebuild, replication, weight, failure-domain, new-volume, full, overloaded or fill
	Detail string `json:"detail"` // the reason in words
	Moves  int    `json:"moves"`  // number of moves
}

// RebalanceBlock counts the moves that are blocked by the same kind of cause.
type RebalanceBlock struct {
	Cause    string `json:"cause"`    // volume-down, loss-unconfirmed, no-source, no-target, full, failure-domain, old-version, repair, measuring or error
	Detail   string `json:"detail"`   // the cause and its remedy in words
	Moves    int    `json:"moves"`    // number of moves
	Rebuilds int    `json:"rebuilds"` // number of these moves that would restore redundancy, or empty a replaced disk
}

// RebalanceVolume is a volume as the planner sees it.
type RebalanceVolume struct {
	Volume        uint32  `json:"volume"`                // volume number
	Node          string  `json:"node"`                  // node name
	Shards        int     `json:"shards"`                // number of shards that the volume holds
	PlannedShards int     `json:"planned_shards"`        // number of shards that the volume will hold after the running and planned moves
	Bytes         int64   `json:"bytes"`                 // size of the shards that the volume holds, as last measured
	PlannedBytes  int64   `json:"planned_bytes"`         // size of the shards that the volume will hold
	DiskPercent   float64 `json:"disk_percent"`          // how full the volume's file system is, including other files
	BusyPercent   float64 `json:"busy_percent"`          // share of recent time in which the volume was reading or writing
	Slow          bool    `json:"slow"`                  // whether requests avoid the volume because it is much slower than the others
	Overloaded    bool    `json:"overloaded"`            // whether the volume was slow or busy for most of rebalance.load-window
	SharePercent  int     `json:"share_percent"`         // percentage of its normal share that the volume holds: 100, or down to 50 if it was overloaded
	LastCopies    int64   `json:"last_copies,omitempty"` // for a replaced or lost volume without shards, the number of blobs that no other volume has; they prevent its removal
}

// RebalancePlanAnswer lists the moves that rebalance/start would make.
type RebalancePlanAnswer struct {
	Moves      []RebalanceMove   `json:"moves"`           // the moves that have not started, in order
	Blocked    int               `json:"blocked"`         // moves that cannot start because volumes are down, full or too few
	Bytes      int64             `json:"bytes"`           // estimate of the bytes that the moves copy
	ETASeconds float64           `json:"eta_seconds"`     // time that the copies take at the bandwidth limit
	Notes      []string          `json:"notes,omitempty"` // whether and when the moves start automatically, and what blocks them
	Volumes    []RebalanceVolume `json:"volumes"`         // the volumes before and after the moves
}

// RebalanceMove is a planned move.
type RebalanceMove struct {
	Shard   uint32   `json:"shard"`   // shard number
	Joining []uint32 `json:"joining"` // volumes that receive the shard
	Leaving []uint32 `json:"leaving"` // volumes that release the shard
	Bytes   int64    `json:"bytes"`   // estimate of the bytes to copy
	Reason  string   `json:"reason"`  // drain, rebuild, replication, weight, failure-domain, new-volume, full, overloaded or fill
	Detail  string   `json:"detail"`  // the reason in words
}

// RebalanceShard is a shard move in progress.
type RebalanceShard struct {
	Shard      uint32   `json:"shard"`       // shard number
	Joining    []uint32 `json:"joining"`     // volumes that receive the shard
	Leaving    []uint32 `json:"leaving"`     // volumes that release the shard
	Phase      string   `json:"phase"`       // current step of the move
	Bytes      int64    `json:"bytes"`       // bytes copied so far
	TotalBytes int64    `json:"total_bytes"` // bytes to copy
	Reason     string   `json:"reason"`      // drain, rebuild, replication, weight, failure-domain, new-volume, full, overloaded or fill
	Detail     string   `json:"detail"`      // the reason in words
}
