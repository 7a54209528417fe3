package coordinator

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"io"
	"slices"
	"time"

	"minikv/coordinator/backupfile"
	"minikv/coordinator/consensus"
	"minikv/coordinator/kv"
	"minikv/coordinator/meta"
	"minikv/coordinator/upkeep"
	"minikv/internal/buildinfo"
	"minikv/internal/errs"
	"minikv/internal/meta/metaquery"
	"minikv/internal/vfs"
	"minikv/proto/metapb"
)

// Backup writes a backup of the metadata to w. It includes every write that was acknowledged before
// the call. Only the leader can make a backup.
func (c *Coordinator) Backup(ctx context.Context, w io.Writer) error {
	return c.node.Backup(ctx, backupWriter(ctx, w, c.cfg.Clock.Now()))
}

// backupWriter returns a function that writes a database to w, as a backup that was made at a time.
func backupWriter(ctx context.Context, w io.Writer, made time.Time) func(consensus.Checkpointed, io.Reader) error {
	const op = "coordinator.Backup"
	return func(at consensus.Checkpointed, tar io.Reader) error {
		out, err := backupfile.NewWriter(w, backupHeader(at, made))
		if err != nil {
			return errs.Wrap(op, err)
		}
		if _, err := io.Copy(out, ctxReader{ctx, tar}); err != nil {
			return errs.Wrap(op, err)
		}
		return errs.Wrap(op, out.Close())
	}
}

// Salvage writes the contents of a stopped coordinator's directory, including its whole log, to w
// as a backup. See consensus.Export.
func Salvage(fs vfs.FS, dir string, w io.Writer) (backupfile.Header, error) {
	h, _, err := SalvageDamaged(fs, dir, w)
	return h, err
}

// SalvageDamaged is like Salvage, but also describes the data that could not be read.
func SalvageDamaged(fs vfs.FS, dir string, w io.Writer) (h backupfile.Header, loss *consensus.Loss, err error) {
	const op = "coordinator.Salvage"
	err = consensus.Export(fs, dir, func(at consensus.Checkpointed, written time.Time, tar io.Reader) error {
		h, loss = backupHeader(at, written), at.Loss
		out, err := backupfile.NewWriter(w, h)
		if err != nil {
			return errs.Wrap(op, err)
		}
		if _, err := io.Copy(out, tar); err != nil {
			return errs.Wrap(op, err)
		}
		return errs.Wrap(op, out.Close())
	})
	return h, loss, err
}

// ctxReader is a reader that fails once its context has ended.
type ctxReader struct {
	ctx context.Context
	r   io.Reader
}

func (r ctxReader) Read(p []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	return r.r.Read(p)
}

func backupHeader(at consensus.Checkpointed, now time.Time) backupfile.Header {
	version, _ := buildinfo.Get()
	l := at.Layout
	h := backupfile.Header{
		Made: now.UTC(), Version: version, Cluster: hex.EncodeToString(l.GetCluster().GetId()), Index: at.Index, Term: at.Term,
		Epoch: l.GetCluster().GetEpoch(), Level: l.GetCluster().GetLevel(), Store: kv.Format, Fsync: l.GetCluster().GetFsync(),
		Objects: at.Stats.GetObjects(), Bytes: at.Stats.GetBytes(), Buckets: at.Stats.GetBuckets(), Volumes: []backupfile.Volume{},
		Outer: outerHeader(at.Outer), Size: at.Size,
	}
	if len(l.GetPools()) > 0 {
		h.Replicas = l.Pools[0].Replication
	}
	for _, v := range l.GetVolumes() {
		if v.State == meta.VolumeRemoved {
			continue
		}
		h.Volumes = append(h.Volumes, backupfile.Volume{Number: v.Number, ID: hex.EncodeToString(v.Id), Node: v.Node})
	}
	return h
}

// Restored describes the cluster that Restore has created from a backup.
type Restored struct {
	backupfile.Header
	NewCluster string // ID of the new cluster, in hex
	NewEpoch   uint64
	Revived    meta.Revived
	// FolderBuckets had objects that were only in MinIO's data folder.
	FolderBuckets meta.Names `json:",omitzero"`
}

// Restore creates a coordinator's directory at dir, which must not exist, from the backup in r. The
// coordinator is the only member of a new cluster, in which the volumes in lost are removed; see
// meta.Rebase. The directory is created completely or not at all. Restore returns errs.Corrupt if
// the backup is truncated or damaged.
func Restore(fs vfs.FS, dir string, r io.Reader, lost ...uint32) (*Restored, error) {
	const op = "coordinator.Restore"
	in, err := backupfile.NewReader(r)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	if in.Header.Level > meta.Level || in.Header.Store > kv.Format {
		return nil, errs.E(op, errs.Unsupported, "the backup was created by minikv %s and needs at least that version: use a newer minikv", in.Header.Version)
	}
	id := make([]byte, 16)
	rand.Read(id)
	var revived meta.Revived
	var inFolder meta.Names
	at, err := consensus.Restore(fs, dir, in, kv.Options{}, func(db *kv.DB) (err error) {
		if revived, err = meta.ListRevived(db); err != nil {
			return err
		}
		if inFolder, err = meta.ListFolderBuckets(db); err != nil {
			return err
		}
		return meta.Rebase(db, id, time.Now().Unix(), lost...)
	})
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	in.Header.Volumes = slices.DeleteFunc(in.Header.Volumes, func(v backupfile.Volume) bool { return slices.Contains(lost, v.Number) })
	return &Restored{
		Header: in.Header, NewCluster: hex.EncodeToString(id), NewEpoch: at.Layout.GetCluster().GetEpoch(),
		Revived: revived, FolderBuckets: inFolder,
	}, nil
}

// ResumeExpiry lets objects and uploads expire again after a restore.
func (c *Coordinator) ResumeExpiry(ctx context.Context) error {
	const op = "coordinator.ResumeExpiry"
	stats, err := metaquery.Stats(ctx, c.Read)
	if err == nil && meta.ExpiryPaused(stats) {
		_, err = upkeep.Propose(ctx, c, op, &metapb.Command{Op: &metapb.Command_Expire{Expire: &metapb.Expire{Walk: &metapb.Walk{}}}})
	}
	return errs.Wrap(op, err)
}

// ResumeCollection lets volumes delete unreferenced blobs again after a restore, and lets the store
// contact other sites and notification targets.
func (c *Coordinator) ResumeCollection(ctx context.Context) error {
	return c.resumeCollection(ctx, &metapb.DropUnnamed{})
}

// ResumeOnlyCollection is like ResumeCollection, but an isolated store stays isolated.
func (c *Coordinator) ResumeOnlyCollection(ctx context.Context) error {
	const op = "coordinator.ResumeOnlyCollection"
	l, err := c.layout(ctx)
	if err != nil {
		return errs.Wrap(op, err)
	}
	return c.resumeCollection(ctx, &metapb.DropUnnamed{StayIsolated: l.GetCluster().GetIsolated()})
}

func (c *Coordinator) resumeCollection(ctx context.Context, drop *metapb.DropUnnamed) error {
	const op = "coordinator.ResumeCollection"
	if err := c.awaitSearch(ctx); err != nil { // a later leader would not search for data once collection has resumed
		return errs.Wrap(op, err)
	}
	l, err := c.layout(ctx)
	paused := l.GetCluster().GetKeep() || l.GetCluster().GetIsolated()
	if err == nil && paused {
		_, err = upkeep.Propose(ctx, c, op, &metapb.Command{Op: &metapb.Command_DropUnnamed{DropUnnamed: drop}})
	}
	return errs.Wrap(op, err)
}
