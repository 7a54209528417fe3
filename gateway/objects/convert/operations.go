// Package convert moves existing objects between replicas and erasure codes, to the pools that
// their storage rules name. A [Converter] has the admin operations that plan and control a
// conversion, and the worker that runs it; begin with worker.go. The state is one row of the
// metadata, so a conversion continues after a restart or on another gateway.
package convert

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"minikv/gateway/metadata"
	"minikv/gateway/objects"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

// Converter plans and runs conversions.
type Converter struct {
	meta    metadata.Store
	objects *objects.Objects
	admin   ops.Caller    // for the free space, compaction and the state of the backups
	every   time.Duration // the interval at which workers are polled
	// codedBytesMin is objects.Options.CodedBytesMin, by which this gateway writes the new runs.
	codedBytesMin int

	polled atomic.Pointer[metapb.ConversionRow]
	round  round // only the worker uses it
}

// New returns the Converter of a gateway. Without admin, it leaves the work to other gateways.
func New(meta metadata.Store, o *objects.Objects, admin ops.Caller, every time.Duration, codedBytesMin int) *Converter {
	return &Converter{meta: meta, objects: o, admin: admin, every: cmp.Or(every, time.Second), codedBytesMin: codedBytesMin}
}

// Operations returns the admin operations of conversions.
func (c *Converter) Operations() []ops.Handler {
	if c.admin == nil {
		return nil
	}
	return []ops.Handler{
		ops.Handle(ops.ConvertPlan, c.plan), ops.Handle(ops.ConvertStart, c.start), ops.Handle(ops.ConvertStatus, c.status),
		ops.Handle(ops.ConvertPause, func(ctx context.Context, _ *ops.None, _ ops.Progress) (*ops.ConvertStatusAnswer, error) {
			return c.set(ctx, &metapb.SetConversion{Paused: true})
		}),
		ops.Handle(ops.ConvertResume, c.resume),
	}
}

// resume leaves a running conversion alone, because each change restarts the worker's step.
func (c *Converter) resume(ctx context.Context, q *ops.ConvertResumeRequest, _ ops.Progress) (*ops.ConvertStatusAnswer, error) {
	a, err := c.status(ctx, nil, nil)
	if err != nil {
		return nil, err
	}
	sameLimit := q.BytesPerSecond == nil || *q.BytesPerSecond == a.BytesPerSecond
	if a.State == ops.ConvertRunning && sameLimit && !a.Outdated {
		return a, nil
	}
	return c.set(ctx, &metapb.SetConversion{Limit: q.BytesPerSecond})
}

func (c *Converter) currentLayout(ctx context.Context) (*metapb.Layout, error) {
	err := c.meta.RefreshLayout(ctx)
	return c.meta.Layout(), err
}

func (c *Converter) page(ctx context.Context, q *metapb.ConvertibleQuery) (*metapb.ConvertibleAnswer, error) {
	q.CodedBytesMin = uint32(c.codedBytesMin)
	a, err := c.meta.Read(ctx, &metapb.Query{Q: &metapb.Query_Convertible{Convertible: q}})
	return a.GetConvertible(), err
}

func (c *Converter) plan(ctx context.Context, q *ops.ConvertPlanRequest, progress ops.Progress) (*ops.ConvertPlanAnswer, error) {
	l, err := c.currentLayout(ctx)
	if err != nil {
		return nil, err
	}
	plan := new(ops.ConvertPlanAnswer)
	progress = progress.Throttled()
	var cursor []byte
	for more := true; more; more = len(cursor) > 0 {
		page, err := c.page(ctx, &metapb.ConvertibleQuery{Bucket: q.Bucket, Cursor: cursor})
		if err != nil {
			return nil, err
		}
		if err := progress(plan); err != nil {
			return nil, err
		}
		c.addPage(plan, l, page)
		cursor = page.Next
	}
	return plan, nil
}

func (c *Converter) addPage(plan *ops.ConvertPlanAnswer, l *metapb.Layout, page *metapb.ConvertibleAnswer) {
	plan.SharedBytes += page.SharedBytes
	plan.HeldBytes += page.HeldBytes
	for _, r := range page.Runs {
		code, converted := object.Code(r.Pool), proto.CloneOf(r.Run)
		converted.Ranges, _ = layout.RecodeFrom(r.Run, code, c.codedBytesMin)
		_, length := object.StoredRun(r.Run)
		before, survived := costOf(l, r.Run)
		after, survives := costOf(l, converted)
		plan.Runs++
		plan.Bytes += length
		plan.RawBefore += before
		plan.RawAfter += after
		if survives < survived {
			plan.WeakerBytes += length
		}
		if !slices.Contains(plan.Codes, code.String()) {
			plan.Codes = append(plan.Codes, code.String())
		}
	}
}

// costOf returns the disk space of a run, and how many lost disks all its blobs survive.
func costOf(l *metapb.Layout, run *metapb.Run) (raw uint64, survives int) {
	replicas := int(layout.Pool(l, 0).GetReplication())
	survives = object.PiecesMax
	for id, length := range layout.Stored(run) {
		if id.Coded() {
			raw, survives = raw+uint64(length), min(survives, id.Code().Parity())
		} else {
			raw, survives = raw+uint64(length)*uint64(replicas), min(survives, replicas-1)
		}
	}
	return raw, survives
}

