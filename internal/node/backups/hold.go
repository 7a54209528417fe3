package backups

import (
	"bytes"
	"context"
	"slices"
	"sync/atomic"

	"minikv/coordinator"
	"minikv/internal/memlimit"
	"minikv/internal/object"
	"minikv/internal/storage/backuprepo"
)

// race tracks whether a backup catches up with clients whose writes make the leader delete data
// before it is copied. Its methods are called for the passes that have lost such data.
type race struct {
	outrun      bool  // there was such a pass
	stalled     int   // the number of them since one made progress
	farthest    int64 // the most bytes of a checkpoint that a paused pass has covered
	leastCopied int64 // the fewest bytes that a finished pass had to copy, or 0
}

func (r *race) notePaused(covered int64) {
	r.note(covered > r.farthest)
	r.farthest = max(r.farthest, covered)
}

func (r *race) noteFinished(copied int64) {
	progress := r.leastCopied == 0 || copied < r.leastCopied-r.leastCopied/8
	r.note(progress)
	if progress {
		r.leastCopied = copied
	}
}

func (r *race) note(progress bool) {
	r.outrun = true
	r.stalled++
	if progress {
		r.stalled = 0
	}
}

// neededRunsMax limits the memory for the runs that a pass has yet to copy to 16 MiB.
const neededRunsMax = 1 << 20

// neededRuns lists the runs of a checkpoint that the repository lacks, in the order in which a pass
// copies them.
type neededRuns struct {
	runs   []object.RunBase
	copied atomic.Int64 // how many of them the pass has finished
}

func compareRuns(a, b object.RunBase) int { return bytes.Compare(a[:], b[:]) }

func (n *neededRuns) contains(run object.RunBase) bool {
	_, found := slices.BinarySearchFunc(n.runs[n.copied.Load():], run, compareRuns)
	return found
}

// passed records that the pass needs no run before that of b.
func (n *neededRuns) passed(b backuprepo.Blob) {
	before, _ := slices.BinarySearchFunc(n.runs, b.ID.Run(), compareRuns)
	n.copied.Store(int64(before))
}

// holdOnlyNeeded lets the leader free all deleted data that this pass does not have to copy. That
// takes an extra scan of the checkpoint and the catalog. If there are too many runs to list, the
// leader keeps holding everything.
func (p *pass) holdOnlyNeeded(ctx context.Context, c *coordinator.Checkpoint) error {
	most := int(memlimit.Cap(neededRunsMax, 512))
	var runs []object.RunBase
	for blob, err := range p.writer.Previous().Lacking(ctx, database(c.Read).blobs(ctx, nil)) {
		if err != nil {
			return err
		}
		if len(runs) == most {
			return nil
		}
		if run := blob.ID.Run(); len(runs) == 0 || runs[len(runs)-1] != run {
			runs = append(runs, run)
		}
	}
	p.needed.runs = runs
	c.HoldOnly(p.needed.contains)
	return nil
}
