package simulator

import (
	"context"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"minikv/e2e/internal/memnet"
	"minikv/internal/ops"
	"minikv/internal/vfs"
)

// storm is a period in which random, temporary faults are injected. The faults stay within what the
// store promises to survive: either any number of disks misbehave but keep their data, or a single
// disk, the victim, receives all disk faults and may lose its data.
type storm struct {
	*sim
	rng    *rand.Rand
	victim *disk // if nil, no disk loses data
	// noDiskFaults is set for a storm during the recovery from a disaster, when no further disk may
	// fail.
	noDiskFaults bool
	// faultyUntil is when the store will have noticed the end of all faults so far. fullUntil is the
	// same for full disks only.
	faultyUntil, fullUntil time.Time
}

// fault is a kind of fault that a storm can inject. start injects it. If start returns a non-nil
// undo, the fault lasts until undo is called.
type fault struct {
	name    string
	applies func(*storm) bool // if nil, the fault always applies
	start   func(*storm) (undo func())
}

const (
	clockJump = "clock jump"
	cutTarget = "unreachable target"
	fullDisk  = "full disk"
	hungDisk  = "hung disk"
	kill9     = "kill -9"
)

// faults lists the kinds of fault that a storm can inject.
var faults = slices.Concat(segmentFaults, []fault{
	{kill9, nil, func(x *storm) func() { return x.takeDown(x.pickMachine(), (*machine).kill) }},
	{"power cut", syncs, func(x *storm) func() { return x.takeDown(x.pickMachine(), (*machine).cutPower) }},
	{"power cut of a site", syncs, (*storm).blackout},
	{"power cut at a write", syncs, (*storm).cutPowerAtWrite},
	{"power cut after kill -9", syncs, (*storm).killThenCutPower},
	{"restart", nil, (*storm).restart},
	{"isolated node", nil, (*storm).isolate},
	{"isolated leader", inCluster, (*storm).isolateLeader},
	{"partition", inCluster, (*storm).partition},
	{"one-way link", inCluster, (*storm).blockOneWay},
	{"slow network", nil, (*storm).delay},
	{"reset connections", nil, (*storm).reset},
	{cutTarget, func(x *storm) bool { return x.plan.has(events) || x.away != nil }, (*storm).cutTargets},
	{"throttling target", func(x *storm) bool { return x.away != nil }, (*storm).throttle},
	{clockJump, nil, (*storm).jumpClock},
	{"failed write", failsWrites, func(x *storm) func() { return x.failOnce(vfs.OpWrite) }},
	{"failed fsync", failsWrites, func(x *storm) func() { return x.failOnce(vfs.OpSync, vfs.OpSyncDir) }},
	{"failing disk", failsWrites, (*storm).failAll},
	{fullDisk, hitsDisks, (*storm).fill},
	{"unmounted disk", func(x *storm) bool { return failsWrites(x) && x.plan.disks > 1 }, (*storm).unmount},
	{hungDisk, hitsDisks, (*storm).hang},
	{"damaged sector", hasVictim, func(x *storm) func() { x.damage(x.rng, x.victim); return nil }},
	{"damaged sector and a crash", hasVictim, (*storm).damageAndCrash},
	{"deleted file", hasVictim, func(x *storm) func() { x.deleteFile(x.rng, x.victim); return nil }},
	{"lost disk", hasVictim, func(x *storm) func() { x.lose(x.victim); return nil }},
	{"rolled-back disk", func(x *storm) bool { return hasVictim(x) && x.plan.disks > 1 && x.images[x.victim] != nil }, (*storm).rollBack},
	{"disk that forgets its last writes", func(x *storm) bool { return hasVictim(x) && x.plan.disks > 1 }, (*storm).loseRecentWrites},
	{"failing repository", makesBackups, (*storm).failRepository},
	{"slow repository", makesBackups, (*storm).slowRepository},
	{"lost responses of the repository", makesBackups, (*storm).loseRepositoryResponses},
	{"full repository", makesBackups, (*storm).fillRepository},
	{"power cut of the repository", makesBackups, (*storm).cutRepositoryPower},
	{"unreadable repository", makesBackups, (*storm).interruptRepository},
	{"moved repository", makesBackups, (*storm).moveRepository},
	{"frozen backup", makesBackups, (*storm).freezeWriter},
})

