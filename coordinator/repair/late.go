package repair

import (
	"context"
	"slices"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator/meta"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// While a gateway may still be sending a replica, the Queue copies nothing for its row. It only has
// the volume verify its own copy, by a Fetch without sources, and clears the row if that is intact
// and durable (R2).

// isLate reports whether the replica of a row is left to its gateway for the time being.
func (q *Queue) isLate(r *metapb.MissingRow) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return meta.IsOnItsWay(r, q.cfg.Clock.Now().UnixMilli()) && r.SinceMs > q.demanded.UnixMilli()
}

// copyLateReplicas ends the wait for the late replicas of all writes so far.
func (q *Queue) copyLateReplicas() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.demanded = q.cfg.Clock.Now()
}

// isDue reports whether a scan takes up a row.
func (q *Queue) isDue(r *metapb.MissingRow) bool {
	if !q.isLate(r) {
		return true
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return !q.nextCheck[r.Volume].After(q.cfg.Clock.Now())
}

// clearArrived clears the rows of the late replicas that have arrived. The volume is asked again at
// once only if it has a backlog of such rows.
func (q *Queue) clearArrived(ctx context.Context, to *metapb.VolumeRow, jobs []job) {
	var arrived []*metapb.MissingRow
	for len(jobs) > 0 {
		n, _, _ := nextBatch(jobs, object.CareBytesMax)
		rows, err := q.findArrived(ctx, to, jobs[:n])
		if err != nil {
			q.backOff(ctx, to.Number, err)
			break
		}
		arrived, jobs = append(arrived, rows...), jobs[n:]
	}
	err := q.clear(ctx, arrived)
	if err != nil {
		q.cfg.Log.Debug("cannot record late replicas yet", zap.Error(err))
	}
	if err == nil && len(arrived) >= targetRows/2 {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.nextCheck[to.Number] = q.cfg.Clock.Now().Add(checkLateEvery)
}

// checkLateEvery is a little less than scanEvery, so that each regular scan checks.
const checkLateEvery = scanEvery - 500*time.Millisecond

// findArrived returns the rows of the jobs whose blobs the volume has.
func (q *Queue) findArrived(ctx context.Context, to *metapb.VolumeRow, jobs []job) (rows []*metapb.MissingRow, err error) {
	got, err := q.fetch(ctx, to, jobs, nil)
	for i := range got {
		if got[i].Outcome == object.FetchHad {
			rows = append(rows, jobs[i].row)
		}
	}
	return rows, err
}

// splitLate separates the jobs of late replicas from those that copy.
func splitLate(jobs []job) (late, copies []job) {
	late = slices.DeleteFunc(slices.Clone(jobs), func(j job) bool { return !j.late })
	return late, slices.DeleteFunc(jobs, func(j job) bool { return j.late })
}
