package coordinator

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"sync/atomic"

	"go.uber.org/zap"

	"minikv/coordinator/backupfile"
	"minikv/coordinator/consensus"
	"minikv/internal/errs"
	"minikv/internal/storage/integrity"
	"minikv/internal/storage/space"
)

const (
	// repairRounds limits the repair attempts of one scrub. Several may be needed, because new entries
	// can keep a damaged log segment in use.
	repairRounds = 3
)

// Copies is a file system that keeps the coordinator's directory on several disks.
type Copies interface {
	// Scrub verifies every copy. If repair is set, it replaces damaged files with those of other
	// copies.
	Scrub(ctx context.Context, reading integrity.Reading, repair bool) ([]integrity.Finding, error)
	// Suspect returns a channel that receives a value when damage is found that no copy can repair.
	Suspect() <-chan struct{}
}

// Damage describes the damage that the last scrub has found and not repaired.
type Damage struct {
	Findings     []integrity.Finding
	RepairFailed bool
	Lacking      int64 // the bytes that the disk lacks for the repair, if that is why it has failed
}

type scrubber struct {
	lock chan struct{} // has capacity 1; held during a scrub or EraseFiles
	last atomic.Pointer[Damage]
}

// Scrub verifies every copy of the metadata on this node, and returns the damaged files. rate
// limits the reads, in bytes per second, and 0 means no limit. If repair is set, Scrub restores
// those files from other disks, from intact files or from the leader. A leader may have to step
// down for that, so a repair continues even if ctx ends.
func (c *Coordinator) Scrub(ctx context.Context, rate int64, repair bool) ([]integrity.Finding, error) {
	const op = "coordinator.Scrub"
	select {
	case c.scrubber.lock <- struct{}{}:
		defer func() { <-c.scrubber.lock }()
	case <-ctx.Done():
		return nil, errs.Wrap(op, ctx.Err())
	}
	found, err := c.scrubCopies(ctx, integrity.Reading{Rate: rate, FromDisk: true}, repair)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	var failure error
	for round := 0; repair && failure == nil && round < repairRounds && len(unrepaired(found)) > 0; round++ {
		failure = c.node.Repair(c.ctx, c.fetchState())
		// Even a failed repair may have replaced some files.
		again, err := c.scrubCopies(c.ctx, integrity.Reading{}, true)
		if err != nil {
			return nil, errs.Wrap(op, err)
		}
		found = integrity.Update(found, again)
	}
	if c.cfg.ScrubFiles != nil {
		found = append(found, c.cfg.ScrubFiles(repair)...)
	}
	for _, f := range found {
		if f.Repaired {
			c.cfg.Log.Warn("a file of the metadata was damaged, and has been repaired", zap.Stringer("damage", f))
		} else {
			c.cfg.Log.Error("a file of the metadata is damaged", zap.Stringer("damage", f), zap.NamedError("repair", failure))
		}
	}
	if len(unrepaired(found)) > 0 {
		c.forgetLastScrub()
	}
	before := c.Damage()
	failedEarlier := before.RepairFailed && len(before.Findings) > 0
	noRoom, _ := errors.AsType[space.NoRoom](failure)
	damage := &Damage{Findings: unrepaired(found), RepairFailed: repair || failedEarlier, Lacking: noRoom.Lacking()}
	if !repair && failedEarlier {
		damage.Lacking = before.Lacking
	}
	c.scrubber.last.Store(damage)
	return found, nil
}

func unrepaired(found []integrity.Finding) []integrity.Finding {
	return slices.DeleteFunc(slices.Clone(found), func(f integrity.Finding) bool { return f.Repaired })
}

// Damage returns the damage that remained after the last scrub.
func (c *Coordinator) Damage() Damage { return *cmp.Or(c.scrubber.last.Load(), &Damage{}) }

func (c *Coordinator) scrubCopies(ctx context.Context, reading integrity.Reading, repair bool) ([]integrity.Finding, error) {
	if c.cfg.Copies != nil {
		return c.cfg.Copies.Scrub(ctx, reading, repair)
	}
	r, err := consensus.Inspect(reading.FS(ctx, c.cfg.FS), c.cfg.Dir, integrity.Running)
	if err != nil {
		return nil, err
	}
	return r.Findings(c.cfg.FS, c.cfg.Dir), nil
}

// fetchState returns a function that fetches the leader's database as a backup, or nil if there are
// no other coordinators.
func (c *Coordinator) fetchState() consensus.Fetch {
	if c.cfg.BackupOfLeader == nil {
		return nil
	}
	return func(ctx context.Context, read func(tar io.Reader) error) (err error) {
		r, w := io.Pipe()
		sent := make(chan struct{})
		go func() {
			defer close(sent)
			w.CloseWithError(c.cfg.BackupOfLeader(ctx, w))
		}()
		defer func() {
			err = errors.Join(err, r.Close()) // unblocks the sender
			<-sent
		}()
		in, err := backupfile.NewReader(r)
		if err != nil {
			return err
		}
		return read(in)
	}
}
