package repair

import (
	"context"
	"maps"
	"sync"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator/upkeep"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/throttle"
	"minikv/proto/metapb"
)

// Intervals and limits of the Queue.
const (
	scanEvery    = 2 * time.Second
	countEvery   = 5 * time.Second
	pageRows     = 1024
	pagesMax     = 16   // pages of missing rows in one scan
	targetRows   = 1024 // rows that one scan collects for one target volume
	targetsMax   = 64   // target volumes that are repaired concurrently
	batchBlobs   = object.FetchBlobsMax
	batchBytes   = 8 << 20
	overlapMax   = 2 // batches in flight for one target volume, so that its link is never idle
	batchTimeout = time.Minute
	parallelMax  = 16 // batches in flight
	backoffMin   = time.Second
	backoffMax   = 15 * time.Second
	stuckMax     = 16384 // the most unrepairable replicas that are remembered
	stuckWait    = 30 * time.Second
)

// RateDefault is the default rate limit for repairs, in bytes per second for the whole cluster.
const RateDefault = 64 << 20

// Config configures a Queue. Metadata, Volumes, Clock and Log must be set.
type Config struct {
	Metadata upkeep.Metadata
	Volumes  Volumes
	Clock    Clock
	Log      *zap.Logger
	Rate     int64 // in bytes per second; 0 or less means no limit
	// Clients, if not nil, reports whether clients are idle, so that upkeep.IdleRate replaces Rate.
	Clients interface{ Idle(now time.Time) bool }
	// Heartbeats, if not nil, reports whether a volume has stopped responding. Late replicas are
	// then copied at once, because their gateway or one of their two copies may be gone too.
	Heartbeats interface{ AnyMissed() bool }
	// Transfers paces the batches. If it is nil, they never yield to clients.
	Transfers *upkeep.Transfers
}

// Queue works through the missing rows, and has each volume fetch the blobs that it lacks. Its
// methods may be called concurrently.
type Queue struct {
	cfg   Config
	pace  *throttle.Pace
	slots chan struct{} // a semaphore for the batches in flight
	wake  chan struct{}

	counted time.Time // when recount last ran; used only by Run

	mu        sync.Mutex // guards the following fields
	cursor    *metapb.MissingRow
	away      map[uint32]*backoffState
	busy      map[uint32]bool
	stuck     map[replica]stuckState // the replicas that could not be repaired
	denied    map[replica]refusal
	nextCheck map[uint32]time.Time // when to ask each volume for its late replicas again
	demanded  time.Time            // late replicas of earlier writes are copied at once; see copyLateReplicas
	stats     Stats
	oldest    int64 // the time of the oldest row so far in this pass over all rows
}

// stuckState describes a replica that could not be repaired.
type stuckState struct {
	until  time.Time // when to try again
	unsure bool      // see job.unsure
}

// replica identifies the copy of a blob on one volume.
type replica struct {
	blob   object.BlobID
	volume uint32
}

// refusal counts how often a volume has refused a replica because it has deleted that blob. One
// refusal proves nothing, because the deletion may have overtaken the repair. A second one means
// that a restored backup has brought the blob back into the metadata.
type refusal struct {
	count int
	last  time.Time
}

func (r refusal) final() bool { return r.count > 1 }

// backoffState records the consecutive failures of a volume, and until when the Queue avoids it.
type backoffState struct {
	failures int
	until    time.Time
}

// Stats holds the counters of a Queue since it was created, and its current state.
type Stats struct {
	Copied      int64 // replicas that were copied
	CopiedBytes int64
	Had         int64 // replicas that turned out to be intact already
	Cleared     int64 // rows cleared because the blob is dead or belongs on other volumes
	Failed      int64 // failed attempts to fetch a replica
	Lost        int   // replicas that currently have no intact source, or were refused
	Refused     int   // replicas that their volumes refuse permanently
	Away        int   // volumes that are avoided because they have failed
	// OldestMs is when the oldest missing row was written, in Unix milliseconds, as of the last pass
	// over all rows. It is 0 if there was none.
	OldestMs int64
	// Missing is the number of blobs that each volume lacked a few seconds ago. The caller must not
	// modify the map.
	Missing map[uint32]uint64
}

