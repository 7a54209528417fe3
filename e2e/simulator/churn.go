package simulator

import (
	"fmt"
	"net/http"
	"sync"
	"time"

	"minikv/internal/storage/space"
)

// This file ages a store. The clients of a few more buckets do little but overwrite objects, so
// that segments fill, get holes, and are compacted and removed while a storm hits them.

const (
	churnBuckets = 2
	churnKeys    = 48 // in each of these buckets
	// slowDownloadBytes exceeds what a gateway reads ahead and the network buffers.
	slowDownloadBytes = 5 << 20

	countSlowDownload     = "outcome: a slow download outlasts its object"
	countCrowdedOverwrite = "checked: overwrites on nearly full disks"
)

// churnOperations replaces operations for the buckets that churn.
var churnOperations = []operation{
	{"overwrite", 60, nil, (*bucket).overwrite},
	{"get", 10, nil, (*bucket).get},
	{"delete", 3, nil, (*bucket).delete},
	{"copy", 2, nil, (*bucket).copy},
}

// createChurnBuckets creates and fills the buckets that churn.
func (s *sim) createChurnBuckets() {
	for i := range churnBuckets {
		b := s.newBucket(fmt.Sprint("churn", i+1), unversioned)
		b.churns = true
		b.create()
		// Only a lack of space would turn the history into garbage during a storm.
		if !s.plan.has(nearlyFull) {
			s.home.mustRun("undo", "set", b.name, "off", "--yes")
		}
		for _, key := range b.writableKeys() {
			b.putContent(key, b.churnContent())
		}
	}
}

// churnContent chooses data for a small or a large segment, most of which can leave a hole.
func (b *bucket) churnContent() content {
	most := pick(b.rng, []int{10_000, 60_000, 60_000, 60_000, 150_000, 300_000, 700_000})
	return content{seed: b.rng.Uint64(), size: most - b.rng.IntN(most/2)}
}

// overwrite prefers the first keys. The others stay in segments that are mostly garbage, which
// gives compaction something to copy.
func (b *bucket) overwrite() {
	keys := b.writableKeys()
	b.putContent(pick(b.rng, keys[:1+b.rng.IntN(len(keys))]), b.churnContent())
}

// crowdDisks leaves each disk of the home site room bytes above its reserve, as if other programs
// had taken the rest, until free is called.
func (s *sim) crowdDisks(room int64) (free func()) {
	s.logf("fault", "the disks are nearly full, with room for %d MiB", room>>20)
	s.diskWasFull.Store(true)
	disks := s.home.allDisks()
	for _, d := range disks {
		d.setLimit(d.used() + s.plan.reserve() + room)
	}
	return func() {
		s.logf("fault", "end of the nearly full disks")
		for _, d := range disks {
			d.setLimit(s.plan.diskBytes())
		}
	}
}

// reserve returns the default reserve of an empty volume.
func (p *plan) reserve() int64 { return space.Reserve(p.diskBytes(), 0) }

// auditCrowdedOverwrites checks that a healthy store on nearly full disks refuses no overwrite, and
// finishes a slow download of an object that is deleted meanwhile.
func (s *sim) auditCrowdedOverwrites() {
	// The room covers the growth of the metadata, and the chance that a disk gets more than its share.
	const room = 12 << 20
	s.logf("audit", "overwriting on nearly full disks")
	churning := filter(s.buckets, func(b *bucket) bool { return b.churns })
	reader := churning[0]
	key := reader.pickKey()
	reader.mustPut(key, slowDownloadBytes)
	free := s.crowdDisks(room)
	download := request{method: http.MethodGet, target: reader.name + "/" + key}
	if reader.contents[reader.keys[key].current()].sseC {
		download.header = customerHeaders("")
	}
	var clients sync.WaitGroup
	download.beforeBody = func() {
		reader.deleteAt(key)
		for _, b := range churning {
			clients.Go(func() { b.overwriteBytes(2 * room) })
		}
		time.Sleep(requestMax * 3 / 4)
	}
	r := s.home.send(download)
	clients.Wait()
	if !r.ok() {
		reader.failf("the slow download of %s gets %s", key, r)
	}
	reader.checkBytes(key, r, 0)
	s.count(countSlowDownload)
	free()
	s.recoverAndAudit(time.Time{})
}

// overwriteBytes replaces objects with others of the same size, until it has written total bytes.
func (b *bucket) overwriteBytes(total int) {
	for total > 0 {
		key, ok := b.pickExistingKey(false)
		if !ok {
			return
		}
		size := b.contents[b.keys[key].current()].size
		b.mustPut(key, size)
		b.count(countCrowdedOverwrite)
		total -= max(size, 64<<10) // limits the number of requests
		time.Sleep(time.Duration(b.rng.IntN(200)) * time.Millisecond)
	}
}

func (b *bucket) mustPut(key string, size int) {
	if r := b.putContent(key, content{seed: b.rng.Uint64(), size: size}); !r.ok() {
		b.failf("without any fault, a PUT of %d bytes to %s gets %s", size, key, r)
	}
}
