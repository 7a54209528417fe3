package coordinator

import (
	"math"
	"sync/atomic"

	"minikv/coordinator/spaceplan"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// backupHold keeps the data of a Checkpoint in the deletion queue. A nil hold keeps nothing.
type backupHold struct {
	index uint64 // what later entries have queued may be in the checkpoint
	needs atomic.Pointer[func(object.RunBase) bool]
	kept  atomic.Bool // the collector has left a row for it since it last yielded
}

// HoldOnly limits the deleted data that is kept for the checkpoint, while space is short, to the
// runs for which needs returns true. Another goroutine calls that function.
func (c *Checkpoint) HoldOnly(needs func(object.RunBase) bool) { c.hold.needs.Store(&needs) }

func (h *backupHold) from() uint64 {
	if h == nil {
		return math.MaxUint64
	}
	return h.index
}

func (h *backupHold) isNarrow() bool { return h != nil && h.needs.Load() != nil }

// keeps reports whether a row that the log entry index has queued must stay. Only blobs matter,
// because the checkpoint has its own metadata.
func (h *backupHold) keeps(index uint64, row *metapb.QueueRow) bool {
	if index <= h.from() || row.Run == nil {
		return false
	}
	if needs := h.needs.Load(); needs != nil && !(*needs)(object.RunBase(row.Run.Base)) {
		return false
	}
	h.kept.Store(true)
	return true
}

func (h *backupHold) observe() spaceplan.Backup {
	return spaceplan.Backup{Holding: h != nil && h.kept.Load(), Narrow: h.isNarrow()}
}

// yieldBackupHold makes the collector delete what it has kept for a backup.
func (c *Coordinator) yieldBackupHold() {
	h := c.backupHold.Load()
	if h == nil || !h.kept.Swap(false) { // the backup has just ended
		return
	}
	c.reclaiming.collected.Store(0)
	c.reclaiming.backupYields.Store(true)
}
