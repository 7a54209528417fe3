package node

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/internal/node/datadir"
	"minikv/internal/node/disks"
	"minikv/internal/storage/layout"
	"minikv/internal/throttle"
	"minikv/internal/vfs"
	"minikv/proto/metapb"
)

// openDisk opens the volume of a disk. If that fails, the disk is taken out of use.
func (b *backend) openDisk(d *disks.Disk) (v *localVolume, err error) {
	defer func() {
		if err != nil {
			d.FS.Fail(err)
		}
	}()
	dir, recorded := datadir.VolumeOn(d), b.diskSet.VolumeOf(d.ID)
	if names, _ := vfs.ListOwn(d.FS, dir); recorded != "" && len(names) == 0 { // creating a new volume here would hide the loss of the old one
		return nil, cmp.Or(d.FS.Err(), fmt.Errorf("%s is missing or empty", dir))
	}
	if v, err = b.openVolume(d.FS, dir, b.volumeLog.With(zap.String("disk", d.Path))); err != nil {
		return nil, err
	}
	v.disk = d
	if recorded != "" && recorded != v.incarnation() {
		err = fmt.Errorf("%s is volume %s, but this disk had volume %s", dir, v.incarnation(), recorded)
	} else {
		err = errors.Join(v.RaiseFormat(), b.diskSet.SetVolume(d.ID, v.incarnation()))
	}
	if err != nil {
		return nil, errors.Join(err, v.Close())
	}
	return v, nil
}

// openDisks opens the volumes of all disks in parallel. A volume that fails to open normally only
// takes its disk out of use. The exceptions are a new store, which needs all its disks, and
// errs.Unsupported, such as for a newer format.
func (b *backend) openDisks() error {
	b.setVolumes(nil)
	all := b.diskSet.InUse()
	opened, failures := make([]*localVolume, len(all)), make([]error, len(all))
	var wg sync.WaitGroup
	for i, d := range all {
		wg.Go(func() { opened[i], failures[i] = b.openDisk(d) })
	}
	wg.Wait()
	for _, v := range opened {
		if v != nil {
			b.addVolume(v)
		}
	}
	// Failed disks are tolerated if the node already has metadata, or if it is a cluster node that has
	// opened at least one volume.
	if b.diskSet.Record().Metadata || (!b.alone() && len(b.own()) > 0) {
		failures = slices.DeleteFunc(failures, func(err error) bool { return !errs.Is(err, errs.Unsupported) })
	}
	return errors.Join(failures...)
}

// addVolume starts serving a volume, and starts its reports to the leader.
func (b *backend) addVolume(v *localVolume) {
	ctx, cancel := context.WithCancel(b.ctx)
	v.stopReports = cancel
	b.tasks.Go(func() { reportVolume(ctx, b.leader, v, b.opt.Intervals.Reports, b.log.Named("reports")) })
	b.setVolumes(append(slices.Clone(b.own()), v))
}

// followDisks closes the volumes of disks that fail, and opens the volumes of disks that are added
// or come back. It runs until the node closes.
func (b *backend) followDisks() {
	type opening struct {
		disk   *disks.Disk
		volume *localVolume // nil if the volume failed to open
	}
	opened := make(chan opening, 1)
	busy := map[*disks.Disk]bool{}
	for {
		select {
		case o := <-opened:
			delete(busy, o.disk)
			if o.volume != nil {
				b.addVolume(o.volume)
			}
		case <-time.After(b.diskCheckPause()):
		case <-b.ctx.Done():
			for range busy {
				if o := <-opened; o.volume != nil {
					b.addVolume(o.volume) // so that Close closes the volume
				}
			}
			return
		}
		b.dropFailedVolumes()
		for _, d := range b.diskSet.InUse() {
			if !busy[d] && !slices.ContainsFunc(b.own(), func(v *localVolume) bool { return v.disk == d }) {
				busy[d] = true
				go func() {
					v, _ := b.openDisk(d) // the disk set logs the failure
					opened <- opening{d, v}
				}()
			}
		}
	}
}

// diskCheckPause returns the time until the next check of the disks, which is longer while all of
// them are in use.
func (b *backend) diskCheckPause() time.Duration {
	all := b.diskSet.Record().Disks
	adding := slices.ContainsFunc(all, func(e disks.Entry) bool { return e.Added })
	if adding || len(b.own()) != len(all) {
		return b.opt.Intervals.Disks
	}
	return throttle.Align(4 * b.opt.Intervals.Disks)
}

