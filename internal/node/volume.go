package node

import (
	"bytes"
	"context"
	"sync/atomic"

	"go.uber.org/zap"

	"minikv/coordinator/member"
	"minikv/coordinator/upkeep"
	"minikv/gateway/objects"
	"minikv/internal/disks"
	"minikv/internal/errs"
	"minikv/internal/node/datadir"
	"minikv/internal/node/process"
	"minikv/internal/object"
	"minikv/internal/vfs"
	"minikv/proto/metapb"
	"minikv/volume"
	"minikv/volume/store"
)

var (
	_ objects.Volume = (*volume.Server)(nil)
	_ upkeep.Volumes = (*localVolume)(nil)
	_ volume.Runs    = runResolver{}
)

// localVolume is a volume of this process.
type localVolume struct {
	*volume.Server
	fs      vfs.FS
	dir     string
	number  atomic.Uint32 // 0: not known yet
	started chan struct{} // wakes the reports

	disk        *disks.Disk // nil: the process has one disk
	usage       atomic.Pointer[vfs.DiskUsage]
	calls       atomic.Int64 // of diskVolume
	measuring   atomic.Bool
	stopReports context.CancelFunc
}

func (b *backend) openVolume(fs vfs.FS, dir string, log *zap.Logger) (*localVolume, error) {
	cfg := b.cfg
	if b.opt.FS == nil { // else its files have no descriptors
		process.WarnDescriptors(dir, process.Descriptors(), log)
	}
	policy, err := store.ParsePolicy(cfg.Fsync)
	if err != nil {
		return nil, err
	}
	settings := volume.Config{
		Store: store.Options{
			OwnIDs: true,
			FS:     fs, Fsync: policy, FsyncInterval: cfg.FsyncInterval, Reserve: cfg.VolumeReserve, Ballast: disabledIfZero(cfg.Ballast),
			Logf: func(format string, args ...any) {
				if g, ok := fs.(*disks.Guard); !ok || g.Err() == nil { // else the disk's failure says it all
					log.Sugar().Warnf(format, args...)
				}
			},
		},
		CollectEvery: cfg.CollectInterval,
	}
	if b.opt.AdjustVolume != nil {
		b.opt.AdjustVolume(&settings)
	}
	srv, err := volume.Open(dir, settings)
	if err != nil {
		return nil, err
	}
	v := &localVolume{Server: srv, fs: fs, dir: dir, started: make(chan struct{}, 1)}
	v.measure()
	return v, nil
}

// start lets a volume that has its number settle its blobs, and reports to the leader at once.
func (v *localVolume) start(leader *member.Leader) {
	v.Start(runResolver{leader})
	select {
	case v.started <- struct{}{}:
	default:
	}
}

// failed reports whether the volume's disk is out of use. The volume then takes everything on it
// for damaged, so nobody asks it any more.
func (v *localVolume) failed() bool { return v.disk != nil && v.disk.FS.Err() != nil }

// measure reads the size of the file system. Without a size, every volume weighs the same.
func (v *localVolume) measure() {
	u, err := v.fs.GetDiskUsage(v.dir)
	if err != nil {
		u = vfs.DiskUsage{AvailBytes: uint64(v.Stats().FreeBytes)}
	}
	if err == nil || v.disk == nil { // a disk that fails keeps its size
		v.usage.Store(&u)
	}
}

// diskUsage returns the size of the file system. With several disks it is that of the previous
// call, so that one that hangs does not delay the heartbeat of the others.
func (v *localVolume) diskUsage() vfs.DiskUsage {
	if v.disk == nil {
		v.measure()
	} else if v.measuring.CompareAndSwap(false, true) {
		go func() {
			defer v.measuring.Store(false)
			v.measure()
		}()
	}
	return *v.usage.Load()
}

// row is what a new cluster learns of the volume.
func (v *localVolume) row() *metapb.VolumeRow {
	id := v.ID()
	return &metapb.VolumeRow{Number: volumeNumber, Id: id[:]}
}

// check refuses a folder that is not the volume which the metadata speaks of: its blobs
// would all be missing.
func (v *localVolume) check(layout *metapb.Layout, dir string) error {
	id := v.ID()
	for _, row := range layout.GetVolumes() {
		if row.Number == volumeNumber && len(row.Id) > 0 && !bytes.Equal(row.Id, id[:]) {
			return errs.E("node.Open", errs.Conflict, "%s is volume %x, but the metadata in this data directory belongs to volume %x: put that volume back", dir, id, row.Id)
		}
	}
	return nil
}

// checkMetadata refuses a volume beside which there is no coordinator: a new one would know of none
// of its blobs, and have them collected, and of no object whose bytes were in the metadata. old
// says that the volume was there before this start; one that begins may have none yet.
func (v *localVolume) checkMetadata(dir *datadir.Dir, old bool) error {
	there, err := dir.HasCoordinator()
	if err != nil || there {
		return err
	}
	founded, err := dir.Founded()
	if n := v.Stats().Blobs; n > 0 || old && founded {
		return errs.E("node.Open", errs.Conflict, "%s holds %d blobs, but the store's metadata, %s, is missing: put it back or restore a backup "+
			"(minikv restore). For a cluster node, set --node; for an empty store, move the volume away", dir.Volume(volumeNumber), n, dir.Coordinator())
	}
	return err
}

// Delete drops blobs that the coordinator has let go.
func (v *localVolume) Delete(ctx context.Context, number uint32, ids ...object.BlobID) error {
	if number != volumeNumber {
		return errs.E("node.Delete", errs.BlobMissing, "there is no volume %d", number)
	}
	return v.Server.Delete(ctx, ids...)
}

// runResolver answers the volume's collector from the coordinator.
type runResolver struct {
	coord interface {
		RunStates(ctx context.Context, bases []object.RunBase) (*metapb.RunStatesAnswer, error)
	}
}

func (r runResolver) RunStates(ctx context.Context, bases []object.RunBase) ([]object.RunState, uint64, error) {
	a, err := r.coord.RunStates(ctx, bases)
	if err != nil {
		return nil, 0, err
	}
	out := make([]object.RunState, len(a.States))
	for i, s := range a.States {
		if out[i].Life, err = lifeOf(s.State); err != nil {
			return nil, 0, err
		}
		for _, c := range s.Ranges {
			out[i].Ranges = append(out[i].Ranges, object.CounterRange{First: c.First, Count: c.Count, Pool: uint8(c.Pool)})
		}
	}
	return out, a.Horizon, nil
}

// lifeOf reads the state of a run. An unknown one must not pass for "none", which drops blobs.
func lifeOf(state uint32) (object.RunLife, error) {
	switch state {
	case 0:
		return object.RunNone, nil
	case 1:
		return object.RunDying, nil
	case 2:
		return object.RunAlive, nil
	}
	return 0, errs.E("node.RunStates", errs.Unsupported, "run state %d", state)
}

// status is the volume's part of /admin/status.
func (v *localVolume) status() map[string]any {
	st := v.Stats()
	damage := []string{}
	for _, d := range v.Damage() {
		damage = append(damage, d.Segment+": "+d.Cause)
	}
	return map[string]any{
		"blobs": st.Blobs, "bytes": st.Bytes, "segments": st.Segments, "segment_bytes": st.SegmentBytes, "free_bytes": st.FreeBytes,
		"full": st.Full, "damage": damage, "write_failures": st.WriteFailures, "horizon": st.Horizon,
	}
}
