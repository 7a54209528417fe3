package ops

import "minikv/internal/errs"

// Moves of shards.
var (
	RebalanceStart  = newOp[None, RebalanceAnswer](Spec{Name: "rebalance/start", Kind: Do})
	RebalancePause  = newOp[None, RebalanceAnswer](Spec{Name: "rebalance/pause", Kind: Do})
	RebalanceResume = newOp[None, RebalanceAnswer](Spec{Name: "rebalance/resume", Kind: Do})
	RebalanceLimit  = newOp[RebalanceLimitRequest, RebalanceAnswer](Spec{Name: "rebalance/limit", Kind: Do})
	RebalanceStatus = newOp[None, RebalanceAnswer](Spec{Name: "rebalance/status", Kind: Ask, Right: RightServerInfo})
)

// RebalanceLimitRequest bounds how fast moves copy.
type RebalanceLimitRequest struct {
	BytesPerSecond uint64 `json:"bytes_per_second"` // at least 1024, or 0 for the default
}

// Check refuses limits that would take for ever.
func (r *RebalanceLimitRequest) Check() error {
	if r.BytesPerSecond > 0 && r.BytesPerSecond < 1024 {
		return errs.E(RebalanceLimit.Name, errs.Invalid, "%d bytes per second; allowed: 0 for the default, or at least 1,024", r.BytesPerSecond)
	}
	return nil
}

// RebalanceAnswer is what is asked of moves, and how far they are.
type RebalanceAnswer struct {
	State          string           `json:"state"`                  // idle, planning, moving (off drained and lost volumes), rebalancing or paused
	LimitBytes     uint64           `json:"limit_bytes_per_second"` // bandwidth limit
	Moving         int              `json:"moving"`                 // moves in progress
	Planned        int              `json:"planned"`                // moves that have not started
	Blocked        int              `json:"blocked"`                // moves that cannot start because volumes are down or too few
	Moved          int              `json:"moved"`                  // moves finished under the current leader
	CopiedBytes    int64            `json:"copied_bytes"`           // bytes copied under the current leader
	RemainingBytes int64            `json:"remaining_bytes"`        // estimate of the bytes left to copy
	BytesPerSecond float64          `json:"bytes_per_second"`       // current throughput
	Percent        float64          `json:"percent"`                // progress of the current work; 100 only when nothing is left
	ETASeconds     float64          `json:"eta_seconds"`            // estimated time left; 0 if done or unknown
	Shards         []RebalanceShard `json:"shards"`                 // the moves in progress
}

// RebalanceShard is one move.
type RebalanceShard struct {
	Shard      uint32   `json:"shard"`       // shard number
	Joining    []uint32 `json:"joining"`     // volumes that receive the shard
	Leaving    []uint32 `json:"leaving"`     // volumes that release the shard
	Phase      string   `json:"phase"`       // current step of the move
	Bytes      int64    `json:"bytes"`       // bytes copied so far
	TotalBytes int64    `json:"total_bytes"` // bytes to copy
}
