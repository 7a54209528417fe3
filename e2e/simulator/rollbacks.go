package simulator

import (
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"minikv/internal/vfs"
)

// The disasters in this file take a site, or a part of it, back in time.

// savedModel is the model of a bucket at an earlier audit.
type savedModel struct {
	mode versioning
	keys state
	past pastState
}

func (s *sim) saveModels() map[*bucket]savedModel {
	all := map[*bucket]savedModel{}
	for _, b := range s.buckets {
		all[b] = savedModel{b.mode, maps.Clone(b.keys), b.past}
	}
	return all
}

// revertModels goes back to saved models. A pair keeps its objects, because its standby has them.
func (s *sim) revertModels(all map[*bucket]savedModel) {
	for b, old := range all {
		if !b.paired {
			b.mode, b.keys, b.past = old.mode, maps.Clone(old.keys), old.past
		}
	}
	s.excused.homeRolledBack, s.excused.sitesDiverged = true, true
	s.backup, s.archive = nil, nil
}

// backup is a backup of the metadata.
type backup struct {
	data   []byte
	models map[*bucket]savedModel
}

func (s *sim) takeBackup() {
	s.backup = &backup{[]byte(s.home.mustRun("backup", "-").out), s.saveModels()}
	s.historyWasCut.Store(false)
}

// restoreBackup sometimes restores a wrong backup first. Only the objects that were deleted since
// the right one may have lost their data, and none that soft delete has kept.
func (s *sim) restoreBackup(rng *rand.Rand) {
	target := pick(rng, filter(s.home.all(), func(m *machine) bool { return m.coordinator }))
	if rng.IntN(2) == 0 {
		s.count("fault: restore of a wrong backup")
		target.restoreMetadata([]byte(s.home.mustRun("backup", "-").out))
		s.home.recover(false)
		time.Sleep(2 * time.Minute) // for the operator to notice
	}
	target.restoreMetadata(s.backup.data)
	for b, old := range s.backup.models {
		b.mayBeLost = map[int]bool{}
		for key, c := range old.keys {
			for _, v := range c {
				deleted := !slices.ContainsFunc(b.keys[key], func(kept version) bool { return kept.id == v.id && kept.serial == v.serial })
				b.mayBeLost[v.serial] = b.mayBeLost[v.serial] || deleted && (!s.plan.has(softDelete) || s.plan.has(shortPeriod) || s.historyWasCut.Load())
			}
		}
	}
	s.revertModels(s.backup.models)
	s.excused.data, s.excused.restored = true, true
}

// archive is a copy of all disks of a stopped site.
type archive struct {
	disks  map[*disk]*vfs.Mem
	models map[*bucket]savedModel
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

// matchesDisks reports whether a site still has the disks of the archive, and no others.
func (a *archive) matchesDisks(st *site) bool {
	return a != nil && len(a.disks) == len(st.allDisks()) && !slices.ContainsFunc(st.allDisks(), func(d *disk) bool { return a.disks[d] == nil })
}

func (a *archive) putBack(st *site) {
	defer st.stop()()
	for d, files := range a.disks {
		d.putBack(files)
	}
}

func (s *sim) rollBackHome(*rand.Rand) {
	s.archive.putBack(s.home)
	s.receiver.forgetSequencers()
	s.revertModels(s.archive.models)
	clear(s.images) // they would be from the future
}

func (s *sim) rollBackAway(*rand.Rand) {
	s.awayArchive.putBack(s.away)
	s.awayArchive, s.excused.sitesDiverged = nil, true
}

// hasImages reports whether a machine has disks in use, and there are earlier copies of them all.
func (s *sim) hasImages(m *machine) bool {
	used := filter(s.inUse, func(d *disk) bool { return d.machine == m })
	return len(used) > 0 && !slices.ContainsFunc(used, func(d *disk) bool { return s.images[d] == nil })
}

// rollBackNode puts back the disks of one node, while the other nodes have everything.
func (s *sim) rollBackNode(rng *rand.Rand) {
	m := pick(rng, filter(s.home.all(), s.hasImages))
	s.logf("fault", "it hits %s", m.name)
	s.dataWasDestroyed = true
	s.home.disksDisturbed.Store(true)
	defer m.hold()()
	m.kill()
	for _, d := range filter(m.allDisks(), func(d *disk) bool { return s.images[d] != nil }) {
		d.putBack(s.images[d])
	}
}
