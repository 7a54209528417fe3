package repair

import (
	"context"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/telemetry/tracing"
	"minikv/internal/throttle"
	"minikv/proto/metapb"
)

// job is a missing row that is ready for repair, with the request that fetches its blob.
type job struct {
	row  *metapb.MissingRow
	want object.Want
	late bool // the request has no sources; see late.go
	// unsure is set if a volume that may have the blob has not answered the search for it.
	unsure bool
}

// jobs turns missing rows into jobs, grouped by target volume. It reads the layout and the state of
// the blobs after the rows were read (R1). It also returns the obsolete rows, whose blob is dead or
// whose volume is no longer a replica. Rows that have to wait are in neither result.
func (q *Queue) jobs(ctx context.Context, rows []*metapb.MissingRow) (*topology, map[uint32][]job, []*metapb.MissingRow, error) {
	t, err := readTopology(ctx, q.cfg.Metadata)
	if err != nil {
		return nil, nil, nil, err
	}
	ids := make([]object.BlobID, len(rows))
	for i, r := range rows {
		if ids[i], err = object.BlobIDFrom(r.Blob); err != nil {
			return nil, nil, nil, err
		}
	}
	known, err := readLiveness(ctx, q.cfg.Metadata, ids)
	if err != nil {
		return nil, nil, nil, err
	}
	jobs := map[uint32][]job{}
	var dead []*metapb.MissingRow
	outside, silent := q.findOutsideShard(ctx, t, rows, known)
	for i, r := range rows {
		shard := t.shard(ids[i])
		belongs := slices.Contains(shard.Members, r.Volume) || slices.Contains(shard.Joining, r.Volume)
		if !known[i].alive || !belongs || t.volumes[r.Volume] == nil {
			dead = append(dead, r)
			continue
		}
		want := object.Want{ID: ids[i], Length: known[i].length, Epochs: object.Epochs{Cluster: t.Cluster.Epoch, Shard: shard.Epoch}}
		if q.isLate(r) {
			jobs[r.Volume] = append(jobs[r.Volume], job{row: r, want: want, late: true})
			continue
		}
		from := slices.Concat(without(outside[ids[i]], []uint32{r.Volume}), t.sources(ids[i], r.Volume, q.usable))
		siblings, enough, waiting := t.siblings(ids[i], q.usable)
		if !q.ready(r) {
			continue
		}
		// Without a usable source, the row waits if an unusable volume may still supply the blob.
		sourceless := len(from) == 0 && !enough
		if sourceless && (waiting || len(t.sources(ids[i], r.Volume, anyVolume)) > 0) {
			continue
		}
		want.From, want.Siblings = from, siblings
		unsure := len(without(silent, shard.Members)) > 0
		jobs[r.Volume] = append(jobs[r.Volume], job{row: r, want: want, unsure: unsure})
	}
	return t, jobs, dead, nil
}

// outsideShardTimeout limits how long a hung volume can delay the Queue in findOutsideShard.
const outsideShardTimeout = 5 * time.Second

// findOutsideShard returns, for the blobs of the rows, the volumes outside the blob's shard that
// have a copy. A move, or the shard table of a restored backup, may have left the last intact copy
// on such a volume. It searches only for blobs that the shard is unlikely to supply. silent has the
// volumes that have not answered, and may return (R7).
func (q *Queue) findOutsideShard(
	ctx context.Context, t *topology, rows []*metapb.MissingRow, known []liveness,
) (holders map[object.BlobID][]uint32, silent []uint32) {
	var check object.Check
	asked := map[object.BlobID]bool{}
	for i, r := range rows {
		id := replicaOf(r).blob
		if !known[i].alive || asked[id] || !q.ready(r) {
			continue
		}
		_, enough, _ := t.siblings(id, q.usable)
		sourceless := !enough && len(t.sources(id, r.Volume, q.usable)) == 0
		lostAfterRestore := r.Reason == meta.MissingLost && meta.RestoredAt(t.Cluster) > 0
		if sourceless || q.wasStuck(r) || lostAfterRestore {
			asked[id] = true
			check.IDs, check.Lengths = append(check.IDs, id), append(check.Lengths, uint32(known[i].length))
		}
	}
	if len(asked) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, outsideShardTimeout)
	defer cancel()
	var usable []*metapb.VolumeRow
	for _, v := range t.Volumes {
		switch {
		case v.State == meta.VolumeRemoved:
		case q.usable(v.Number):
			usable = append(usable, v)
		default:
			silent = append(silent, v.Number)
		}
	}
	holders, failed := findCopies(ctx, q.cfg.Volumes, usable, check)
	// The shard's own volumes are tried anyway.
	for id, all := range holders {
		holders[id] = without(all, t.sources(id, 0, anyVolume))
	}
	return holders, slices.DeleteFunc(append(silent, failed...), func(v uint32) bool { return meta.DeclaredLost(t.volumes[v]) })
}

func anyVolume(uint32) bool { return true }

