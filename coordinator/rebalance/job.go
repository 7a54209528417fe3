package rebalance

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"minikv/coordinator/lists"
	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/internal/layout"
	"minikv/internal/object"
	"minikv/internal/tracing"
	"minikv/proto/metapb"
)

// Bounds of a job.
const (
	listPage     = 8192 // blobs of each source at hand
	batchBlobs   = 64
	batchBytes   = 8 << 20          // and one blob
	fenceTimeout = 35 * time.Second // a prepare that runs ends after 30 s
	listTimeout  = 30 * time.Second
	fetchTimeout = 2 * time.Minute
)

// job is one shard's move, from the acknowledgement of its epoch to the flip.
type job struct {
	m         *Mover
	row       *metapb.ShardRow
	pool      *metapb.PoolRow // pool 0
	slot      *slotMove       // nil for a replicated shard
	replacing bool            // an operator has replaced a volume that leaves
	volumes   volumeRows      // as they were when the job began
	epoch     uint64          // of the cluster, to prepare under

	cancel context.CancelFunc

	// Guarded by m.mu.
	phase    string
	at       position
	rebuilds bool // its slot has no member to copy from
}

// position is how far a move has come. It outlives its job in memory, so that one that
// failed goes on there (B6).
type position struct {
	began    time.Time
	after    object.BlobID // blobs up to this one are done
	bytes    int64         // of them
	finished bool          // there are no others
}

// total estimates the bytes of the shard: hashes are spread evenly, and blobs come in their order.
func (p *position) total() int64 {
	if share := float64(p.after.Hash()) / (1 << 64); !p.finished && share > 0 {
		return max(p.bytes, int64(min(float64(p.bytes)/share, math.MaxInt64/2)))
	}
	return p.bytes
}

const phaseEnding = "ending"

// volumeRows are the volumes of a layout.
type volumeRows []*metapb.VolumeRow

// row returns a volume's row. One that the layout lacks counts as removed.
func (rows volumeRows) row(volume uint32) *metapb.VolumeRow {
	if i := slices.IndexFunc(rows, func(v *metapb.VolumeRow) bool { return v.Number == volume }); i >= 0 {
		return rows[i]
	}
	return &metapb.VolumeRow{Number: volume, State: meta.VolumeRemoved}
}

func (rows volumeRows) state(volume uint32) uint32 { return rows.row(volume).State }

// mayReturn reports whether a volume that does not answer may be back soon.
func (rows volumeRows) mayReturn(volume uint32) bool { return rows.state(volume) < meta.VolumeOut }

var errPaused = errs.E("rebalance.job", errs.Unavailable, "moves are paused")

// checkPaused is errPaused when moves are paused.
func (m *Mover) checkPaused() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.paused {
		return errPaused
	}
	return nil
}

// run does what is left of the move; after an error it can be done again, by any leader.
func (j *job) run(ctx context.Context) (err error) {
	ctx, span := tracing.StartRoot(ctx, "rebalance.move")
	defer func() { span.Int("minikv.shard", int64(j.row.Shard)).End(err) }()
	j.setPhase("waiting for the epoch")
	sources, err := j.fence(ctx)
	if err != nil {
		return err
	}
	if err := j.checkSources(ctx, sources); err != nil {
		return err
	}
	j.setPhase("copying")
	if err := j.copyAll(ctx, sources); err != nil {
		return err
	}
	j.setPhase(phaseEnding)
	j.m.mu.Lock()
	for _, v := range j.row.Joining { // before the flip, so that every plan counts these bytes
		j.m.receipts = append(j.m.receipts, receipt{v, j.at.bytes, j.m.cfg.Clock.Now()})
	}
	j.m.mu.Unlock()
	if err := j.checkNoRestart(); err != nil {
		return err
	}
	return j.flip(ctx)
}

// targets are the volumes that must have everything before the move ends: those that join. If none
// joins, others leave without a replacement, and the targets are those that stay (B7).
func (j *job) targets() []uint32 {
	if len(j.row.Joining) > 0 {
		return j.row.Joining
	}
	return meta.Next(j.row)
}