// NewQueue returns a Queue. Call Run to start it.
func NewQueue(cfg Config) *Queue {
	if cfg.Transfers == nil {
		cfg.Transfers = new(upkeep.Transfers)
	}
	return &Queue{
		cfg: cfg, pace: throttle.New(cfg.Clock, cfg.Rate), slots: make(chan struct{}, parallelMax), wake: make(chan struct{}, 1),
		away: map[uint32]*backoffState{}, busy: map[uint32]bool{}, stuck: map[replica]stuckState{},
		denied: map[replica]refusal{}, nextCheck: map[uint32]time.Time{},
	}
}

// rate returns the current limit in bytes per second.
func (q *Queue) rate() int64 {
	if q.cfg.Clients != nil && q.cfg.Clients.Idle(q.cfg.Clock.Now()) {
		return upkeep.IdleRate
	}
	return q.cfg.Rate
}

// Stats returns the current counters and state. It does no I/O.
func (q *Queue) Stats() Stats {
	q.mu.Lock()
	defer q.mu.Unlock()
	s := q.stats
	s.Lost, s.Away = 0, 0
	for _, x := range q.stuck {
		if !x.unsure {
			s.Lost++
		}
	}
	now := q.cfg.Clock.Now()
	for _, a := range q.away {
		if a.until.After(now) {
			s.Away++
		}
	}
	for _, r := range q.denied {
		if r.final() {
			s.Refused++
		}
	}
	return s
}

// Refused reports whether a volume permanently refuses a blob because it has deleted that blob.
func (q *Queue) Refused(blob object.BlobID, volume uint32) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.denied[replica{blob, volume}].final()
}

// Nudge makes the Queue scan the missing rows immediately. If retryFailed is true, it also retries
// the volumes and replicas that have failed recently, and copies those that are on their way.
func (q *Queue) Nudge(retryFailed bool) {
	if retryFailed {
		q.mu.Lock()
		clear(q.away)
		clear(q.stuck)
		q.mu.Unlock()
		q.copyLateReplicas()
	}
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// Run repairs replicas until ctx ends, and then waits for its workers.
func (q *Queue) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	q.copyLateReplicas() // the former leader's gateway may be gone
	last := ""
	for {
		err := q.scan(ctx, &wg)
		switch {
		case err == nil:
			last = ""
		case errs.Is(err, errs.NotLeader), errs.Is(err, errs.Unavailable):
			// These errors are expected when the leadership has ended, and Run is about to be stopped.
			q.cfg.Log.Debug("repair of missing replicas is postponed", zap.Error(err))
		case ctx.Err() == nil && err.Error() != last:
			last = err.Error()
			q.cfg.Log.Warn("cannot check the missing replicas", zap.Error(err))
		}
		select {
		case <-q.wake:
		case <-q.cfg.Clock.After(scanEvery):
		case <-ctx.Done():
			return
		}
	}
}

// scan reads missing rows, starting where the last scan ended, until it has targetRows for some
// volume, has read pagesMax pages, or reaches the end. It then starts workers for the volumes that
// have none.
func (q *Queue) scan(ctx context.Context, wg *sync.WaitGroup) error {
	q.expireStuck()
	if q.cfg.Heartbeats != nil && q.cfg.Heartbeats.AnyMissed() {
		q.copyLateReplicas()
	}
	if err := q.recount(ctx); err != nil {
		return err
	}
	skip, idle := q.unusable()
	found := map[uint32][]*metapb.MissingRow{}
	full := idle == 0
	for pages := 0; pages < pagesMax && !full; pages++ {
		a, err := q.cfg.Metadata.Read(ctx, &metapb.Query{Q: &metapb.Query_Missing{Missing: &metapb.MissingQuery{
			After: q.position(), Limit: pageRows, Skip: skip,
		}}})
		if err != nil {
			return err
		}
		page := a.GetMissing()
		for _, row := range page.GetRows() {
			if !q.isDue(row) {
				continue
			}
			rows := found[row.Volume]
			full = full || len(rows) == targetRows
			if len(rows) < targetRows && (len(rows) > 0 || len(found) < idle) {
				found[row.Volume] = append(rows, row)
			}
		}
		if q.advanceCursor(page) {
			break
		}
	}
	if len(found) == 0 {
		return nil
	}
	begun, err := q.startWorkers(ctx, wg, found)
	if full && begun > 0 {
		// Scan again for the other volumes. Doing so when no worker has started would loop forever on
		// rows that have to wait.
		q.Nudge(false)
	}
	return err
}

