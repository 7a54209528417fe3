package simulator

import (
	"math/rand/v2"
	"slices"
	"time"

	"minikv/internal/ops"
	"minikv/internal/vfs"
)

// disaster is a severe fault. It hits a healthy store while no clients run, so that its effect is
// known exactly.
type disaster struct {
	name    string
	applies func(*sim) bool
	strike  func(*sim, *rand.Rand)
}

var disasters = []disaster{
	{"as many lost disks as the store claims", func(s *sim) bool { return s.claimedTolerance().Disks > 0 }, (*sim).loseClaimedDisks},
	{"as many lost nodes as the store claims", func(s *sim) bool { return s.home.clustered() && s.claimedTolerance().Nodes > 0 }, (*sim).loseClaimedNodes},
	{"damage on as many disks as the store claims", func(s *sim) bool { return s.claimedTolerance().Disks > 0 }, (*sim).damageClaimedDisks},
	{"more lost disks than the store claims", func(s *sim) bool { return len(s.inUse) > s.claimedTolerance().Disks+1 }, (*sim).loseTooManyDisks},
	{"disks that are given up and return", func(s *sim) bool { return s.plan.disks > 1 }, (*sim).startWithoutDisks},
	{"power cut without fsync", func(s *sim) bool { return !s.plan.syncs() }, (*sim).loseUnsyncedWrites},
	{"failover", func(s *sim) bool { return s.plan.has(standby) }, (*sim).failOver},
	{"one full disk of many", func(s *sim) bool { return len(s.inUse) >= 3 && !s.fullDiskMayStopWrites.Load() }, (*sim).fillOneDisk},
	{"stolen key", func(s *sim) bool { return s.plan.has(softDelete) && !s.clocksJump() }, (*sim).stealKey},
	{"rolled-back node", func(s *sim) bool {
		return s.home.clustered() && s.claimedTolerance().Nodes > 0 && slices.ContainsFunc(s.home.all(), s.hasImages)
	}, (*sim).rollBackNode},
	{"damage on the only disk", func(s *sim) bool { return len(s.inUse) == 1 }, (*sim).damageOnlyDisk},
	{"restore of an older backup", func(s *sim) bool { return s.backup != nil }, (*sim).restoreBackup},
	{"rolled-back site", func(s *sim) bool { return s.archive.matchesDisks(s.home) }, (*sim).rollBackHome},
	{"rolled-back remote site", func(s *sim) bool { return s.awayArchive.matchesDisks(s.away) }, (*sim).rollBackAway},
}

// claimedTolerance returns how many lost disks, nodes and zones all objects survive, according to
// minikv pool list. For disks and nodes, that may need a restore from the last coordinator.
func (s *sim) claimedTolerance() ops.PoolSurvival {
	least := ops.PoolSurvival{Disks: len(s.inUse), Nodes: nodesMax, Zones: nodesMax}
	for _, p := range mustCall(s.home, ops.PoolList, nil).Pools {
		least.Disks, least.Nodes = min(least.Disks, p.Recoverable.Disks), min(least.Nodes, p.Recoverable.Nodes)
		least.Zones = min(least.Zones, p.Present.Zones)
	}
	return least
}

// destroy calls damage, either while the home site runs or after killing all its nodes. Sometimes
// it sends a burst of writes first.
func (s *sim) destroy(rng *rand.Rand, damage func()) {
	s.dataWasDestroyed = true
	if s.plan.syncs() && rng.IntN(2) == 0 {
		pick(rng, s.buckets).burst()
		// Let the writes also reach the replicas that were not part of their quorum.
		time.Sleep(time.Second)
	}
	if rng.IntN(2) == 0 {
		for _, m := range s.home.all() {
			defer m.hold()()
			m.kill()
		}
	}
	damage()
}

func (s *sim) loseClaimedDisks(rng *rand.Rand) {
	lost := pickSome(rng, s.inUse, s.claimedTolerance().Disks)
	s.destroy(rng, func() {
		for _, d := range lost {
			s.lose(d)
		}
	})
}

func (s *sim) loseClaimedNodes(rng *rand.Rand) {
	lost := pickSome(rng, s.home.all(), s.claimedTolerance().Nodes)
	s.destroy(rng, func() {
		for _, m := range lost {
			for _, d := range m.allDisks() {
				s.lose(d)
			}
		}
	})
}

