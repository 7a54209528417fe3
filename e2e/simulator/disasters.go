package simulator

import (
	"maps"
	"math/rand/v2"
	"slices"

	"minikv/internal/ops"
	"minikv/internal/vfs"
)

// disaster hits a healthy store without clients, so that its effect is known exactly.
type disaster struct {
	name    string
	applies func(*sim) bool
	strike  func(*sim, *rand.Rand)
}

var disasters = []disaster{
	{"as many lost disks as the store claims", func(s *sim) bool { return s.claim().Disks > 0 }, (*sim).loseClaimedDisks},
	{"as many lost nodes as the store claims", func(s *sim) bool { return s.home.clustered() && s.claim().Nodes > 0 }, (*sim).loseClaimedNodes},
	{"damage on as many disks as the store claims", func(s *sim) bool { return s.claim().Disks > 0 }, (*sim).damageClaimedDisks},
	{"damage on the only disk", func(s *sim) bool { return len(s.inUse) == 1 }, (*sim).damageOnlyDisk},
	{"restore of an older backup", func(s *sim) bool { return s.backup != nil }, (*sim).restoreBackup},
	{"rolled-back site", func(s *sim) bool { return s.archive.fits(s.home) }, (*sim).rollBackHome},
	{"rolled-back remote site", func(s *sim) bool { return s.awayArchive.fits(s.away) }, (*sim).rollBackAway},
}

// claim returns what pool list says that all objects survive.
func (s *sim) claim() ops.PoolSurvival {
	least := ops.PoolSurvival{Disks: len(s.inUse), Nodes: nodesMax}
	for _, p := range ask(s.home, ops.PoolList, nil).Pools {
		least.Disks, least.Nodes = min(least.Disks, p.Present.Disks), min(least.Nodes, p.Present.Nodes)
	}
	return least
}

// destroy does damage to a store that runs, or that has crashed.
func (s *sim) destroy(rng *rand.Rand, damage func()) {
	s.dataWasDestroyed = true
	if rng.IntN(2) == 0 {
		for _, m := range s.home.all() {
			defer m.hold()()
			m.kill()
		}
	}
	damage()
}

func (s *sim) loseClaimedDisks(rng *rand.Rand) {
	lost := pickSome(rng, s.inUse, s.claim().Disks)
	s.destroy(rng, func() {
		for _, d := range lost {
			s.lose(d)
		}
	})
}

func (s *sim) loseClaimedNodes(rng *rand.Rand) {
	lost := pickSome(rng, s.home.all(), s.claim().Nodes)
	s.destroy(rng, func() {
		for _, m := range lost {
			for _, d := range m.allDisks() {
				s.lose(d)
			}
		}
	})
}

func (s *sim) damageClaimedDisks(rng *rand.Rand) {
	hit := pickSome(rng, s.inUse, s.claim().Disks)
	s.destroy(rng, func() {
		for _, d := range hit {
			for range 1 + rng.IntN(3) {
				s.damage(rng, d)
			}
		}
	})
}

// damageOnlyDisk may cost data. The store must say so.
func (s *sim) damageOnlyDisk(rng *rand.Rand) {
	s.excused.data, s.backup = true, nil
	s.destroy(rng, func() { s.damage(rng, s.inUse[0]) })
}

// saved is the model of a bucket at an earlier audit.
type saved struct {
	mode versioning
	keys state
	past pastOf
}

func (s *sim) saveModels() map[*bucket]saved {
	all := map[*bucket]saved{}
	for _, b := range s.buckets {
		all[b] = saved{b.mode, maps.Clone(b.keys), b.past}
	}
	return all
}

// revertModels goes back to saved models. A pair keeps its objects, because its standby has them.
func (s *sim) revertModels(all map[*bucket]saved) {
	for b, old := range all {
		if !b.paired {
			b.mode, b.keys, b.past = old.mode, maps.Clone(old.keys), old.past
		}
	}
	s.excused.reverted = true
	s.backup, s.archive = nil, nil
}

// backup is a backup of the metadata.
type backup struct {
	data   []byte
	models map[*bucket]saved
}

func (s *sim) takeBackup() {
	s.backup = &backup{[]byte(s.home.mustRun("backup", "-").out), s.saveModels()}
	s.historyWasCut.Store(false)
}

// restoreBackup follows "Restore the metadata" in docs/guides/backup.md. Only the objects that were
// deleted since the backup may have lost their data, and none that soft delete has kept.
func (s *sim) restoreBackup(rng *rand.Rand) {
	defer s.home.stop()()
	target := pick(rng, where(s.home.all(), func(m *machine) bool { return m.coordinator }))
	path := target.metadataDisk().path
	for _, m := range s.home.all() {
		m.removeMetadata()
	}
	s.must(target.offline(s.backup.data, "restore", "-", "--data", path).failure(), "the restore of a backup")
	for b, old := range s.backup.models {
		b.mayBeLost = map[int]bool{}
		for key, c := range old.keys {
			for _, v := range c {
				deleted := !slices.ContainsFunc(b.keys[key], func(kept version) bool { return kept.serial == v.serial })
				b.mayBeLost[v.serial] = b.mayBeLost[v.serial] || deleted && (!s.plan.has(softDelete) || s.historyWasCut.Load())
			}
		}
	}
	s.revertModels(s.backup.models)
	s.excused.data, s.excused.restored = true, true
}

// archive is a copy of all disks of a stopped site.
type archive struct {
	disks  map[*disk]*vfs.Mem
	models map[*bucket]saved
}

func (st *site) takeArchive() *archive {
	defer st.recover(false)
	defer st.stop()()
	a := &archive{map[*disk]*vfs.Mem{}, st.saveModels()}
	for _, d := range st.allDisks() {
		a.disks[d] = d.contents().Clone()
	}
	return a
}

// fits reports whether a site still has the disks of the archive, and no others.
func (a *archive) fits(st *site) bool {
	return a != nil && len(a.disks) == len(st.allDisks()) && !slices.ContainsFunc(st.allDisks(), func(d *disk) bool { return a.disks[d] == nil })
}

func (a *archive) putBack(st *site) {
	defer st.stop()()
	for d, files := range a.disks {
		d.machine.change(d, func() { d.files = files.Clone() })
	}
}

func (s *sim) rollBackHome(*rand.Rand) {
	s.archive.putBack(s.home)
	s.revertModels(s.archive.models)
	clear(s.images) // they would be from the future
}

func (s *sim) rollBackAway(*rand.Rand) {
	s.awayArchive.putBack(s.away)
	s.awayArchive, s.excused.reverted = nil, true
}
