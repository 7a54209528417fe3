package simulator

import (
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"

	"minikv/internal/vfs"
	"minikv/volume/segment"
)

// This file watches what volumes do to their segment files, and aims faults at it.

// segmentFaults are more frequent in runs with churn.
var segmentFaults = []fault{
	{"power cut while space is freed", failsWrites, (*storm).cutPowerWhileFreeing},
	{"failed change of a segment", failsWrites, (*storm).failSegmentChange},
	{"damaged segments", hasVictim, func(x *storm) func() { return x.damageVolume(".seg") }},
	{"damaged index", hasVictim, func(x *storm) func() { return x.damageVolume("/INDEX") }},
	{"lost index", hitsDisks, (*storm).loseIndex},
}

func isSegment(name string) bool { return strings.HasSuffix(name, ".seg") }

// freesSpace reports whether op gives a segment, or a part of one, back to the file system.
func freesSpace(op vfs.Op) bool {
	return isSegment(op.Path) && (op.Kind == vfs.OpPunch || op.Kind == vfs.OpRemove || op.Kind == vfs.OpTruncate)
}

// holeChecker checks the holes that one process punches on one disk.
//
// A hole in the last write group of a segment looks like a torn write, and ends the segment there.
// A client notices that only if a live blob follows in the same group, and both the segment's seal
// and the index are lost. Runs are too short for that, so each hole is checked as it is punched.
type holeChecker struct {
	disk  *disk
	files *vfs.Mem

	mu      sync.Mutex
	durable map[string]int64 // by segment, the offset up to which its own synced records prove it
}

// check counts a hole. The run fails if a scan after a power cut could take it for a torn write.
func (c *holeChecker) check(op vfs.Op) {
	c.mu.Lock()
	defer c.mu.Unlock()
	end := op.Off + int64(op.Len)
	c.disk.machine.addWork(workPunched, op.Len)
	if end <= c.durable[op.Path] {
		return
	}
	f, err := segment.Open(c.files.CrashClone(vfs.Survival{}), path.Dir(op.Path), path.Base(op.Path))
	if err != nil {
		return // a fault has deleted or damaged the file
	}
	defer f.Release()
	tail, err := f.FindEnd(segment.HeaderLen, nil)
	if _, damaged := c.disk.damagedFiles.Load(op.Path); damaged {
		return
	}
	m := c.disk.machine
	m.must(err, "scanning "+op.Path)
	m.count("checked: segments with holes")
	c.durable[op.Path] = tail.Durable
	if end > tail.Durable && op.Off < tail.End {
		m.failf("%s:%s gets a hole from %d to %d, in its last write group from %d to %d", m.name, op.Path, op.Off, end, tail.Durable, tail.End)
	}
}

// cutPowerWhileFreeing cuts the power of a machine just after one of its disks has freed space.
func (x *storm) cutPowerWhileFreeing() func() {
	d := x.pickDisk()
	changes := int64(1 + x.rng.IntN(4))
	var once sync.Once
	undo := d.inject(func(op vfs.Op) vfs.Fault {
		if freesSpace(op) {
			once.Do(func() {
				x.count(countCutWhileFreeing)
				d.machine.changesUntilPowerCut.Store(changes)
			})
		}
		return vfs.Fault{}
	})
	return func() {
		undo()
		d.machine.changesUntilPowerCut.Store(0)
	}
}

const countCutWhileFreeing = "fault: a power cut follows a hole or a removal"

// failSegmentChange makes one of the next changes of a disk's segments fail. failOnce mostly hits
// the metadata.
func (x *storm) failSegmentChange() func() {
	var left atomic.Int64
	left.Store(int64(1 + x.rng.IntN(10)))
	d := x.pickDisk()
	return d.inject(func(op vfs.Op) vfs.Fault {
		if !isSegment(op.Path) || !op.Kind.Changes() || left.Add(-1) != 0 {
			return vfs.Fault{}
		}
		x.logf("fault", "%s fails to %s %s", d, op.Kind, op.Path)
		return vfs.Fault{Err: syscall.EIO}
	})
}

// damageVolume damages a few sectors in the victim's files of one kind. One sector in any file
// rarely hits a live blob or a page of the index that is read again.
func (x *storm) damageVolume(kind string) func() {
	for range 1 + x.rng.IntN(4) {
		x.damageFile(x.rng, x.victim, pickFile(x.rng, x.victim, kind))
	}
	return nil
}

// loseIndex kills a node and deletes the index of one volume, which must rebuild it from segments
// with holes and copies. That needs no redundancy.
func (x *storm) loseIndex() func() {
	d := x.pickDisk()
	release := x.takeDown(d.machine, (*machine).kill)
	files := d.contents()
	for _, name := range regularFiles(files, d.path) {
		if path.Base(name) == "INDEX" {
			x.must(files.Remove(name), "deleting an index")
		}
	}
	return release
}