func (c *Converter) start(ctx context.Context, q *ops.ConvertStartRequest, progress ops.Progress) (*ops.ConvertPlanAnswer, error) {
	var backup *ops.RepoBackupInfo
	var err error
	if !q.NoBackup {
		if backup, err = c.lastGoodBackup(ctx); err != nil {
			return nil, err
		}
	}
	plan, err := c.plan(ctx, &ops.ConvertPlanRequest{Bucket: q.Bucket}, progress)
	if err != nil {
		return nil, err
	}
	if backup != nil && backup.Bytes < plan.Bytes-plan.Bytes/10 { // clients may have written a tenth since
		return nil, errs.E("", errs.Conflict, "the backup %s has only %s of the %s to convert"+backupAdvice,
			backup.ID, ops.BytesText(backup.Bytes), ops.BytesText(plan.Bytes))
	}
	if plan.RawAfter > plan.RawBefore {
		free, err := c.freeBytes(ctx, plan.Codes)
		if growth := plan.RawAfter - plan.RawBefore; err != nil || growth > free-free/10 {
			return nil, cmp.Or(err, errs.E("", errs.StorageFull, "the converted objects would take %s more, which is over 90 %% of the %s that are free",
				ops.BytesText(growth), ops.BytesText(free)))
		}
	}
	_, err = c.set(ctx, &metapb.SetConversion{Start: true, Bucket: q.Bucket, PlannedBytes: plan.Bytes, Limit: &q.BytesPerSecond})
	return plan, err
}

const backupAdvice = ", and earlier metadata backups lose the converted objects: run minikv repo backup first, or add --no-backup"

// lastGoodBackup reads the repository, and returns the newest complete backup of this store.
func (c *Converter) lastGoodBackup(ctx context.Context) (*ops.RepoBackupInfo, error) {
	none := errs.E("", errs.Conflict, "this store has no complete backup in a repository"+backupAdvice)
	list, err := ops.Call(ctx, c.admin, ops.RepoList, &ops.RepoListRequest{}, nil)
	if errs.Is(err, errs.InvalidRequest) { // no repository is configured, or it is gone
		return nil, none
	}
	if err != nil {
		return nil, err
	}
	own := fmt.Sprintf("%x", c.meta.Layout().GetCluster().GetId())
	for _, b := range slices.Backward(list.Backups) {
		if b.Cluster == own && !b.Damaged && len(b.Lacks) == 0 {
			return &b, nil
		}
	}
	return nil, none
}

func (c *Converter) set(ctx context.Context, op *metapb.SetConversion) (*ops.ConvertStatusAnswer, error) {
	if _, err := c.currentLayout(ctx); err != nil {
		return nil, err
	}
	if _, err := c.meta.Do(ctx, &metapb.Command{Op: &metapb.Command_SetConversion{SetConversion: op}}); err != nil {
		return nil, err
	}
	return c.status(ctx, nil, nil)
}

func (c *Converter) workers(ctx context.Context) (*metapb.WorkersAnswer, error) {
	a, err := c.meta.Read(ctx, &metapb.Query{Q: &metapb.Query_Workers{Workers: new(metapb.WorkersQuery)}})
	return a.GetWorkers(), err
}

func stateOf(row *metapb.ConversionRow) string {
	switch {
	case row == nil:
		return ops.ConvertNone
	case row.EndedMs != 0:
		return ops.ConvertDone
	case row.Paused:
		return ops.ConvertPaused
	}
	return ops.ConvertRunning
}

func (c *Converter) status(ctx context.Context, _ *ops.None, _ ops.Progress) (*ops.ConvertStatusAnswer, error) {
	all, err := c.workers(ctx)
	row := all.GetConversion()
	if row == nil {
		return &ops.ConvertStatusAnswer{State: ops.ConvertNone}, err
	}
	a := &ops.ConvertStatusAnswer{
		State: stateOf(row), Bucket: row.Bucket, Started: new(time.UnixMilli(row.StartedMs).UTC()), BytesPerSecond: row.Limit,
		PlannedBytes: row.PlannedBytes, ConvertedBytes: row.ConvertedBytes, Outdated: row.Outdated,
		SharedBytes: row.Walk.GetSharedBytes(), HeldBytes: row.Walk.GetHeldBytes(), UnreadableBytes: row.Walk.GetUnreadableBytes(),
	}
	if a.State == ops.ConvertDone {
		a.Ended = new(time.UnixMilli(row.EndedMs).UTC())
	}
	for _, w := range all.Workers {
		if w.Name == workerName && a.State == ops.ConvertRunning {
			a.Waiting, a.Error = row.Walk.GetWaiting(), w.Error
		}
	}
	return a, nil
}

// Notes returns a note for the store's status while a conversion is unfinished.
func (c *Converter) Notes() []string {
	row := c.polled.Load()
	if row == nil || row.EndedMs != 0 {
		return nil
	}
	return []string{fmt.Sprintf("a conversion is %s, at %s of %s: see minikv convert status",
		stateOf(row), ops.BytesText(row.ConvertedBytes), ops.BytesText(row.PlannedBytes))}
}
