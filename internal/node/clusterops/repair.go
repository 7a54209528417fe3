package clusterops

import (
	"context"
	"encoding/hex"
	"sync"
	"time"

	"minikv/coordinator"
	"minikv/coordinator/meta"
	"minikv/coordinator/repair"
	"minikv/internal/errs"
	"minikv/internal/meta/metaquery"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

// Volumes compacts the volumes of any node. Compact rewrites the segments in which at least the
// fraction dead of the bytes is garbage.
type Volumes interface {
	Compact(ctx context.Context, at *metapb.VolumeRow, dead float64) (object.Compacted, error)
}

// repairOps returns the handlers for verify, repair and compact. They run only while coord is the
// leader.
func repairOps(coord *coordinator.Coordinator, v Volumes, resume ResumeCheck, metadata metadataCheck) []ops.Handler {
	r := repairer{coord, v, resume, metadata}
	return []ops.Handler{ops.Handle(ops.Verify, r.verify), ops.Handle(ops.Repair, r.repair), ops.Handle(ops.Compact, r.compact)}
}

type repairer struct {
	coord    *coordinator.Coordinator
	volumes  Volumes
	resume   ResumeCheck
	metadata metadataCheck
}

// missing returns the number of missing replicas that wait for repair.
func (r repairer) missing(ctx context.Context) (uint64, error) {
	stats, err := metaquery.Stats(ctx, r.coord.Read)
	return stats.GetMissing(), err
}

// idleMax is how long the repair operation keeps waiting while no progress is made.
const idleMax = 20 * time.Second

// repair makes the leader retry all missing replicas immediately. It reports progress until none is
// missing, or until there has been no progress for idleMax.
func (r repairer) repair(ctx context.Context, q *ops.RepairRequest, progress ops.Progress) (*ops.RepairAnswer, error) {
	if q.DryRun {
		return r.list(ctx, progress)
	}
	began := r.coord.RepairStats()
	if err := r.coord.Search(ctx); err != nil {
		return nil, err
	}
	r.coord.RepairNow()
	a, err := r.followRepairs(ctx, began, func(a *ops.RepairAnswer) (bool, error) {
		return false, progress(ops.RepairEvent{Progress: a})
	})
	if err != nil {
		return nil, err
	}
	return a, r.countUnreachable(ctx, a)
}

// followRepairs calls report with the repairs since began, until none is missing, until there has
// been no progress for idleMax, or until report is done.
func (r repairer) followRepairs(
	ctx context.Context, began repair.Stats, report func(*ops.RepairAnswer) (done bool, _ error),
) (*ops.RepairAnswer, error) {
	t := time.NewTicker(ops.ProgressEvery)
	defer t.Stop()
	last, moved := began, time.Now()
	for {
		n, err := r.missing(ctx)
		if err != nil {
			return nil, err
		}
		now := r.coord.RepairStats()
		a := &ops.RepairAnswer{
			Missing: n, Copied: now.Copied - began.Copied, CopiedBytes: now.CopiedBytes - began.CopiedBytes,
			Unrepairable: now.Lost, VolumesAway: now.Away,
		}
		if now.Copied+now.Had+now.Cleared != last.Copied+last.Had+last.Cleared {
			last, moved = now, time.Now()
		}
		if n == 0 || time.Since(moved) > idleMax {
			return a, nil
		}
		if done, err := report(a); done || err != nil {
			return a, err
		}
		select {
		case <-t.C:
		case <-ctx.Done():
			return nil, errs.Wrap("repair", ctx.Err())
		}
	}
}

// countUnreachable adds to a repair's answer what the missing rows cannot show: the number of
// unreachable volumes that have shards, and of the shards that are unreadable without them.
func (r repairer) countUnreachable(ctx context.Context, a *ops.RepairAnswer) error {
	l, err := r.coord.Layout(ctx)
	if err != nil {
		return err
	}
	away := r.coord.Unreachable(ctx, l)
	a.VolumesAway = max(a.VolumesAway, len(away))
	for _, p := range l.GetPools() {
		a.Unreadable += layout.HealthOf(l, p.Pool, func(v uint32) bool { return !away[v] }, nil).Unreadable
	}
	return nil
}

var missingReasons = map[uint32]string{meta.MissingUnconfirmed: "unconfirmed", meta.MissingDamaged: "damaged", meta.MissingLost: "lost"}

// list implements a dry run of repair. It sends an event for each missing replica.
func (r repairer) list(ctx context.Context, progress ops.Progress) (*ops.RepairAnswer, error) {
	a := &ops.RepairAnswer{}
	for row, err := range metaquery.Missing(ctx, r.coord.Read, &metapb.MissingQuery{}) {
		if err != nil {
			return nil, err
		}
		a.Missing++
		err = progress(ops.RepairEvent{Missing: &ops.RepairMissing{
			Blob: hex.EncodeToString(row.Blob), Volume: row.Volume, Reason: missingReasons[row.Reason], SinceMs: row.SinceMs,
		}})
		if err != nil {
			return nil, err
		}
	}
	st := r.coord.RepairStats()
	a.Unrepairable, a.VolumesAway = st.Lost, st.Away
	return a, r.countUnreachable(ctx, a)
}

// compactDead is the default fraction of garbage from which compact rewrites a segment.
const compactDead = 0.2

// compact compacts one volume, or all volumes in parallel, and sends an event for each that
// finishes.
func (r repairer) compact(ctx context.Context, q *ops.CompactRequest, progress ops.Progress) (*ops.CompactAnswer, error) {
	l, err := r.coord.Layout(ctx)
	if err != nil {
		return nil, err
	}
	if q.Unnamed {
		if err := checkResume(ctx, r.resume); err != nil {
			return nil, err
		}
		if err := r.coord.ResumeOnlyCollection(ctx); err != nil {
			return nil, err
		}
	}
	dead := q.Dead
	if dead == 0 {
		dead = compactDead
	}
	a := &ops.CompactAnswer{Volumes: []ops.CompactVolume{}}
	done := make(chan ops.CompactVolume)
	var wg sync.WaitGroup
	for _, row := range l.GetVolumes() {
		if row.State == meta.VolumeRemoved || (q.Volume != 0 && row.Number != q.Volume) {
			continue
		}
		wg.Go(func() {
			v := ops.CompactVolume{Volume: row.Number}
			did, err := r.volumes.Compact(ctx, row, dead)
			v.Segments = did.Segments
			v.CopiedBytes = did.CopiedBytes
			v.FreedBytes = did.FreedBytes
			if err != nil {
				v.Error = errs.Message(err)
			}
			done <- v
		})
	}
	go func() { wg.Wait(); close(done) }()
	var failed error
	for v := range done {
		a.Volumes = append(a.Volumes, v)
		if failed != nil {
			continue // every result must be received, or its goroutine would block forever
		}
		failed = progress(v)
	}
	if failed == nil && q.Volume != 0 && len(a.Volumes) == 0 {
		failed = errs.E(ops.Compact.Name, errs.Invalid, "there is no volume %d", q.Volume)
	}
	if failed == nil {
		failed = ctx.Err()
	}
	if h := r.coord.Held(); h != nil {
		a.QueuedBytes, a.QueuedDueMs = h.DeletedBytes, h.DeletedDueMs
	}
	a.KeptBytes = r.coord.Counts().GetKeptBytes()
	return a, failed
}
