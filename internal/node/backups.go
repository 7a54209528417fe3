package node

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"

	"go.uber.org/zap"

	"minikv/gateway"
	"minikv/gateway/keyring"
	"minikv/gateway/payload"
	"minikv/internal/errs"
	"minikv/internal/node/backups"
	"minikv/internal/object"
	"minikv/internal/storage/backuprepo"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// openBackups creates the backup service of a node with a coordinator.
func (b *backend) openBackups() {
	own := keyring.New(nil, b.ringSlots...) // for a node without a gateway
	o := backups.Options{
		Config: b.cfg, Coordinator: b.coord, Volumes: backupVolumes{b.volumes}, Access: b.cfg.Backup.Access(),
		Reads:     payload.Options{Distance: b.distance, Slow: b.slow, Away: b.away, OnBadReplica: b.badReplica},
		Ring:      func() *keyring.Ring { return cmp.Or(b.info.ring.Load(), own) },
		DataPaths: b.dataPaths, ProbeOthers: b.probeRepositoryAtOthers, Now: b.opt.Now, Log: b.nodeLog.Named("backup"),
	}
	o.Access.FS, o.Access.Dial = b.opt.FS, b.opt.DialOutside
	if b.opt.AdjustBackups != nil {
		b.opt.AdjustBackups(&o)
	}
	b.backups = backups.New(o)
	b.openedBackups.Store(b.backups)
	b.operations.Add(b.backups.Handlers()...)
}

// unpackedBackupName is the directory that has the metadata of a backup while objects are restored.
const unpackedBackupName = "backup.tmp"

// objectRestorer returns what restores single objects through the gateway g.
func (b *backend) objectRestorer(g *gateway.Gateway) *backups.ObjectRestorer {
	view := backups.ViewOptions{
		FS: b.opt.files(), Scratch: filepath.Join(b.dir.Path, unpackedBackupName), Root: RootAccount(), BodyBudget: b.cfg.BodyBudget,
	}
	if err := view.FS.RemoveAll(view.Scratch); err != nil {
		b.nodeLog.Warn("cannot remove the backup's metadata that an interrupted restore has left", zap.Error(err))
	}
	return &backups.ObjectRestorer{
		Objects: g.Objects, Read: g.Origins.Read,
		Open: func(ctx context.Context) (*backuprepo.Repository, error) {
			if !b.cfg.Backup.On() {
				return nil, errs.E("", errs.InvalidRequest, "this node has no repository: use a gateway with backup.to and backup.password-file")
			}
			return openRepository(ctx, b.cfg, *b.opt)
		},
		View: func() (_ backups.ViewOptions, err error) {
			view.Vault, err = newVault(b.cfg, b.opt.DialOutside)
			return view, err
		},
	}
}

// dataPaths returns the data directories, including disks that were added since the start.
func (b *backend) dataPaths() []string {
	paths := []string{b.dir.Path}
	if b.diskSet != nil {
		for _, disk := range b.diskSet.InUse() {
			paths = append(paths, disk.Path)
		}
	}
	return paths
}

// backupVolumes implements backups.Volumes.
type backupVolumes struct{ all *volumes }

func (v backupVolumes) Layout() *metapb.Layout                  { return v.all.Known() }
func (v backupVolumes) RefreshLayout(ctx context.Context) error { return v.all.Refresh(ctx) }
func (v backupVolumes) Volume(n uint32) (payload.Volume, bool)  { return v.all.Volume(n) }

func (v backupVolumes) Check(ctx context.Context, at *metapb.VolumeRow, q object.Check) (object.Checked, error) {
	return v.all.repairVolumes().Check(ctx, at, q)
}

// probeCall is the name of the call with which the leader makes another coordinator open the
// backup repository.
const probeCall = "repo/probe"

// serveProbe serves probeCall.
func (b *backend) serveProbe(ctx context.Context, _ []byte) ([]byte, error) {
	return nil, b.backups.Probe(ctx)
}

// probeRepositoryAtOthers describes the coordinators that could not make backups as the leader.
func (b *backend) probeRepositoryAtOthers(ctx context.Context) (problems []string) {
	members, err := b.coord.Members()
	if err != nil {
		return []string{"cannot list the coordinators: " + errs.Plain(err)}
	}
	for _, m := range members {
		if m.ID == b.coord.ID() || b.alone() {
			continue
		}
		if _, err := b.pool.AskNode(ctx, m.At(), &coordpb.NodeCall{Name: probeCall}); err != nil {
			problems = append(problems, fmt.Sprintf("the coordinator at %s cannot use the repository: %s", m.At(), errs.Plain(err)))
		}
	}
	return problems
}
