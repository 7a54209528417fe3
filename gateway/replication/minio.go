package replication

import (
	"net/http"
	"strconv"
	"time"

	"minikv/gateway/s3"
	"minikv/internal/errs"
	"minikv/internal/ops"
)

// This file converts the state of replications into the JSON that MinIO's clients expect.

// MinIOError converts the error of an operation into the S3 error that MinIO's clients expect.
func MinIOError(err error) error {
	switch errs.KindOf(err) {
	case errs.NoSuchKey:
		return &s3.Error{Code: "XMinioAdminRemoteTargetNotFoundError", Status: http.StatusNotFound, Message: errs.Message(err)}
	case errs.AccessDenied:
		return s3.NewError(s3.CodeAccessDenied, errs.Message(err))
	}
	return err
}

type minioCount struct {
	Count uint64 `json:"count"`
}

// minioMetrics holds the replication counters of one remote, or the totals of all remotes.
type minioMetrics struct {
	Stats  map[string]*minioMetrics `json:"Stats,omitempty"` // keyed by the remote's ARN
	Count  uint64                   `json:"replicationCount"`
	Bytes  uint64                   `json:"completedReplicationSize"`
	Limit  int64                    `json:"limitInBits,omitempty"` // in bytes per second, despite the JSON name
	Failed struct {
		Totals minioCount `json:"totals"`
	} `json:"failed"`
	Queued struct {
		Now minioCount `json:"curr"`
	} `json:"queued"`
}

func (m *minioMetrics) add(r *ops.Replication) {
	m.Count, m.Bytes = m.Count+r.SentObjects, m.Bytes+r.SentBytes
	m.Failed.Totals.Count += r.Parked + r.Omitted + r.Lost
	m.Queued.Now.Count += r.Pending
}

// MinIOMetrics returns the response for `mc replicate status`. If second is true, it uses version 2
// of MinIO's format.
func MinIOMetrics(all []ops.Replication, second bool) any {
	total := &minioMetrics{Stats: map[string]*minioMetrics{}}
	for i, r := range all {
		total.Stats[r.ARN] = &minioMetrics{Limit: r.Bandwidth}
		total.Stats[r.ARN].add(&all[i])
		total.add(&all[i])
	}
	if !second {
		return total
	}
	return map[string]any{"currStats": total}
}

// MinIOResyncs returns the response for `mc replicate resync`.
func MinIOResyncs(all []ops.Replication) any {
	type target struct {
		ARN    string    `json:"arn"`
		ID     string    `json:"resetid"`
		Start  time.Time `json:"startTime"`
		End    time.Time `json:"endTime,omitzero"`
		Status string    `json:"resyncStatus"`
		Failed uint64    `json:"failedReplicationCount"`
		Count  uint64    `json:"replicationCount"`
		Bucket string    `json:"bucket"`
		Object string    `json:"object"`
	}
	targets := []target{}
	for _, r := range all {
		if r.Scan == nil || !r.Scan.Resync {
			continue
		}
		t := target{
			ARN: r.ARN, ID: strconv.FormatInt(r.Scan.StartedMs, 10), Start: time.UnixMilli(r.Scan.StartedMs).UTC(), Status: "Ongoing",
			Failed: r.Parked + r.Omitted, Count: r.Scan.Examined, Bucket: r.Bucket, Object: r.Scan.Cursor,
		}
		if r.Scan.EndedMs > 0 {
			t.End, t.Status = time.UnixMilli(r.Scan.EndedMs).UTC(), "Completed"
			if t.Failed > 0 {
				t.Status = "Failed"
			}
		}
		targets = append(targets, t)
	}
	return map[string]any{"target": targets}
}
