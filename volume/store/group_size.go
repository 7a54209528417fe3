package store

import (
	"time"

	"minikv/volume/segment"
)

// groupShare limits a group to 1/groupShare of its segment and of the volume's data, above 1 MiB. A
// start after a crash copies the last group, so the ballast must have room for it.
const groupShare = 16

// Each sync costs a hard disk about three seeks. While groups of large blobs usually take
// slowGroupTime, they may therefore be longGroupFactor times as large. The ballast does not grow
// for that: it has half of a segment anyway, and such a group takes at most 1/longGroupShare of
// one.
const (
	slowGroupTime   = 40 * time.Millisecond
	longGroupFactor = 4
	longGroupShare  = 4
	// A slow group raises log.slowness by one, and a fast one resets it.
	slownessUsual = 8
	// longBatchesKept is how long a log keeps its long buffers after it last needed them.
	longBatchesKept = time.Minute
)

// groupMax returns the size in bytes up to which a batch takes further records.
func (l *log) groupMax() int {
	d := l.st.lastDisk()
	base := min(l.capacity.Load(), d.data)
	usual := min(int64(l.size), max(base/groupShare, mib))
	if l.slowness.Load() < slownessUsual {
		return int(usual)
	}
	long := min(int64(l.longSize), min(base, d.segment)/longGroupShare, d.ballastFile/2)
	return int(max(usual, long))
}

// noteGroupTime learns from a synced group whether the disk is slow. Only the log's owner calls it.
func (l *log) noteGroupTime(bytes int, took time.Duration) {
	if l.kind != segment.Large || bytes < l.size/4 {
		return
	}
	usualGroups := max(1, float64(bytes)/float64(l.size))
	if took.Seconds() < usualGroups*slowGroupTime.Seconds() {
		l.slowness.Store(0)
		return
	}
	l.slowness.Store(min(l.slowness.Load()+1, slownessUsual))
}

// noteGroupBytes records that writers have offered so many bytes for one group. The caller must
// hold l.mu.
func (l *log) noteGroupBytes(bytes int) {
	if bytes > l.size && bytes <= l.groupMax() {
		l.neededLong = time.Now()
	}
}

// batchBytes returns the size for the buffer of a new batch. The caller must hold l.mu.
func (l *log) batchBytes() int {
	if l.neededLong.IsZero() {
		return l.size
	}
	return l.longSize
}

// dropLongBatches frees the long buffers of a log that no longer needs them.
func (l *log) dropLongBatches() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.neededLong.IsZero() || l.owned || time.Since(l.neededLong) < longBatchesKept {
		return
	}
	if l.filling == nil || l.filling.used == 0 {
		l.filling, l.idleBatch = nil, nil
		l.neededLong = time.Time{}
	}
}