func (q *Queue) usable(volume uint32) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	a := q.away[volume]
	return a == nil || !a.until.After(q.cfg.Clock.Now())
}

// ready reports whether a row may be tried now. A row that could not be repaired waits for
// stuckWait.
func (q *Queue) ready(r *metapb.MissingRow) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return !q.stuck[replicaOf(r)].until.After(q.cfg.Clock.Now())
}

// wasStuck reports whether an earlier attempt to repair a row found no intact source, or was
// refused.
func (q *Queue) wasStuck(r *metapb.MissingRow) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	_, tried := q.stuck[replicaOf(r)]
	return tried
}

// work runs the jobs of one target volume in batches. It starts no further batch after one that
// fails as a whole.
func (q *Queue) work(ctx context.Context, t *topology, to *metapb.VolumeRow, jobs []job) {
	late, jobs := splitLate(jobs)
	if len(late) > 0 {
		q.clearArrived(ctx, to, late)
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	turns := make(chan bool, overlapMax) // each batch returns its turn with whether to go on
	turns <- true                        // the first batch runs alone, in case the volume is down
	for first := true; len(jobs) > 0 && <-turns && ctx.Err() == nil; first = false {
		n, bytes, sources := nextBatch(jobs, q.batchBytes(to.Number))
		batch, returned := jobs[:n], 1
		if first {
			returned = overlapMax
		}
		wg.Go(func() {
			goOn := q.fetchBatch(ctx, t, to, batch, bytes, sources)
			for range returned {
				turns <- goOn
			}
		})
		jobs = jobs[n:]
	}
}

// batchBytes returns the size of the next batch for a volume: at most about a second of its link,
// or of the rate limit.
func (q *Queue) batchBytes(volume uint32) int64 {
	bytes := min(batchBytes, q.cfg.Transfers.BatchBytes(volume))
	if rate := q.rate(); rate > 0 {
		return min(bytes, rate)
	}
	return bytes
}

// nextBatch returns how many of the jobs form the next batch, their total size, and the volumes
// that they fetch from. It truncates each job's list of sources, so that a single job always fits
// in a Fetch.
func nextBatch(jobs []job, bytesMax int64) (n int, bytes int64, sources []uint32) {
	used := map[uint32]bool{}
	for n < len(jobs) && n < batchBlobs && (n == 0 || bytes+jobs[n].want.Length <= bytesMax) {
		w := &jobs[n].want
		w.From = w.From[:min(len(w.From), object.FetchSourcesMax-len(w.Siblings))]
		asked := slices.DeleteFunc(slices.Concat(w.From, w.Siblings), func(v uint32) bool { return v == 0 })
		more := 0
		for _, v := range asked {
			if !used[v] {
				more++
			}
		}
		if len(sources)+more > object.FetchSourcesMax {
			break
		}
		for _, v := range asked {
			if !used[v] {
				used[v] = true
				sources = append(sources, v)
			}
		}
		bytes += w.Length
		n++
	}
	return n, bytes, sources
}

// fetchBatch makes a volume fetch the blobs of a batch. It returns false if work for that volume
// should stop for now.
func (q *Queue) fetchBatch(ctx context.Context, t *topology, to *metapb.VolumeRow, jobs []job, bytes int64, from []uint32) bool {
	select {
	case q.slots <- struct{}{}:
		defer func() { <-q.slots }()
	case <-ctx.Done():
		return false
	}
	q.pace.Set(q.rate())
	if q.pace.Wait(ctx, bytes, nil) != nil {
		return false
	}
	sources := make([]*metapb.VolumeRow, len(from))
	for i, v := range from {
		sources[i] = t.volumes[v]
	}
	ctx, span := tracing.StartRoot(ctx, "repair.batch")
	span.Int("minikv.volume", int64(to.Number)).Int("minikv.blobs", int64(len(jobs))).Int("minikv.bytes", bytes)
	var got []object.Fetched
	err := q.cfg.Transfers.Run(ctx, to.Number, bytes, func() (err error) {
		got, err = q.fetch(ctx, to, jobs, sources)
		return err
	})
	defer span.End(err)
	if err != nil {
		q.backOff(ctx, to.Number, err)
		return false
	}
	return q.recordOutcomes(ctx, to, jobs, got)
}

// fetch sends the requests of jobs to a volume, and returns one outcome for each.
func (q *Queue) fetch(ctx context.Context, to *metapb.VolumeRow, jobs []job, sources []*metapb.VolumeRow) ([]object.Fetched, error) {
	wants := make([]object.Want, len(jobs))
	for i, j := range jobs {
		wants[i] = j.want
	}
	ctx, cancel := context.WithTimeout(ctx, batchTimeout)
	defer cancel()
	got, err := q.cfg.Volumes.Fetch(ctx, to, wants, sources)
	if err != nil {
		return nil, err
	}
	if len(got) != len(jobs) {
		return nil, errs.E("repair.batch", errs.Other, "%d outcomes of %d blobs", len(got), len(jobs))
	}
	return got, nil
}

// recordOutcomes processes the outcomes of a batch. It clears the rows of repaired replicas, writes
// rows for sources that lack a blob, and backs off from volumes that failed. It returns false if
// work for the target volume should stop for now.
func (q *Queue) recordOutcomes(ctx context.Context, to *metapb.VolumeRow, jobs []job, got []object.Fetched) bool {
	var done, bad []*metapb.MissingRow
	var own error                 // a temporary failure of the target itself
	answered := map[uint32]bool{} // the sources that have answered, or were already backed off from
	for i := range got {
		j, g := &jobs[i], &got[i]
		switch {
		case g.Outcome != object.FetchFailed:
			done = append(done, j.row)
		case g.Own && isPermanent(g.Err):
			q.markStuck(j, g.Err)
		case g.Own:
			own = g.Err
		case len(g.Away) == 0: // every source has answered, so waiting for one would not help
			q.markStuck(j, g.Err)
		}
		for _, v := range g.Lacking {
			answered[v] = true
			bad = append(bad, &metapb.MissingRow{Blob: j.row.Blob, Volume: v, Reason: meta.MissingLost})
		}
		for _, slot := range g.LackingSlots {
			if int(slot) < len(j.want.Siblings) {
				id := j.want.ID.Sibling(int(slot))
				bad = append(bad, &metapb.MissingRow{Blob: id[:], Volume: j.want.Siblings[slot], Reason: meta.MissingLost})
			}
		}
		for _, v := range g.Away {
			if !answered[v] {
				answered[v] = true
				q.backOff(ctx, v, g.Err)
			}
		}
	}
	q.count(jobs, got)
	q.recordSuccess(to.Number, own)
	if own != nil {
		q.backOff(ctx, to.Number, own)
	}
	if err := q.clear(ctx, done); err != nil {
		q.cfg.Log.Debug("cannot record repaired replicas yet", zap.Error(err))
		return false
	}
	if len(bad) > 0 {
		if _, err := Report(ctx, q.cfg.Metadata, bad); err != nil {
			q.cfg.Log.Debug("cannot record damaged source replicas", zap.Error(err))
		}
	}
	return own == nil
}

// isPermanent reports whether err means that the target volume rejects the blob itself, rather than
// being temporarily unable to store it.
func isPermanent(err error) bool {
	return errs.Is(err, errs.Conflict) || errs.Is(err, errs.Aborted) || errs.Is(err, errs.Invalid)
}

func (q *Queue) count(jobs []job, got []object.Fetched) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for i := range got {
		switch got[i].Outcome {
		case object.FetchCopied:
			q.stats.Copied++
			q.stats.CopiedBytes += jobs[i].want.Length
		case object.FetchHad:
			q.stats.Had++
		default:
			q.stats.Failed++
		}
	}
}