func (b *backend) dropFailedVolumes() {
	for _, v := range b.own() {
		if v.failed() {
			b.setVolumes(slices.DeleteFunc(slices.Clone(b.own()), func(x *localVolume) bool { return x == v }))
			v.stopReports()
			b.tasks.Go(func() { _ = v.Close() }) // the disk has failed, so Close cannot write anything
		}
	}
}

// settleDisks applies the cluster layout to the disk set until the node closes. It updates the
// number and the preferred disks of the metadata copies, and finishes adding new disks.
func (b *backend) settleDisks() {
	for throttle.Sleep(b.ctx, b.diskCheckPause()) == nil {
		l := b.Known()
		if b.coord != nil && l != nil {
			b.diskSet.SetCopiesWanted(b.copiesWanted(l))
		}
		for _, v := range b.own() {
			if row := layout.Volume(l, v.number.Load()); row != nil {
				b.diskSet.SetRank(v.disk.ID, rankOf(row, v))
			}
		}
		for _, e := range b.diskSet.Record().Disks {
			if e.Added && rowWithID(l, e.Volume) != nil {
				if err := b.settleAdded(b.Known(), e); err != nil && b.ctx.Err() == nil {
					b.log.Warn("cannot finish adding a disk", zap.String("disk", e.Path), zap.Error(err))
					_ = throttle.Sleep(b.ctx, b.cfg.Disks.Timeout) // the outer loop handles cancellation
				}
			}
		}
	}
}

// rankOf returns how suitable a volume's disk is for a copy of the metadata. Disks that are full or
// being emptied are avoided, and disks that take no shards are preferred.
func rankOf(row *metapb.VolumeRow, v *localVolume) disks.Rank {
	switch {
	case row.State != meta.VolumeIn || v.Stats().Full:
		return disks.Avoided
	case !meta.TakesShards(row):
		return disks.Preferred
	}
	return disks.Normal
}

func rowWithID(l *metapb.Layout, id string) *metapb.VolumeRow {
	for _, row := range l.GetVolumes() {
		if hex.EncodeToString(row.Id) == id {
			return row
		}
	}
	return nil
}

// settleAdded finishes adding a disk. If it replaces another disk, the old one is released once the
// leader has removed its volume. Otherwise, a single process that had too few disks for its
// configured replication gets one more replica.
func (b *backend) settleAdded(l *metapb.Layout, e disks.Entry) error {
	if old := layout.Volume(l, e.Replaces); old != nil {
		if old.State != meta.VolumeRemoved {
			return nil
		}
		for _, o := range b.diskSet.Record().Disks {
			if o.Volume == hex.EncodeToString(old.Id) {
				if err := b.diskSet.Remove(o.ID); err != nil {
					return err
				}
			}
		}
	} else if b.alone() {
		if err := b.addReplica(l); err != nil {
			return err
		}
	}
	return b.diskSet.Settle(e.ID)
}

// addReplica raises the replication factor of a single process by one, if it is below the
// configured factor only because there were too few disks.
func (b *backend) addReplica(l *metapb.Layout) error {
	settled := 0
	for _, e := range b.diskSet.Record().Disks {
		if row := rowWithID(l, e.Volume); !e.Added && row != nil && meta.TakesShards(row) {
			settled++
		}
	}
	if have := int(l.Pools[0].Replication); have != settled || have >= b.cfg.Replication {
		return nil
	}
	if err := b.coord.RaiseReplication(b.ctx, uint32(settled+1)); err != nil {
		return err
	}
	return b.Refresh(b.ctx)
}

// replicasAfterRestore handles a single process that was just restored from a backup. If disks were
// added after the backup was taken, it returns the higher replication factor that addReplica had
// set for them. It returns 0 if the backup's factor still applies.
func replicasAfterRestore(stored *metapb.Layout, own []*localVolume, configured int) uint32 {
	if !stored.GetCluster().GetKeep() {
		return 0
	}
	known := 0
	for _, row := range stored.Volumes {
		if meta.TakesShards(row) {
			known++
		}
	}
	usable := 0
	for _, v := range own {
		if row := rowWithID(stored, v.incarnation()); row == nil || meta.TakesShards(row) {
			usable++
		}
	}
	have, want := int(stored.Pools[0].Replication), min(configured, usable)
	if have != known || have >= want {
		return 0
	}
	return uint32(want)
}

// raiseReplication raises the replication factor once enough volumes have registered, unless an
// operator changes it first.
func (b *backend) raiseReplication(from, to uint32) {
	for throttle.Sleep(b.ctx, b.opt.Intervals.Disks) == nil {
		if l := b.coord.LastLayout(); l != nil && l.Pools[0].Replication != from {
			return
		}
		if b.coord.RaiseReplication(b.ctx, to) == nil {
			return
		}
	}
}
