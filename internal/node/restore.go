package node

import (
	"context"
	"errors"
	"io"

	"minikv/coordinator"
	"minikv/internal/config"
	"minikv/internal/errs"
	"minikv/internal/node/backups"
	"minikv/internal/node/datadir"
	"minikv/internal/ops"
	"minikv/internal/storage/backuprepo"
)

// Restored is the result of Restore.
type Restored struct {
	*ops.RepoLoadAnswer
	Store *coordinator.Restored `json:"store"`
	// Kept is the directory with the metadata of an empty store that was replaced, if there was one.
	Kept string `json:"kept,omitempty"`
}

// Restore restores a backup from the repository in the settings into the data directories of a
// single process. It runs a new store without a gateway and without ports, loads the backup into
// it, and replaces its metadata. A repeated call continues an interrupted one.
func Restore(ctx context.Context, opt Options, backup string, progress ops.Progress) (*Restored, error) {
	if err := opt.setDefaults(); err != nil {
		return nil, err
	}
	n := &Node{cfg: opt.Config, opt: opt}
	if n.cfg.Clustered() {
		return nil, badSetting("node: %q is a node of a cluster; start the new cluster, and run minikv repo load", n.cfg.Node)
	}
	for _, data := range n.cfg.DataPaths() {
		if to := n.cfg.Backup.To; to.Dir != "" && backups.IsInside(data, to.Dir) {
			return nil, badSetting("data: %s is inside the repository; choose another directory", data)
		}
	}
	backup, err := n.checkBackup(ctx, backup)
	if err != nil {
		return nil, err
	}
	if err := n.openLog(); err != nil {
		return nil, err
	}
	result := new(Restored)
	wasUsed, err := n.loadAlone(ctx, backup, progress, result)
	if err := errors.Join(err, n.close()); err != nil {
		return nil, n.explainFullDisks(ctx, backup, err)
	}
	// The metadata is replaced while the coordinator is closed, so only the directories are reopened.
	if err := n.openDataDirectories(); err != nil {
		return nil, err
	}
	result.Kept, err = n.dir.UseLoaded(wasUsed)
	return result, errors.Join(err, n.close())
}

func openRepository(ctx context.Context, cfg *config.Config, opt Options) (*backuprepo.Repository, error) {
	o := backups.Options{Access: cfg.Backup.Access()}
	o.Access.FS, o.Access.Dial = opt.FS, opt.DialOutside
	if opt.AdjustBackups != nil {
		opt.AdjustBackups(&o)
	}
	return backups.Open(ctx, &cfg.Backup, o.Access)
}

// checkBackup returns the ID of the backup to restore. It finds a wrong passphrase or location, and
// damaged metadata, before any directory is created.
func (n *Node) checkBackup(ctx context.Context, id string) (string, error) {
	r, err := openRepository(ctx, n.cfg, n.opt)
	if err != nil {
		return "", err
	}
	defer r.Close()
	m, err := backups.Select(ctx, r, id)
	if err != nil {
		return "", err
	}
	return m.ID(), backups.CheckMetadata(ctx, r, m)
}

// loadAlone loads a backup, and writes its metadata beside that of the running coordinator. wasUsed
// reports whether the store had been served before.
func (n *Node) loadAlone(ctx context.Context, backup string, progress ops.Progress, result *Restored) (wasUsed bool, err error) {
	fs := n.opt.files()
	if err := datadir.UndoUseLoaded(fs, n.cfg.DataPaths()[0]); err != nil {
		return false, err
	}
	if err := n.openDataDirectories(); err != nil {
		return false, err
	}
	if wasUsed, err = n.checkEmpty(); err != nil {
		return false, err
	}
	if err := n.dir.BeginLoad(); err != nil {
		return false, err
	}
	if n.opt.MinIOKey.Value != "" {
		if err := datadir.MarkMinIOKey(n.dir); err != nil {
			return false, err
		}
	}
	n.openMonitor()
	self := newNodeInfo(nil, "", "", nil, newCertificates(n.cfg, n.serverCertificates(), n.log))
	self.monitor = n.monitor
	self.disks = n.disks
	self.now = n.opt.Now
	store := newBackend(n, self)
	n.onClose("the store", store.Close)
	if err := store.openAlone(ctx); err != nil {
		return false, err
	}
	if !store.oneDisk() {
		if err := store.member.Enter(ctx); err != nil {
			return false, err
		}
	}
	q := &ops.RepoLoadRequest{Backup: backup}
	if result.RepoLoadAnswer, err = store.backups.Load(ctx, q, progress); err != nil {
		return false, err
	}
	// Until the load has succeeded, this directory keeps a server from starting on the empty store.
	if err := fs.RemoveAll(n.dir.Loaded()); err != nil {
		return false, err
	}
	r, w := io.Pipe()
	store.tasks.Go(func() { w.CloseWithError(store.backups.MoveLoaded(ctx, w)) })
	defer r.Close()
	if result.Store, err = coordinator.Restore(fs, n.dir.Loaded(), r); err != nil {
		return false, err
	}
	scratchFS, scratch := store.coord.Scratch()
	return wasUsed, scratchFS.RemoveAll(scratch)
}

// checkEmpty refuses a store with objects without starting it, because a start with other settings
// than its own could expire or move data.
func (n *Node) checkEmpty() (wasUsed bool, err error) {
	if exists, err := n.dir.HasCoordinator(); err != nil || !exists {
		return false, err
	}
	h, err := coordinator.Salvage(n.opt.files(), n.dir.Coordinator(), io.Discard)
	if err == nil && h.Objects > 0 {
		return true, errs.E("", errs.Conflict, "%s has a store with %d objects: a backup is restored only into empty directories. "+
			"To copy single buckets into that store, see minikv repo serve", n.dir.Path, h.Objects)
	}
	// An interrupted restore may have left a coordinator without a store. Any other fault recurs when
	// the coordinator is opened, and the load checks again that the store is empty.
	return err != nil || h.Buckets > 0 || h.Outer != nil, nil
}
