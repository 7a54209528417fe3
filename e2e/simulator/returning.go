package simulator

import (
	"math/rand/v2"
	"time"
)

// mayBeAway reports whether d has the metadata of a node without which the cluster keeps working,
// and whether the Raft log is short enough for that node to fall out of it.
func (s *sim) mayBeAway(d *disk) bool {
	shortLog := s.plan.trailingEntries <= 50 && s.plan.snapshotBytes <= 64<<10
	return shortLog && s.home.clustered() && d.hasMetadata() && s.claimedTolerance().Nodes > 0
}

// returnWithFullDisk stops the node of d while the Raft log moves on, and starts it without room
// for a snapshot. Its coordinator must catch up by itself once there is space again.
func (s *sim) returnWithFullDisk(rng *rand.Rand, d *disk) {
	s.logf("fault", "%s is away, and returns with a full disk", d.machine.name)
	release := d.machine.stop()
	for range 50 {
		time.Sleep(time.Second / 2)
		pick(rng, s.buckets).burst()
	}
	// Another program keeps taking the space that the node frees.
	release()
	for range 30 {
		s.fillDisk(d, 256<<10)
		time.Sleep(time.Second)
	}
	d.resize(diskBytesMax)
}
