package simulator

import (
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"minikv/internal/vfs"
)

// The disasters in this file revert a site, or a part of it, to an earlier state.

// savedModel is a copy of a bucket's model at the time of a backup or an archive.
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

// revertModels reverts the buckets to their saved models. A paired bucket keeps its current model,
// because its standby still has the objects.
func (s *sim) revertModels(all map[*bucket]savedModel) {
	for b, old := range all {
		if !b.paired {
			b.mode, b.keys, b.past = old.mode, maps.Clone(old.keys), old.past
		}
	}
	s.excused.homeRolledBack, s.excused.sitesDiverged = true, true
	s.backup, s.archive = nil, nil
}

// backup is a backup of the metadata, with the models of the buckets at that time.
type backup struct {
	data   []byte
	models map[*bucket]savedModel
}

func (s *sim) takeBackup() {
	s.backup = &backup{[]byte(s.home.mustRun("backup", "-").out), s.saveModels()}
	s.historyWasCut.Store(s.plan.has(nearlyFull))
}

// restoreBackup restores s.backup, sometimes after restoring a wrong, newer backup first. Only
// objects that were deleted after s.backup was taken may have lost their data, and only if soft
// delete has not kept them.
func (s *sim) restoreBackup(rng *rand.Rand) {
	target := pick(rng, filter(s.home.all(), func(m *machine) bool { return m.coordinator }))
	s.excused.restored = true
	if rng.IntN(2) == 0 {
		s.count("fault: restore of a wrong backup")
		target.restoreMetadata([]byte(s.home.mustRun("backup", "-").out))
		s.home.recover(false)
		time.Sleep(2 * time.Minute) // the operator takes a while to notice the mistake
	}
	target.restoreMetadata(s.backup.data)
	for b, old := range s.backup.models {
		kept := s.plan.has(softDelete) && !s.plan.has(shortPeriod) && !s.historyWasCut.Load() && !b.churns
		b.mayBeLost = map[int]bool{}
		for key, c := range old.keys {
			for _, v := range c {
				deleted := !slices.ContainsFunc(b.keys[key], func(now version) bool { return now.id == v.id && now.serial == v.serial })
				b.mayBeLost[v.serial] = b.mayBeLost[v.serial] || (deleted && !kept)
			}
		}
	}
	s.revertModels(s.backup.models)
	s.excused.data = true
}

// archive is a copy of all disks of a stopped site, with the models of the buckets at that time.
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

// matchesDisks reports whether st still has exactly the disks that the archive has copied. It
// returns false for a nil archive.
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
	// The disk images may be newer than the restored archive, so they can no longer serve as
	// rollbacks.
	clear(s.images)
}

func (s *sim) rollBackAway(*rand.Rand) {
	s.awayArchive.putBack(s.away)
	s.awayArchive, s.excused.sitesDiverged = nil, true
}

// hasImages reports whether m has disks in use and s.images has an earlier copy of each of them.
func (s *sim) hasImages(m *machine) bool {
	used := filter(s.inUse, func(d *disk) bool { return d.machine == m })
	return len(used) > 0 && !slices.ContainsFunc(used, func(d *disk) bool { return s.images[d] == nil })
}

// rollBackNode reverts all disks of one node to earlier images, while the other nodes keep their
// data.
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