// leaving are the members that the move replaces or gives up.
func (j *job) leaving() []uint32 {
	return slices.DeleteFunc(slices.Clone(j.row.Leaving), func(v uint32) bool { return !slices.Contains(j.row.Members, v) })
}

func (j *job) setPhase(phase string) {
	j.m.mu.Lock()
	j.phase = phase
	j.m.mu.Unlock()
}

// checkNoRestart refuses to go on when a target has started since the first copy. What it had not
// synced is gone, so everything must be looked at again.
func (j *job) checkNoRestart() error {
	j.m.mu.Lock()
	defer j.m.mu.Unlock()
	for _, v := range j.targets() {
		if j.m.startedSince(v, j.at.began) {
			j.at = position{}
			return errs.E("rebalance.job", errs.Unavailable, "volume %d has restarted during the move", v)
		}
	}
	return nil
}

// fence has the replicas acknowledge the move's epoch (B2). It returns the members that did: enough
// of them to meet every write quorum, or all that were not declared lost (B10). A slot can do
// without its member.
func (j *job) fence(ctx context.Context) ([]uint32, error) {
	ctx, cancel := context.WithTimeout(ctx, fenceTimeout)
	defer cancel()
	all, must := slices.Concat(j.row.Members, j.row.Joining), j.targets()
	failed := make([]error, len(all))
	var wg sync.WaitGroup
	for i, v := range all {
		if !j.m.cfg.Up(v) {
			failed[i] = errs.E("rebalance.fence", errs.Unavailable, "volume %d is down", v)
			continue
		}
		wg.Go(func() { failed[i] = j.m.volumes.Fence(ctx, v, j.row.Shard, j.pool.Shards, j.row.Epoch) })
	}
	wg.Wait()
	var acknowledged []uint32
	var worst error
	for i, v := range all {
		switch {
		case failed[i] == nil && i < len(j.row.Members):
			acknowledged = append(acknowledged, v)
		case failed[i] == nil:
		case slices.Contains(must, v) || errs.Is(failed[i], errs.StaleShardEpoch):
			return nil, errs.Wrap("rebalance.fence", failed[i])
		default:
			worst = failed[i]
		}
	}
	if j.slot != nil {
		return acknowledged, nil
	}
	if len(acknowledged) < listsNeeded(len(j.row.Members)) && !j.othersDeclaredLost(acknowledged) || len(acknowledged) > lists.SourcesMax {
		return nil, errs.WrapKind("rebalance.fence", errs.Unavailable, worst)
	}
	return acknowledged, nil
}

// checkSources refuses to copy when a member does not answer and each of the others is known to
// lack blobs. They may lack the same ones, and then no list names these. Repair brings them once
// that member is back. A member that lacks nothing lists everything. If no member is left to wait
// for, the joining volumes get missing rows for the blobs that no list names.
func (j *job) checkSources(ctx context.Context, sources []uint32) error {
	if j.slot != nil {
		return nil
	}
	missing, err := j.m.missingCounts(ctx)
	if err != nil {
		return errs.Wrap("rebalance.complete", err)
	}
	of := missing[j.row.Shard]
	if slices.ContainsFunc(sources, func(v uint32) bool { return of[v] == 0 }) {
		return nil
	}
	if len(sources) == len(j.row.Members) || j.othersDeclaredLost(sources) {
		return j.reportUnlisted(ctx, sources)
	}
	return errs.E("rebalance.complete", errs.Unavailable, "all reachable replicas lack blobs that the unreachable ones may have")
}

