package upkeep

import (
	"context"
	"encoding/binary"
	"math"
	"slices"

	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

// These constants limit the work of one call of Collect.
const (
	queuePage      = 256  // rows of the deletion queue that one query reads
	releaseMax     = 1000 // the limit of one ReleaseParts command
	stepEntriesMax = 64   // the most pages or commands in one loop of a step
	deleteMax      = 4096 // blobs in one request to a volume
)

// Collected counts what one call of Collect has done.
type Collected struct {
	Runs   int // runs that were deleted completely; inline data counts as one run
	Blobs  int // blobs whose deletion all replicas have confirmed, each counted once
	Parts  int // part rows that were released
	Waited int // runs that stay queued because a volume has not confirmed their deletion
}

// Place is a cursor in the deletion queue, at which the next call of Collect continues. The zero
// value is the head of the queue. If every call began at the head, runs that wait there for an
// unreachable volume could starve all others.
type Place struct {
	// Full is set by the caller if a disk is full. Otherwise, a store that is paused after a restore
	// keeps the runs that were already queued in its backup, because an older backup may need them.
	Full bool
	// Keep, if not nil, selects rows that stay queued although they are due. index is that of the log
	// entry that queued the row.
	Keep func(index uint64, row *metapb.QueueRow) bool

	after []byte
}

// SkipTo moves the cursor behind the rows that were queued at or before a log index.
func (p *Place) SkipTo(index uint64) { p.after = binary.BigEndian.AppendUint64(nil, index+1) }

// Midway reports whether the last call of Collect stopped at its limit, so that more rows may be
// due.
func (p *Place) Midway() bool { return p.after != nil }

// Collect processes the deletion queue, beginning at from, and updates from for the next call. It
// releases the parts or deletes the blobs of the rows that were queued at or before the log index
// upTo. It stops at the first newer row, or after a limited number of pages. If a volume fails,
// only the runs with blobs on it stay queued, and its error is returned after the other rows are
// done.
func Collect(ctx context.Context, m Metadata, v Volumes, upTo uint64, from *Place) (Collected, error) {
	const op = "upkeep.Collect"
	c := collector{m: m, v: v, down: map[uint32]bool{}, silent: map[uint32]bool{}}
	var err error
	if c.layout, err = readLayout(ctx, m); err != nil {
		return c.result, errs.Wrap(op, err)
	}
	if cluster := c.layout.Cluster; cluster.Keep && !from.Full && (from.after == nil || queuedBy(from.after) < meta.RestoredAt(cluster)) {
		from.after = binary.BigEndian.AppendUint64(nil, meta.RestoredAt(cluster))
	}
	for range stepEntriesMax {
		page, err := c.page(ctx, from.after)
		if err != nil {
			return c.result, errs.Wrap(op, err)
		}
		firstTooNew := slices.IndexFunc(page, func(e *metapb.QueueEntry) bool { return queuedBy(e.Key) > upTo })
		rows := page
		if firstTooNew >= 0 {
			rows = page[:firstTooNew]
		}
		if err := c.collect(ctx, rows, from.Keep); err != nil {
			return c.result, errs.Wrap(op, err)
		}
		if firstTooNew >= 0 || len(page) < queuePage {
			from.after = nil
			break
		}
		from.after = page[len(page)-1].Key
	}
	return c.result, errs.Wrap(op, c.firstErr)
}

// Queued reports whether the deletion queue has a row that was queued at or before the log index
// upTo.
func Queued(ctx context.Context, m Metadata, upTo uint64) (bool, error) {
	a, err := m.Read(ctx, &metapb.Query{Q: &metapb.Query_Queue{Queue: &metapb.QueueQuery{Limit: 1}}})
	first := a.GetQueue().GetEntries()
	return len(first) > 0 && queuedBy(first[0].Key) <= upTo, err
}

// queuedBy returns the index of the log entry that queued a row, which is the start of the row's
// key.
func queuedBy(key []byte) uint64 {
	if len(key) < 8 {
		return math.MaxUint64
	}
	return binary.BigEndian.Uint64(key)
}

// collector holds the state of one call of Collect.
type collector struct {
	m        Metadata
	v        Volumes
	layout   *metapb.Layout
	result   Collected
	down     map[uint32]bool // volumes that have failed during this call
	silent   map[uint32]bool // volumes that have failed to delete abandoned blobs
	firstErr error           // the first error of a volume
}

func (c *collector) page(ctx context.Context, after []byte) ([]*metapb.QueueEntry, error) {
	a, err := c.m.Read(ctx, &metapb.Query{Q: &metapb.Query_Queue{Queue: &metapb.QueueQuery{After: after, Limit: queuePage}}})
	if err != nil {
		return nil, err
	}
	return a.GetQueue().GetEntries(), nil
}

// collect processes rows of the deletion queue that are due.
func (c *collector) collect(ctx context.Context, rows []*metapb.QueueEntry, keep func(uint64, *metapb.QueueRow) bool) error {
	var runs []*metapb.QueueEntry
	for _, e := range rows {
		if keep != nil && keep(queuedBy(e.Key), e.Row) {
			continue
		}
		if e.Row.GetRun() != nil || len(e.Row.GetInline())+len(e.Row.GetMoved()) > 0 {
			runs = append(runs, e)
			continue
		}
		if err := c.release(ctx, e); err != nil {
			return err
		}
	}
	return c.deleteRuns(ctx, runs)
}

// release releases the parts of an unreferenced body, or aborts the uploads of a deleted bucket,
// with a series of bounded commands.
func (c *collector) release(ctx context.Context, e *metapb.QueueEntry) error {
	for range stepEntriesMax {
		r, err := Propose(ctx, c.m, "upkeep.Collect", &metapb.Command{Op: &metapb.Command_ReleaseParts{ReleaseParts: &metapb.ReleaseParts{
			QueueKey: e.Key, Limit: releaseMax,
		}}})
		if err != nil {
			return err
		}
		c.result.Parts += int(r.GetReleased().GetReleased())
		if r.GetReleased() == nil || r.GetReleased().Done {
			break
		}
	}
	return nil
}

// deleteRuns deletes the blobs of the runs from all replicas. It then removes the rows of those
// runs whose blobs are all gone.
func (c *collector) deleteRuns(ctx context.Context, runs []*metapb.QueueEntry) error {
	byVolume := map[uint32][]object.BlobID{}
	replicas := make([][]uint32, len(runs)) // for each run, the volumes that hold its blobs
	unknown := make([]bool, len(runs))      // for each run, whether it uses a pool that c.layout lacks
	for i, e := range runs {
		for id := range layout.Stored(e.Row.Run) {
			s := layout.Of(c.layout, id)
			if s == nil {
				unknown[i] = true
				break
			}
			for _, volume := range slices.Concat(s.Members, s.Joining, s.Leaving) {
				byVolume[volume] = append(byVolume[volume], id)
				if !slices.Contains(replicas[i], volume) {
					replicas[i] = append(replicas[i], volume)
				}
			}
			if len(byVolume) > 0 && c.batchFull(byVolume) {
				c.flush(ctx, byVolume)
			}
		}
	}
	c.flush(ctx, byVolume)
	var gone [][]byte
	var deleted []*metapb.Run
	for i, e := range runs {
		if unknown[i] || slices.ContainsFunc(replicas[i], func(v uint32) bool { return c.down[v] }) {
			c.result.Waited++
			continue
		}
		gone = append(gone, e.Key)
		deleted = append(deleted, e.Row.Run)
		c.result.Blobs += blobCount(e.Row.Run)
	}
	if len(gone) == 0 {
		return ctx.Err()
	}
	c.deleteAbandoned(ctx, deleted)
	collect := &metapb.CollectRuns{QueueKeys: gone}
	_, err := Propose(ctx, c.m, "upkeep.Collect", &metapb.Command{Op: &metapb.Command_CollectRuns{CollectRuns: collect}})
	if err == nil {
		c.result.Runs += len(gone)
	}
	return err
}

func (c *collector) batchFull(byVolume map[uint32][]object.BlobID) bool {
	for _, ids := range byVolume {
		if len(ids) >= deleteMax {
			return true
		}
	}
	return false
}

// flush sends the delete requests in byVolume, and empties it. It skips volumes that have already
// failed during this call of Collect.
func (c *collector) flush(ctx context.Context, byVolume map[uint32][]object.BlobID) {
	for volume, ids := range byVolume {
		delete(byVolume, volume)
		if c.down[volume] {
			continue
		}
		if err := c.v.Delete(ctx, volume, ids...); err != nil {
			c.down[volume] = true
			if c.firstErr == nil {
				c.firstErr = err
			}
		}
	}
}

func blobCount(r *metapb.Run) int {
	n := 0
	for _, g := range r.GetRanges() {
		n += int(g.Count)
	}
	return n
}
