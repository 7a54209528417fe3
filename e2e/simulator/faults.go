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

// storm is a time in which faults come and go. Its faults stay within what the store promises to
// survive. Either any number of disks misbehave but keep their data, or one disk is the victim of
// all faults of disks, and may lose its data.
type storm struct {
	*sim
	rng    *rand.Rand
	victim *disk // nil: no disk loses data
	// noDiskFaults is for a storm during the recovery from lost disks, when no other may fail.
	noDiskFaults bool
	// When the last fault, and the last full disk, will be over.
	faultyUntil, fullUntil time.Time
}

// fault is a kind of fault. It lasts until undo is called, if that is not nil.
type fault struct {
	name    string
	applies func(*storm) bool // nil: always
	start   func(*storm) (undo func())
}

const (
	clockJump = "clock jump"
	cutTarget = "unreachable target"
	fullDisk  = "full disk"
	hungDisk  = "hung disk"
	kill9     = "kill -9"
)

// faults are the kinds of fault in a storm.
var faults = []fault{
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
}

func inCluster(x *storm) bool   { return x.home.clustered() }
func hitsDisks(x *storm) bool   { return !x.noDiskFaults }
func failsWrites(x *storm) bool { return hitsDisks(x) && syncs(x) }
func hasVictim(x *storm) bool   { return x.victim != nil && !x.victim.dead.Load() }

// syncs keeps the faults that lose unsynced data away from a store with a weaker fsync setting. A
// disaster tests what that may lose.
func syncs(x *storm) bool { return x.plan.syncs() }

func (s *sim) clocksJump() bool { return s.plan.faults[clockJump] }

// injectFaults starts faults, some of which overlap, until ctx ends. It returns when all have
// ended.
func (x *storm) injectFaults(ctx context.Context) {
	var active sync.WaitGroup
	defer active.Wait()
	for {
		select {
		case <-time.After(x.randomDuration(12 * time.Second)):
		case <-ctx.Done():
			return
		}
		kinds := filter(faults, func(f fault) bool { return x.plan.faults[f.name] && (f.applies == nil || f.applies(x)) })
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

// pickMachine chooses a machine, mostly of the first site.
func (x *storm) pickMachine() *machine {
	st := x.home
	if x.away != nil && x.rng.IntN(5) == 0 {
		st = x.away
	}
	m := pick(x.rng, st.all())
	x.logf("fault", "it hits %s", m.name)
	return m
}

func (x *storm) takeDown(m *machine, end func(*machine)) func() {
	release := m.hold()
	end(m)
	return release
}

func (x *storm) blackout() func() {
	var undo []func()
	for _, m := range x.home.all() {
		undo = append(undo, x.takeDown(m, (*machine).cutPower))
	}
	return callAll(undo)
}

// cutPowerAtWrite cuts the power at one of the next changes of a file.
func (x *storm) cutPowerAtWrite() func() { return x.schedulePowerCut(x.pickMachine(), 60) }

func (x *storm) schedulePowerCut(m *machine, changesMax int) func() {
	m.changesUntilPowerCut.Store(int64(1 + x.rng.IntN(changesMax)))
	return func() { m.changesUntilPowerCut.Store(0) }
}

// killThenCutPower cuts the power during the recovery from a crash.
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

// block cuts the links for which cut is true.
func (s *sim) block(cut func(from, to netip.Addr) bool) func() {
	return s.network.Disturb(func(from, to netip.Addr) memnet.Link { return memnet.Link{Blocked: cut(from, to)} })
}

func (x *storm) isolate() func() {
	ip := x.pickMachine().ip
	return x.block(func(from, to netip.Addr) bool { return from == ip || to == ip })
}

// separate cuts some nodes off from the others. Clients still reach all.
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
	m := x.pickMachine()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.host.Reset()
	return nil
}

// cutTargets cuts the first site off from the notification target and from the other site.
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

// pickDisk chooses the disk of a fault.
func (x *storm) pickDisk() *disk {
	d := x.victim
	if d == nil {
		d = pick(x.rng, x.home.allDisks())
	}
	x.logf("fault", "it hits %s", d)
	x.home.disksDisturbed.Store(true)
	return d
}

// failOnce lets one of the next operations of some kinds fail. A write may be done in part.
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

// hang lets all operations of a disk wait.
func (x *storm) hang() func() {
	over := make(chan struct{})
	undo := x.pickDisk().inject(func(vfs.Op) vfs.Fault { <-over; return vfs.Fault{} })
	return func() { undo(); close(over) }
}

// fill lets other files take the free space of a disk, or nearly all of it.
func (x *storm) fill() func() {
	free := x.fillDisk(x.pickDisk(), pick(x.rng, []int64{0, 64 << 10, 4 << 20, 12 << 20}))
	// With replicas on three disks or more, writes go on while one of them is full.
	if x.fullDiskMayStopWrites.Load() || x.plan.nodes*x.plan.disks < 3 || x.plan.has(changes) {
		x.excuseLackOfSpace()
	}
	return free
}

func (x *storm) excuseLackOfSpace() {
	x.spaceRanOut.Store(true)
	x.historyWasCut.Store(true)
}

// noteOverlap finds a full disk beside another fault, which may keep writes from a second disk. A
// fault counts until the store has noticed its end.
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
	u, err := d.contents().GetDiskUsage(d.path)
	s.must(err, "measuring a disk")
	s.home.disksDisturbed.Store(true)
	s.diskWasFull.Store(true)
	d.resize(int64(u.UsedBytes) + left)
	return func() { d.resize(diskBytes) }
}

// unmount takes a disk away from its path, unless no other disk of its machine is mounted: a store
// cannot tell that from a first start.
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

// lose destroys a disk. It returns errors until it is replaced.
func (s *sim) lose(d *disk) {
	s.logf("fault", "%s is lost", d)
	d.machine.site.disksDisturbed.Store(true)
	d.dead.Store(true)
}

// damageAndCrash often hits the Raft log, in which damage can look like a torn write.
func (x *storm) damageAndCrash() func() {
	x.damageFile(x.rng, x.victim, pickFile(x.rng, x.victim, pick(x.rng, []string{"", ".wal"})))
	return x.takeDown(x.victim.machine, (*machine).kill)
}

// rollBack crashes the victim's machine, and gives the victim its contents of an earlier audit.
func (x *storm) rollBack() func() { return x.crashAndRestoreImage(x.images[x.victim]) }

// loseRecentWrites is rollBack by a few seconds.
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