func (s *sim) damageClaimedDisks(rng *rand.Rand) {
	hit := pickSome(rng, s.inUse, s.claimedTolerance().Disks)
	s.destroy(rng, func() {
		for _, d := range hit {
			for range 1 + rng.IntN(3) {
				s.damage(rng, d)
			}
		}
	})
}

// damageOnlyDisk damages a sector of a store that has one disk. Data may be lost, but the store
// must report the loss.
func (s *sim) damageOnlyDisk(rng *rand.Rand) {
	s.excused.data, s.excused.onlyCopy, s.backup = true, true, nil
	// A new store has no key file yet, so the error is ignored.
	s.ringKey, _ = vfs.ReadFile(s.inUse[0].contents(), ringKeyFile, sectorBytes)
	s.destroy(rng, func() { s.damage(rng, s.inUse[0]) })
}

// loseTooManyDisks destroys one disk more than the store claims to survive. Object data may be
// lost, but no metadata, because one disk with a full copy of the metadata is left intact.
func (s *sim) loseTooManyDisks(rng *rand.Rand) {
	spared := pick(rng, filter(s.home.all(), func(m *machine) bool { return m.coordinator })).metadataDisk()
	lost := pickSome(rng, filter(s.inUse, func(d *disk) bool { return d != spared }), s.claimedTolerance().Disks+1)
	s.excused.data, s.backup = true, nil
	s.destroy(rng, func() {
		for _, d := range lost {
			s.lose(d)
		}
	})
}

// loseUnsyncedWrites cuts the power of the home site right after a burst of writes. With fsync
// interval, only the data of those writes may be lost. With fsync never, the data of any write may
// be lost.
func (s *sim) loseUnsyncedWrites(*rand.Rand) {
	time.Sleep(2 * fsyncInterval)
	for _, b := range s.buckets {
		first := len(b.contents) + 1
		b.burst()
		if s.plan.fsync == "interval" {
			b.mayBeLost = map[int]bool{}
			for serial := first; serial <= len(b.contents); serial++ {
				b.mayBeLost[serial] = true
			}
		}
	}
	s.excused.data, s.backup = true, nil
	s.home.disksDisturbed.Store(true)
	for _, m := range s.home.all() {
		m.cutPower()
	}
}

// fillOneDisk fills one of at least three disks while some writes are sent. The store must keep its
// soft delete history, because the other disks still accept the writes.
func (s *sim) fillOneDisk(rng *rand.Rand) {
	for _, b := range filter(s.buckets, keepsPast) {
		if !s.clocksJump() {
			b.noteMoment()
		}
		b.burst()
	}
	d := pick(rng, s.inUse)
	if s.mayBeAway(d) && rng.IntN(2) == 0 {
		s.returnWithFullDisk(rng, d)
		return
	}
	defer s.fillDisk(d, 4<<20)()
	for range 4 {
		time.Sleep(5 * time.Second)
		pick(rng, s.buckets).burst()
	}
}

func (s *sim) stealKey(*rand.Rand) {
	for _, b := range filter(s.buckets, restorable) {
		b.simulateKeyTheft()
	}
}

// startWithoutDisks restarts a node with some of its disks unmounted, often those with its
// metadata. The disks return after 40 seconds, which is long enough for the operator to follow the
// advice for lost disks.
func (s *sim) startWithoutDisks(rng *rand.Rand) {
	m := pick(rng, s.inUse).machine
	own := filter(s.inUse, func(d *disk) bool { return d.machine == m })
	absent := pickSome(rng, own, rng.IntN(len(own)))
	if copies := filter(s.withMetadata, func(d *disk) bool { return d.machine == m }); rng.IntN(2) == 0 && len(copies) < len(own) {
		absent = copies
	}
	s.logf("fault", "%v are absent", absent)
	s.dataWasDestroyed = true
	s.home.disksDisturbed.Store(true)
	mount := func(mounted bool) {
		for _, d := range absent {
			m.changeDisk(d, func() { d.unmounted = !mounted })
		}
	}
	defer m.hold()()
	m.kill()
	mount(false)
	time.AfterFunc(40*time.Second, func() {
		s.logf("fault", "%v are back", absent)
		mount(true)
	})
}
