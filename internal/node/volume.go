package node

import (
	"bytes"
	"context"
	"sync/atomic"

	"go.uber.org/zap"

	"minikv/coordinator/membership"
	"minikv/coordinator/upkeep"
	"minikv/gateway/objects"
	"minikv/internal/errs"
	"minikv/internal/node/datadir"
	"minikv/internal/node/disks"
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

// localVolume is an open volume of this process.
type localVolume struct {
	*volume.Server
	fs      vfs.FS
	dir     string
	number  atomic.Uint32 // the volume's number in the cluster, or 0 until it is known
	started chan struct{} // signaled by start, to trigger an immediate report to the leader

	disk        *disks.Disk // nil if the process has one disk
	usage       atomic.Pointer[vfs.DiskUsage]
	calls       atomic.Int64 // running calls of diskVolume; see guardedCall
	measuring   atomic.Bool
	stopReports context.CancelFunc

	probe onlyDiskProbe
}

func (b *backend) openVolume(fs vfs.FS, dir string, log *zap.Logger) (*localVolume, error) {
	cfg := b.cfg
	if b.opt.FS == nil { // the files of a supplied file system use no descriptors
		process.WarnDescriptors(dir, process.Descriptors(), log)
	}
	policy, err := store.ParsePolicy(cfg.Fsync)
	if err != nil {
		return nil, err
	}
	v := &localVolume{fs: fs, dir: dir, started: make(chan struct{}, 1)}
	settings := volume.Config{
		Store: store.Options{
			OwnIDs: true, Volumes: len(cfg.DataPaths()), ScrubInterval: cfg.ScrubInterval,
			FS: fs, Fsync: policy, FsyncInterval: cfg.FsyncInterval, Reserve: cfg.VolumeReserve, Ballast: cfg.Ballast,
			Space: surroundings{b, &v.number}, Holes: b.allowsHoles,
			Logf: func(format string, args ...any) {
				if g, ok := fs.(*disks.Guard); !ok || g.Err() == nil { // the errors of a failed disk would only repeat its failure
					log.Sugar().Warnf(format, args...)
				}
			},
		},
		CollectEvery: cfg.CollectInterval,
	}
	if b.opt.AdjustVolume != nil {
		b.opt.AdjustVolume(&settings)
	}
	v.Server, err = volume.Open(dir, settings)
	if err != nil {
		return nil, err
	}
	if b.opt.FS == nil {
		probeFileSystem(dir, log)
	}
	v.measure()
	return v, nil
}

// start starts the garbage collector of a volume that has its number, and triggers an immediate
// report to the leader.
func (v *localVolume) start(leader *membership.Leader) {
	v.Start(runResolver{leader})
	select {
	case v.started <- struct{}{}:
	default:
	}
}

// failed reports whether the volume's disk has been taken out of use. Such a volume considers all
// its blobs damaged, so it must no longer be called.
func (v *localVolume) failed() bool { return v.disk != nil && v.disk.FS.Err() != nil }

// measure reads the size and usage of the volume's file system. If the size is unknown, it is
// stored as 0, which gives all volumes the same weight.
func (v *localVolume) measure() {
	u, err := v.fs.GetDiskUsage(v.dir)
	if err != nil {
		u = vfs.DiskUsage{AvailBytes: uint64(v.Stats().FreeBytes)}
	}
	if err == nil || v.disk == nil { // one of several disks keeps its last known size after an error
		v.usage.Store(&u)
	}
}

// diskUsage returns the size and usage of the volume's file system. With several disks, it returns
// the previous measurement and takes a new one in the background, so that a hanging disk does not
// delay the node's heartbeat.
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

// row returns the volume's row for the layout of a new store with one disk.
func (v *localVolume) row() *metapb.VolumeRow {
	id := v.ID()
	return &metapb.VolumeRow{Number: volumeNumber, Id: id[:]}
}

// check returns errs.Conflict if the volume in dir is not the one that the metadata names. All
// blobs of the store would be missing from it.
func (v *localVolume) check(layout *metapb.Layout, dir string) error {
	id := v.ID()
	for _, row := range layout.GetVolumes() {
		if row.Number == volumeNumber && len(row.Id) > 0 && !bytes.Equal(row.Id, id[:]) {
			return errs.E("node.Open", errs.Conflict, "%s is volume %x, but the metadata in this data directory belongs to volume %x: put that volume back", dir, id, row.Id)
		}
	}
	return nil
}

// checkMetadata returns errs.Conflict if the volume belongs to a store whose coordinator directory
// is missing. A new coordinator would not know the volume's blobs and would have them garbage
// collected, and all inline objects would be lost. old says whether the volume existed before this
// start. An empty volume is accepted if it is new or if the store was never founded.
func (v *localVolume) checkMetadata(dir *datadir.Dir, old bool) error {
	there, err := dir.HasCoordinator()
	if err != nil || there {
		return err
	}
	founded, err := dir.Founded()
	if n := v.Stats().Blobs; n > 0 || (old && founded) {
		return errs.E("node.Open", errs.Conflict, "%s holds %d blobs, but the store's metadata, %s, is missing: put it back or restore a backup "+
			"(minikv restore). For a cluster node, set --node; for an empty store, move the volume away", dir.Volume(volumeNumber), n, dir.Coordinator())
	}
	return err
}

// Delete deletes blobs that the metadata no longer references. It implements upkeep.Volumes for a
// store with one disk.
func (v *localVolume) Delete(ctx context.Context, number uint32, ids ...object.BlobID) error {
	if number != volumeNumber {
		return errs.E("node.Delete", errs.BlobMissing, "there is no volume %d", number)
	}
	return v.Server.DeleteForGood(ctx, ids...)
}

// runResolver implements volume.Runs. It asks the coordinator which runs are still referenced, for
// a volume's garbage collector.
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

// lifeOf decodes the state of a run. An unknown state is an error, because treating it as
// object.RunNone would delete the run's blobs.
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

// status returns the volume's part of the /admin/status response.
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