// copyAll brings what the sources list to the targets, page by page and batch by batch, from where
// an earlier job ended.
func (j *job) copyAll(ctx context.Context, sources []uint32) error {
	if j.at.finished {
		return nil
	}
	union := lists.New(j.at.after, listPage)
	for _, v := range sources {
		if err := union.Add(ctx, j.reader(v, j.row.Shard)); err != nil {
			return errs.Wrap("rebalance.list", err)
		}
	}
	if j.slot != nil {
		if err := j.listSiblings(ctx, union, sources); err != nil {
			return err
		}
	}
	for {
		batch, err := nextBatch(ctx, union)
		if err != nil {
			return errs.Wrap("rebalance.list", err)
		}
		for _, v := range j.targets() {
			if err := j.copyBatch(ctx, v, sources, batch); err != nil {
				return err
			}
		}
		j.advance(batch)
		if len(batch) == 0 {
			return nil
		}
	}
}

// nextBatch is empty at the end.
func nextBatch(ctx context.Context, union *lists.Merge) (batch []lists.Blob, err error) {
	size := int64(0)
	for len(batch) < batchBlobs && size < batchBytes {
		b, ok, err := union.Next(ctx)
		if err != nil {
			return nil, err
		}
		if !ok {
			break
		}
		batch = append(batch, b)
		size += b.Length
	}
	return batch, nil
}

// advance notes that a batch is done; after an empty one nothing is left.
func (j *job) advance(batch []lists.Blob) {
	j.m.mu.Lock()
	defer j.m.mu.Unlock()
	j.at.finished = len(batch) == 0
	before := j.at.bytes
	for i := range batch {
		j.at.after = batch[i].ID
		j.at.bytes += batch[i].Length
	}
	j.m.work.add(j.m.cfg.Clock.Now(), j.at.bytes-before)
}

// reader reads what a volume lists of a shard.
func (j *job) reader(volume, shard uint32) lists.Read {
	return func(ctx context.Context, after object.BlobID, limit int) ([]object.BlobInfo, error) {
		ctx, cancel := context.WithTimeout(ctx, listTimeout)
		defer cancel()
		return j.m.volumes.ListShard(ctx, volume, shard, j.pool.Shards, after, limit)
	}
}

// copyBatch has a target get the blobs of a batch that are worth it, also those that it lists
// already: Fetch reads what it has, and replaces what is bad (B1).
func (j *job) copyBatch(ctx context.Context, to uint32, sources []uint32, batch []lists.Blob) error {
	classes, err := j.classify(ctx, batch)
	if err != nil {
		return err
	}
	size, slow := int64(0), j.m.Slow()
	var wants []object.Want
	for i, x := range batch {
		if classes[i] == blobDead {
			continue
		}
		size += x.Length
		// A copy of an undecided blob must not have an older epoch than the write. The horizon
		// would pass the copy first, and the volume would drop it, although it may have confirmed a
		// write that can still be decided.
		epochs := object.Epochs{Cluster: max(j.epoch, x.Epoch), Shard: j.row.Epoch}
		want := object.Want{ID: x.ID, Length: x.Length, Epochs: epochs, Replacing: j.replacing}
		if j.slot != nil {
			want.From, want.Siblings = j.pieceSources(x, sources), j.slot.siblings
		} else {
			want.From = j.sourcesOf(x, sources, slow)
		}
		wants = append(wants, want)
	}
	if len(wants) == 0 {
		return nil
	}
	if err := j.m.paceOf(j, sources).Wait(ctx, size, j.m.checkPaused); err != nil {
		return err
	}
	fctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	got, err := j.m.volumes.Fetch(fctx, to, wants)
	cancel()
	if err != nil {
		return errs.Wrap("rebalance.copy", err)
	}
	if len(got) != len(wants) {
		return errs.E("rebalance.copy", errs.Other, "%d outcomes of %d blobs", len(got), len(wants))
	}
	return j.checkFetched(ctx, sources, batch, wants, got)
}

// sourcesOf are the volumes that have the blob. Which one comes first depends on the blob, so that
// load spreads, and it is not a slow one.
func (j *job) sourcesOf(x lists.Blob, sources, slow []uint32) []uint32 {
	var out []uint32
	first := int(x.ID.Hash() >> 32 % uint64(len(sources)))
	for i := range sources {
		k := (first + i) % len(sources)
		if x.From>>k&1 != 0 {
			out = append(out, sources[k])
		}
	}
	if i := slices.IndexFunc(out, func(v uint32) bool { return !slices.Contains(slow, v) }); i > 0 {
		out[0], out[i] = out[i], out[0]
	}
	return out
}

