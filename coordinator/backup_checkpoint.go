package coordinator

import (
	"context"
	"io"
	"time"

	"minikv/coordinator/consensus"
	"minikv/coordinator/kv"
	"minikv/coordinator/meta"
	"minikv/coordinator/upkeep"
	"minikv/internal/throttle"
	"minikv/internal/vfs"
	"minikv/proto/metapb"
)

// This file has what package internal/node/backups needs to back up a store to a repository, and to
// restore it.

// Checkpoint is the metadata at one log index.
type Checkpoint struct {
	*consensus.Pinned
	Time, Trusted time.Time // when it was taken, by the wall clock and by the store's trusted time

	hold *backupHold
}

// checkpointSlack is how much a checkpoint may cost on a disk that is already short of space.
const checkpointSlack = 4 << 20

// WithCheckpoint calls f with a new checkpoint. Meanwhile, this leader tries to keep the blobs that
// it refers to. A full disk, an erasure and another leader delete them nevertheless, so f must not
// rely on that. Only one call may run at a time.
func (c *Coordinator) WithCheckpoint(ctx context.Context, f func(*Checkpoint) error) error {
	c.collectMu.Lock() // waits for a collection step that does not know the hold
	hold := &backupHold{index: c.node.Applied()}
	c.backupHold.Store(hold)
	c.collectMu.Unlock()
	defer c.backupHold.Store(nil)
	pinned, err := c.node.Pin(ctx)
	if err != nil {
		return err
	}
	defer pinned.Release()
	ctx, cancel := context.WithCancel(ctx)
	watched := make(chan struct{})
	go func() { defer close(watched); c.releaseIfShort(ctx, pinned) }()
	defer func() { cancel(); <-watched }()
	return f(&Checkpoint{pinned, c.cfg.Clock.Now().UTC(), c.expiryTime().UTC(), hold})
}

// releaseIfShort releases a checkpoint when the disk becomes full, or fuller. A store that is full
// and idle can still be backed up.
func (c *Coordinator) releaseIfShort(ctx context.Context, pinned *consensus.Pinned) {
	wasShort, lacked := c.space.state()
	for throttle.Sleep(ctx, spaceEvery) == nil {
		if short, lacking := c.space.state(); short && (!wasShort || lacking > lacked+checkpointSlack) {
			pinned.Release()
			return
		}
	}
}

// Position returns the store's log position. lost reports whether any of the other positions is not
// in the store's past. It must be called on the leader.
func (c *Coordinator) Position(ctx context.Context, others ...*metapb.LogPosition) (now *metapb.LogPosition, lost bool, err error) {
	err = c.node.Search(ctx, func(m *meta.Machine) (err error) {
		now, lost, err = m.Position(others...)
		return err
	})
	return now, lost, err
}

// BeginLoad makes an empty store refuse clients and keep unreferenced blobs, until a restore
// replaces its metadata. It returns errs.Conflict if the store is not empty.
func (c *Coordinator) BeginLoad(ctx context.Context) error {
	cmd := &metapb.Command{Op: &metapb.Command_BeginLoad{BeginLoad: new(metapb.BeginLoad)}}
	cmd.Level = meta.LevelOf(cmd)
	_, err := upkeep.Propose(ctx, c, "coordinator.BeginLoad", cmd)
	return err
}

// Scratch returns a directory for a temporary database, which the next start removes.
func (c *Coordinator) Scratch() (vfs.FS, string) { return c.node.Scratch() }

// BackupScratch writes the database in Scratch to w, as a metadata backup that was made at a time.
func (c *Coordinator) BackupScratch(ctx context.Context, w io.Writer, made time.Time) error {
	fs, dir := c.Scratch()
	return consensus.StreamDatabase(fs, dir, kv.Options{}, backupWriter(ctx, w, made))
}

// MoveScratch is like BackupScratch, but frees the space of the database as it goes.
func (c *Coordinator) MoveScratch(ctx context.Context, w io.Writer, made time.Time) error {
	fs, dir := c.Scratch()
	return consensus.MoveDatabase(fs, dir, kv.Options{}, backupWriter(ctx, w, made))
}