func inCluster(x *storm) bool   { return x.home.clustered() }
func hitsDisks(x *storm) bool   { return !x.noDiskFaults }
func failsWrites(x *storm) bool { return hitsDisks(x) && syncs(x) }
func hasVictim(x *storm) bool   { return x.victim != nil && !x.victim.dead.Load() }

// syncs reports whether the store runs with fsync always. Storms inject the faults that lose
// unsynced data only then. The disaster loseUnsyncedWrites covers the weaker settings.
func syncs(x *storm) bool { return x.plan.syncs() }

func (s *sim) clocksJump() bool { return s.plan.faults[clockJump] }

// injectFaults starts random faults, some of which overlap, until ctx is done. It returns when all
// of them have ended.
func (x *storm) injectFaults(ctx context.Context) {
	var active sync.WaitGroup
	defer active.Wait()
	deck := slices.Concat(faults, sharedDiskFaults)
	if x.plan.has(churn) {
		deck = slices.Concat(deck, slices.Repeat(segmentFaults, 3))
	}
	for {
		select {
		case <-time.After(x.randomDuration(12 * time.Second)):
		case <-ctx.Done():
			return
		}
		if x.plan.has(iceberg) {
			awaitCommitTick()
			time.Sleep(x.randomDuration(commitTime))
		}
		kinds := filter(deck, func(f fault) bool { return x.plan.faults[f.name] && (f.applies == nil || f.applies(x)) })
		if len(kinds) == 0 {
			continue
		}
		f, length := pick(x.rng, kinds), x.randomDuration(pick(x.rng, []time.Duration{time.Second, 5 * time.Second, 10 * time.Second, 40 * time.Second}))
		x.logf("fault", "%s, for %v", f.name, length)
		x.count("fault: " + f.name)
		x.count("total: faults")
		x.noteOverlap(f, length)
		if undo := f.start(x); undo != nil {
			active.Go(func() {
				time.Sleep(length)
				x.logf("fault", "end of the %s", f.name)
				undo()
			})
		}
	}
}

func (x *storm) randomDuration(most time.Duration) time.Duration {
	return time.Duration(x.rng.Int64N(most.Milliseconds())) * time.Millisecond
}

// pickMachine chooses the machine that a fault hits, usually one of the home site.
func (x *storm) pickMachine() *machine {
	st := x.home
	if x.away != nil && x.rng.IntN(5) == 0 {
		st = x.away
	}
	m := pick(x.rng, st.all())
	x.logf("fault", "it hits %s", m.name)
	return m
}

// takeDown ends the process of m by calling end, and keeps it down until the returned function is
// called.
func (x *storm) takeDown(m *machine, end func(*machine)) func() {
	release := m.hold()
	end(m)
	return release
}

// blackout cuts the power of all machines of the home site.
func (x *storm) blackout() func() {
	var undo []func()
	for _, m := range x.home.all() {
		undo = append(undo, x.takeDown(m, (*machine).cutPower))
	}
	return callAll(undo)
}

// cutPowerAtWrite cuts the power of a machine at one of its next 60 file modifications.
func (x *storm) cutPowerAtWrite() func() { return x.schedulePowerCut(x.pickMachine(), 60) }

func (x *storm) schedulePowerCut(m *machine, changesMax int) func() {
	m.changesUntilPowerCut.Store(int64(1 + x.rng.IntN(changesMax)))
	return func() { m.changesUntilPowerCut.Store(0) }
}

// killThenCutPower kills a node, and cuts its power while it recovers from that crash.
func (x *storm) killThenCutPower() func() {
	m := x.pickMachine()
	m.kill()
	return x.schedulePowerCut(m, 150*x.plan.disks)
}