// checkFetched takes the outcomes in. A blob that failed and is still alive keeps the move from
// ending. One that was undecided does not: if it is decided later, the joining volume gets a
// missing row. Neither does a piece that cannot be rebuilt, or a blob that the last replicas cannot
// give.
func (j *job) checkFetched(ctx context.Context, sources []uint32, batch []lists.Blob, wants []object.Want, got []object.Fetched) error {
	var failed []lists.Blob
	var causes []*object.Fetched
	copied := int64(0)
	for i, g := range got {
		switch {
		case g.Outcome == object.FetchCopied:
			copied += wants[i].Length
		case g.Outcome == object.FetchHad:
		default:
			k := slices.IndexFunc(batch, func(x lists.Blob) bool { return x.ID == wants[i].ID })
			failed, causes = append(failed, batch[k]), append(causes, &got[i])
		}
	}
	j.m.recordCopied(j.row.Shard, copied)
	if len(failed) == 0 {
		return nil
	}
	classes, err := j.classify(ctx, failed)
	if err != nil {
		return err
	}
	var hopeless []object.BlobID
	for i, f := range causes {
		switch {
		case classes[i] != blobAlive:
		case j.unrecoverable(f, sources):
			hopeless = append(hopeless, failed[i].ID)
		case errs.Is(f.Err, errs.StorageFull):
			return errs.Wrap("rebalance.copy", f.Err)
		default:
			return errs.WrapKind("rebalance.copy", errs.Unavailable, f.Err)
		}
	}
	if j.slot != nil {
		return j.reportMissing(ctx, hopeless, j.row.Joining)
	}
	return j.reportMissing(ctx, hopeless, slices.Concat(sources, j.row.Joining))
}

// unrecoverable reports whether a blob could be neither copied nor rebuilt, and no volume that may
// have it is worth waiting for (B9, B10).
func (j *job) unrecoverable(f *object.Fetched, sources []uint32) bool {
	if j.slot != nil {
		return !f.Own && !j.slot.silent && !slices.ContainsFunc(f.Away, j.volumes.mayReturn)
	}
	return !f.Own && len(f.Away) == 0 && j.replacesLost() && j.othersDeclaredLost(sources)
}

// blobClass of a blob to the volume that joins.
type blobClass uint8

const (
	blobDead      blobClass = iota // of no run, or of a dying one
	blobUndecided                  // its decision may be on its way
	blobAlive                      // alive
)

// classify asks what the blobs are worth.
func (j *job) classify(ctx context.Context, blobs []lists.Blob) ([]blobClass, error) {
	var bases [][]byte
	place := map[object.RunBase]int{}
	for i := range blobs {
		base := blobs[i].ID.Run()
		if _, known := place[base]; !known {
			place[base] = len(bases)
			bases = append(bases, base[:])
		}
	}
	a, err := j.m.metadata.Read(ctx, &metapb.Query{Q: &metapb.Query_RunStates{RunStates: &metapb.RunStatesQuery{Bases: bases}}})
	if err != nil {
		return nil, errs.Wrap("rebalance.worth", err)
	}
	r := a.GetRunStates()
	if len(r.GetStates()) != len(bases) {
		return nil, errs.E("rebalance.worth", errs.Other, "%d states of %d runs", len(r.GetStates()), len(bases))
	}
	out := make([]blobClass, len(blobs))
	for i := range blobs {
		s := r.States[place[blobs[i].ID.Run()]]
		_, of := layout.Position(s.Ranges, blobs[i].ID)
		switch {
		case s.State == meta.RunAlive && of:
			out[i] = blobAlive
		case s.State == meta.RunNone && blobs[i].Epoch >= r.Horizon:
			out[i] = blobUndecided
		}
	}
	return out, nil
}
