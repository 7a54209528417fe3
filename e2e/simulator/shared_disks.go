package simulator

import (
	"math/rand/v2"
	"time"

	"minikv/internal/vfs"
)

const (
	// sharedDiskStream selects the random numbers for sharedDiskFaults, so that those faults change no
	// other choice of a seed.
	sharedDiskStream = 35
	// fixedSeedMax is the last of the seeds that CI runs for every commit. They have none of
	// sharedDiskFaults, so that their storms stay the same.
	fixedSeedMax = 100
)

// sharedDiskFaults are the ways in which the administrator and the other users of a file system
// take space from a store.
var sharedDiskFaults = []fault{
	{"file system snapshot", hitsDisks, (*storm).snapshotFileSystem},
	{"disk quota", hitsDisks, (*storm).imposeQuota},
	{"neighbor on the disk", hitsDisks, (*storm).admitNeighbor},
}

func (p *plan) drawSharedDiskFaults(seed uint64) {
	rng := rand.New(rand.NewPCG(seed, sharedDiskStream))
	allowed := seed > fixedSeedMax && !p.has(onlySlow)
	for _, f := range sharedDiskFaults {
		p.faults[f.name] = rng.IntN(2) == 0 && allowed
	}
}

// pickSharedDisk is like pickDisk, and tells the audit that the disk may run out of space.
func (x *storm) pickSharedDisk() *disk {
	x.diskWasFull.Store(true)
	x.excuseLackOfSpace()
	return x.pickDisk()
}

// snapshotFileSystem takes a snapshot of a disk, so that deleting data frees no space and
// overwriting it needs some. In half of the cases, the disk has little room beyond the reserve.
func (x *storm) snapshotFileSystem() func() {
	d := x.pickSharedDisk()
	d.withFiles((*vfs.Mem).TakeSnapshot)
	remove := func() { d.withFiles((*vfs.Mem).RemoveSnapshots) }
	if x.rng.IntN(2) == 0 {
		return remove
	}
	return callAll([]func(){remove, x.fillDisk(d, x.plan.reserve()+4<<20)})
}

// imposeQuota lets the files of a disk grow by little or nothing, while it reports free space.
func (x *storm) imposeQuota() func() {
	d := x.pickSharedDisk()
	quota := max(1, d.used()+pick(x.rng, []int64{0, 64 << 10, 4 << 20}))
	d.withFiles(func(files *vfs.Mem) { files.SetQuota(quota) })
	return func() { d.withFiles(func(files *vfs.Mem) { files.SetQuota(0) }) }
}

// admitNeighbor lets another program take half of the free space of a disk ten times a second. It
// thus also takes the space that the store frees.
func (x *storm) admitNeighbor() func() {
	d := x.pickSharedDisk()
	leave, left := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(left)
		var taken int64
		for {
			d.withFiles(func(files *vfs.Mem) {
				usage, _ := files.GetDiskUsage(d.path) // never fails
				taken = files.SetNeighbor(taken + int64(usage.AvailBytes)/2)
			})
			select {
			case <-time.After(100 * time.Millisecond):
			case <-leave:
				d.withFiles(func(files *vfs.Mem) { files.SetNeighbor(0) })
				return
			}
		}
	}()
	return func() {
		close(leave)
		<-left
	}
}

// endSharing ends the effects of sharedDiskFaults on a file system.
func endSharing(files *vfs.Mem) {
	files.RemoveSnapshots()
	files.SetQuota(0)
	files.SetNeighbor(0)
}