func (x *storm) restart() func() {
	stopped := make(chan func(), 1)
	m := x.pickMachine()
	go func() { stopped <- m.stop() }()
	return func() { (<-stopped)() }
}

// block blocks the network links for which cut returns true, until the returned function is called.
func (s *sim) block(cut func(from, to netip.Addr) bool) func() {
	return s.network.Disturb(func(from, to netip.Addr) memnet.Link { return memnet.Link{Blocked: cut(from, to)} })
}

func (x *storm) isolate() func() {
	ip := x.pickMachine().ip
	return x.block(func(from, to netip.Addr) bool { return from == ip || to == ip })
}

// separate partitions the given machines from the rest of the home site. Clients still reach all
// machines.
func (x *storm) separate(some []*machine) func() {
	side := map[netip.Addr]int{}
	for _, m := range x.home.all() {
		side[m.ip] = 1
	}
	for _, m := range some {
		x.logf("fault", "it hits %s", m.name)
		side[m.ip] = 2
	}
	return x.block(func(from, to netip.Addr) bool { return side[from]+side[to] == 3 })
}

func (x *storm) isolateLeader() func() {
	st, err := call(x.home.gateway(), time.Second, ops.Status, nil)
	if err != nil {
		return nil
	}
	return x.separate([]*machine{x.home.machineOf(st.Leader)})
}

func (x *storm) partition() func() { return x.separate(pickSome(x.rng, x.home.all(), 1+x.rng.IntN(2))) }

func (x *storm) blockOneWay() func() {
	pair := pickSome(x.rng, x.home.all(), 2)
	x.logf("fault", "nothing passes from %s to %s", pair[0].name, pair[1].name)
	return x.block(func(from, to netip.Addr) bool { return from == pair[0].ip && to == pair[1].ip })
}

func (x *storm) delay() func() {
	ip, by := x.pickMachine().ip, x.randomDuration(600*time.Millisecond)
	return x.network.Disturb(func(from, to netip.Addr) memnet.Link {
		if from == ip || to == ip {
			return memnet.Link{Delay: by}
		}
		return memnet.Link{}
	})
}

func (x *storm) reset() func() {
	x.pickMachine().resetConnections()
	return nil
}

// cutTargets cuts the home site off from the notification target and from the other site.
func (s *sim) cutTargets() func() {
	return s.block(func(from, to netip.Addr) bool { return from == s.outside.IP || to == s.outside.IP })
}

func (x *storm) jumpClock() func() {
	m := x.pickMachine()
	by := pick(x.rng, x.plan.jumps)
	if x.rng.IntN(2) == 0 {
		by = -by
	}
	x.logf("fault", "its clock jumps by %v", by)
	m.clockAhead.Store(int64(by))
	return func() { m.clockAhead.Store(0) }
}

// pickDisk chooses the disk that a fault hits: the victim if the storm has one, and otherwise any
// disk of the home site.
func (x *storm) pickDisk() *disk {
	d := x.victim
	if d == nil {
		d = pick(x.rng, x.home.allDisks())
	}
	x.logf("fault", "it hits %s", d)
	x.home.disksDisturbed.Store(true)
	return d
}

// failOnce makes one of the next ten operations of the given kinds fail on a disk. A failed write
// may be partly done.
func (x *storm) failOnce(kinds ...vfs.OpKind) func() {
	var left atomic.Int64
	left.Store(int64(1 + x.rng.IntN(10)))
	d := x.pickDisk()
	return d.inject(func(op vfs.Op) vfs.Fault {
		if !slices.Contains(kinds, op.Kind) || left.Add(-1) != 0 {
			return vfs.Fault{}
		}
		x.logf("fault", "%s fails to %s %s", d, op.Kind, op.Path)
		return vfs.Fault{Err: syscall.EIO, Short: rand.N(op.Len+1) &^ (sectorBytes*8 - 1)}
	})
}

func (x *storm) failAll() func() {
	return x.pickDisk().inject(func(vfs.Op) vfs.Fault { return vfs.Fault{Err: syscall.EIO} })
}

