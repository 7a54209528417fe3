package ops

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Operations on the workers of buckets, which deliver changes to notification and replication
// targets.
var (
	WorkerList = newOp[WorkerRequest, WorkersAnswer](Spec{
		Name: "worker/list", Kind: Ask, Place: Gateway, Right: RightServerInfo,
		Description: "Returns the notification and replication workers of buckets, with their lag, errors and losses.",
	})
	WorkerSkip = newOp[WorkerRequest, WorkersAnswer](Spec{
		Name: "worker/skip", Kind: Do, Place: Gateway,
		Description: "Gives up the oldest change that a failing worker has not delivered, or all of them.",
	})
	WorkerAcknowledge = newOp[WorkerRequest, WorkersAnswer](Spec{
		Name: "worker/acknowledge", Kind: Do, Place: Gateway,
		Description: "Acknowledges that changes were lost, so that they no longer degrade the store.",
	})
)

// WorkerRequest selects workers of buckets.
type WorkerRequest struct {
	Bucket string `json:"bucket,omitempty"` // name of the bucket; absent for all buckets; worker/skip requires it
	Worker string `json:"worker,omitempty"` // name of the worker; absent for all workers; worker/skip requires it
	All    bool   `json:"all,omitempty"`    // skip all pending changes, not only the oldest; worker/acknowledge without a bucket requires it
}

// WorkersAnswer lists workers of buckets.
type WorkersAnswer struct {
	Workers []BucketWorker `json:"workers"`           // the workers, sorted by bucket and name; never null
	Changes uint64         `json:"changes,omitempty"` // changes that the operation skipped, or whose loss it acknowledged

	Oldest []PendingChange `json:"oldest,omitempty"` // the oldest pending change of each failing worker, or the first change that worker/skip skipped; only for root's own buckets
}

// PendingChange is a change that a worker has not delivered.
type PendingChange struct {
	Bucket string `json:"bucket"`  // name of the bucket
	Worker string `json:"worker"`  // name of the worker
	Key    string `json:"key"`     // object key
	TimeMs int64  `json:"time_ms"` // time of the change, in Unix milliseconds
}

// BucketWorker is the state of a worker that delivers the changes of one bucket to one target.
type BucketWorker struct {
	Bucket     string  `json:"bucket"`            // name of the bucket
	Worker     string  `json:"worker"`            // name of the worker: its kind, a slash, and its target
	Node       string  `json:"node"`              // gateway that runs the worker; empty if none does
	LagChanges uint64  `json:"lag_changes"`       // changes from the oldest undelivered one to the newest, including those that no rule selects
	LagSeconds float64 `json:"lag_seconds"`       // age of the oldest undelivered change; 0 if there is none
	Error      string  `json:"error,omitempty"`   // why deliveries fail; absent if they do not
	Lost       uint64  `json:"lost"`              // changes that were dropped before delivery, until the loss is acknowledged
	Skipped    uint64  `json:"skipped"`           // changes that an operator has skipped
	Parked     uint64  `json:"parked,omitempty"`  // for replication, changes that are retried separately from the others
	Omitted    uint64  `json:"omitted,omitempty"` // for replication, objects that were left out
	Pair       *Pair   `json:"pair,omitempty"`    // the role of the bucket, if the worker sends to the other site of its pair

	DeliveredMs   int64 `json:"delivered_ms,omitempty"`   // time of the last delivery, in Unix milliseconds; recorded from format level 25
	BucketDeleted bool  `json:"bucket_deleted,omitempty"` // whether the bucket is deleted; the worker ends when it has delivered the rest
}

// DescribeWorkers converts the metadata rows of bucket workers, and sorts the result by bucket and
// name.
func DescribeWorkers(rows []*metapb.WorkerRow) []BucketWorker {
	all := make([]BucketWorker, len(rows))
	for i, w := range rows {
		changes, seconds := object.WorkerLag(w, time.Now().UnixMilli())
		all[i] = BucketWorker{
			Bucket: w.Bucket, Worker: w.Name, Node: w.Node, LagChanges: changes, LagSeconds: seconds,
			Error: w.Error, Lost: w.Lost, Skipped: w.Skipped,
			Parked: w.Replication.GetParked(), Omitted: object.Omitted(w),
			DeliveredMs: w.DeliveredMs, BucketDeleted: w.BucketDeleted,
		}
		if _, replicates := object.RemoteOf(w.Name); replicates && w.Restored {
			all[i].Error = object.ReplicationPaused
		}
		if w.Pair != nil {
			if all[i].Pair = PairOf(w.Bucket, w.Pair); all[i].Pair.Role == RoleStandby {
				all[i].Pair.CompleteMs, all[i].Pair.CompleteIndex = w.Replication.GetCompleteMs(), CompleteIndex(w)
			}
		}
	}
	slices.SortStableFunc(all, func(a, b BucketWorker) int {
		return cmp.Or(strings.Compare(a.Bucket, b.Bucket), strings.Compare(a.Worker, b.Worker))
	})
	return all
}
