package simulator

import (
	"math/rand/v2"
	"time"
)

// mayBeAway reports whether d has the metadata of a node without which the cluster keeps working.
func (s *sim) mayBeAway(d *disk) bool {
	return s.home.clustered() && d.hasMetadata() && s.claimedTolerance().Nodes > 0
}

// returnWithFullDisk stops the node of d while the Raft log moves on, and starts it without room
// for a snapshot. Its coordinator must catch up by itself once there is space again.
func (s *sim) returnWithFullDisk(rng *rand.Rand, d *disk) {
	s.logf("fault", "%s is away, and returns with a full disk", d.machine.name)
	release := d.machine.stop()
	for range 8 {
		time.Sleep(2 * time.Second)
		pick(rng, s.buckets).burst()
	}
	// Another program keeps taking the space that the node frees.
	release()
	for range 30 {
		s.fillDisk(d, 1<<20)
		time.Sleep(time.Second)
	}
	d.resize(diskBytesMax)
}