// backOff makes the Queue avoid a volume that has failed, for a time that grows with each
// consecutive failure.
func (q *Queue) backOff(ctx context.Context, volume uint32, err error) {
	if ctx.Err() != nil {
		return
	}
	q.mu.Lock()
	a := q.away[volume]
	if a == nil {
		a = &backoffState{}
		q.away[volume] = a
	}
	a.failures++
	wait := throttle.Backoff{First: backoffMin, Max: backoffMax}.After(a.failures)
	a.until = q.cfg.Clock.Now().Add(wait)
	first := a.failures == 1
	q.mu.Unlock()
	if first {
		q.cfg.Log.Info("a volume is unavailable as a source or target of repairs", zap.Uint32("volume", volume), zap.Error(err))
	}
}

// recordSuccess resets the backoff of a volume, unless err is not nil.
func (q *Queue) recordSuccess(volume uint32, err error) {
	if err != nil {
		return
	}
	q.mu.Lock()
	delete(q.away, volume)
	q.mu.Unlock()
}

// markStuck records that a replica has no intact source or was rejected by its volume, and logs an
// error the first time. The replica is retried after stuckWait.
func (q *Queue) markStuck(j *job, err error) {
	r := replicaOf(j.row)
	q.mu.Lock()
	_, known := q.stuck[r]
	remembered := known || len(q.stuck) < stuckMax
	if remembered {
		q.stuck[r] = stuckState{until: q.cfg.Clock.Now().Add(stuckWait), unsure: j.unsure}
	}
	if before := q.denied[r].count; errs.Is(err, errs.Aborted) && (before > 0 || len(q.denied) < stuckMax) {
		q.denied[r] = refusal{before + 1, q.cfg.Clock.Now()}
	}
	q.mu.Unlock()
	// Replicas beyond stuckMax are not logged, because they would be logged again at every attempt.
	if !known && remembered {
		q.cfg.Log.Error("cannot repair a replica: no volume returned intact data, or the target volume rejected it", zap.Stringer("blob", r.blob), zap.Uint32("volume", r.volume),
			zap.Time("since", time.UnixMilli(j.row.SinceMs)), zap.Error(err))
	}
}