// hang blocks all operations of a disk until the returned function is called.
func (x *storm) hang() func() {
	over := make(chan struct{})
	undo := x.pickDisk().inject(func(vfs.Op) vfs.Fault { <-over; return vfs.Fault{} })
	return func() { undo(); close(over) }
}

// fill takes all or nearly all free space of a disk, as if other programs had used it.
func (x *storm) fill() func() {
	free := x.fillDisk(x.pickDisk(), pick(x.rng, []int64{0, 64 << 10, 4 << 20, x.plan.reserve() + 4<<20}))
	// With replicas on three or more disks, writes continue while one disk is full. In all other cases
	// they may run out of space.
	if x.fullDiskMayStopWrites.Load() || x.plan.nodes*x.plan.disks < 3 || x.plan.has(changes) {
		x.excuseLackOfSpace()
	}
	return free
}

// excuseLackOfSpace tells the next audit that writes may have run out of space, which makes the
// store discard soft delete history.
func (x *storm) excuseLackOfSpace() {
	x.spaceRanOut.Store(true)
	x.historyWasCut.Store(true)
}

// noteOverlap calls excuseLackOfSpace if a full disk overlaps with another fault, because that
// fault may keep writes from a second disk. A fault counts as active until the store has had time
// to notice its end.
func (x *storm) noteOverlap(f fault, length time.Duration) {
	const notice = 5 * time.Second
	now := time.Now()
	if now.Before(x.fullUntil) || f.name == fullDisk && now.Before(x.faultyUntil) {
		x.excuseLackOfSpace()
	}
	end := now.Add(length + notice)
	if end.After(x.faultyUntil) {
		x.faultyUntil = end
	}
	if f.name == fullDisk && end.After(x.fullUntil) {
		x.fullUntil = end
	}
}

func (s *sim) fillDisk(d *disk, left int64) (free func()) {
	s.home.disksDisturbed.Store(true)
	s.diskWasFull.Store(true)
	d.resize(d.used() + left)
	return func() { d.resize(diskBytesMax) }
}

// unmount unmounts a disk, unless no other disk in use is mounted on its machine. A store cannot
// distinguish that case from its first start.
func (x *storm) unmount() func() {
	d, done := x.pickDisk(), false
	d.machine.changeDisk(d, func() {
		for _, other := range d.machine.disks {
			if other != d && !other.unmounted && slices.Contains(x.inUse, other) && !d.unmounted {
				d.unmounted, done = true, true
			}
		}
	})
	if !done {
		return nil
	}
	return func() { d.machine.changeDisk(d, func() { d.unmounted = false }) }
}

// lose destroys a disk. All operations on the disk fail until the operator replaces it.
func (s *sim) lose(d *disk) {
	s.logf("fault", "%s is lost", d)
	d.machine.site.disksDisturbed.Store(true)
	d.dead.Store(true)
}

// damageAndCrash damages a sector of the victim disk and kills its node. It often chooses the Raft
// log, in which damage can look like a torn write.
func (x *storm) damageAndCrash() func() {
	x.damageFile(x.rng, x.victim, pickFile(x.rng, x.victim, pick(x.rng, []string{"", ".wal"})))
	return x.takeDown(x.victim.machine, (*machine).kill)
}

// rollBack kills the node of the victim disk, and reverts the disk to an image from before the
// storm.
func (x *storm) rollBack() func() { return x.crashAndRestoreImage(x.images[x.victim]) }

// loseRecentWrites is like rollBack, but reverts the disk by only a few seconds.
func (x *storm) loseRecentWrites() func() {
	image := x.victim.image()
	time.Sleep(x.randomDuration(4 * time.Second))
	return x.crashAndRestoreImage(image)
}

func (x *storm) crashAndRestoreImage(image *vfs.Mem) func() {
	d := x.pickDisk()
	release := x.takeDown(d.machine, (*machine).kill)
	d.putBack(image)
	return release
}