// recount updates Stats.Missing, at most once per countEvery.
func (q *Queue) recount(ctx context.Context) error {
	now := q.cfg.Clock.Now()
	if now.Sub(q.counted) < countEvery {
		return nil
	}
	q.counted = now
	a, err := q.cfg.Metadata.Read(ctx, &metapb.Query{Q: &metapb.Query_MissingCounts{MissingCounts: &metapb.MissingCountsQuery{}}})
	if err != nil {
		return err
	}
	by := map[uint32]uint64{}
	for _, c := range a.GetMissingCounts().GetCounts() {
		by[c.Volume] += c.Count
	}
	q.mu.Lock()
	q.stats.Missing = by
	q.mu.Unlock()
	return nil
}

// expireStuck forgets the stuck and refused replicas that have not been retried for a long time.
// Their missing rows were deleted together with their runs.
func (q *Queue) expireStuck() {
	q.mu.Lock()
	defer q.mu.Unlock()
	old := q.cfg.Clock.Now().Add(-10 * stuckWait)
	maps.DeleteFunc(q.stuck, func(_ replica, s stuckState) bool { return s.until.Before(old) })
	maps.DeleteFunc(q.denied, func(_ replica, r refusal) bool { return r.last.Before(old) })
}

// unusable returns the volumes whose rows a scan skips, because they have a worker or have failed
// recently, and the number of workers that may still start.
func (q *Queue) unusable() (skip []uint32, idle int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	now := q.cfg.Clock.Now()
	for v := range q.busy {
		skip = append(skip, v)
	}
	for v, a := range q.away {
		if a.until.After(now) && !q.busy[v] {
			skip = append(skip, v)
		}
	}
	return skip, max(0, targetsMax-len(q.busy))
}

func (q *Queue) position() *metapb.MissingRow {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.cursor
}

// advanceCursor moves the cursor past a page. It reports whether that was the last page, so that
// the next scan starts from the beginning.
func (q *Queue) advanceCursor(page *metapb.MissingAnswer) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if o := page.GetOldestMs(); o > 0 && (q.oldest == 0 || o < q.oldest) {
		q.oldest = o
	}
	q.cursor = page.GetNext()
	if q.cursor != nil {
		return false
	}
	q.stats.OldestMs, q.oldest = q.oldest, 0
	return true
}

// startWorkers clears the obsolete rows (R1), and starts one worker for each volume that has rows
// to repair. It returns the number of workers started.
func (q *Queue) startWorkers(ctx context.Context, wg *sync.WaitGroup, found map[uint32][]*metapb.MissingRow) (int, error) {
	var all []*metapb.MissingRow
	for _, rows := range found {
		all = append(all, rows...)
	}
	t, jobs, dead, err := q.jobs(ctx, all)
	if err != nil {
		return 0, err
	}
	if err := q.clear(ctx, dead); err != nil {
		return 0, err
	}
	q.mu.Lock()
	q.stats.Cleared += int64(len(dead))
	for number := range jobs {
		q.busy[number] = true
	}
	q.mu.Unlock()
	for number, list := range jobs {
		wg.Go(func() {
			q.work(ctx, t, t.volumes[number], list)
			q.mu.Lock()
			delete(q.busy, number)
			q.mu.Unlock()
			q.Nudge(false)
		})
	}
	return len(jobs), nil
}

// clearMax is the most missing rows that one command clears or reports.
const clearMax = 1000

// clear deletes missing rows from the metadata.
func (q *Queue) clear(ctx context.Context, rows []*metapb.MissingRow) error {
	q.mu.Lock()
	for _, r := range rows {
		delete(q.stuck, replicaOf(r))
		delete(q.denied, replicaOf(r))
	}
	q.mu.Unlock()
	for len(rows) > 0 {
		some := rows[:min(len(rows), clearMax)]
		rows = rows[len(some):]
		cmd := &metapb.Command{Op: &metapb.Command_ClearMissing{ClearMissing: &metapb.ClearMissing{Rows: some}}}
		if _, err := upkeep.Propose(ctx, q.cfg.Metadata, "repair.clear", cmd); err != nil {
			return err
		}
	}
	return nil
}

func replicaOf(r *metapb.MissingRow) replica { return replica{object.BlobID(r.Blob), r.Volume} }
