package rebalance

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"minikv/coordinator/blobmerge"
	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/internal/telemetry/tracing"
	"minikv/proto/metapb"
)

// Limits and timeouts of a job.
const (
	listPage     = 8192 // blobs in one page of a source's list
	batchBlobs   = object.FetchBlobsMax
	batchBytes   = 8 << 20          // a batch may exceed this by one blob
	fenceTimeout = 35 * time.Second // longer than the 30 s that a prepare in flight may take
	listTimeout  = 30 * time.Second
	fetchTimeout = 2 * time.Minute
)

// job carries out the move of one shard after the join: it fences the replicas, copies the blobs,
// and proposes the flip.
type job struct {
	m         *Mover
	row       *metapb.ShardRow
	pool      *metapb.PoolRow // the replicated pool (pool 0)
	slot      *slotMove       // nil for a replicated shard
	replacing bool            // an operator has added a replacement for a leaving volume
	verifies  bool            // the shard does not move; see verify.go
	volumes   volumeRows      // the volume rows when the job began
	epoch     uint64          // the cluster epoch with which the copies are prepared

	cancel context.CancelFunc

	// The following fields are guarded by m.mu.
	phase    string
	at       position
	rebuilds bool // the slot's member is unreachable, so its pieces are rebuilt
}

// position is the progress of a move through the blobs of its shard. The Mover keeps it in memory
// when a job fails, so that the next job resumes there (B6).
type position struct {
	began    time.Time
	after    object.BlobID // all blobs up to and including this one are done
	bytes    int64         // the total size of the blobs that are done
	finished bool          // all blobs of the shard are done
}

// total estimates the size of the shard in bytes. Blobs are listed in the order of their hashes,
// which are evenly distributed, so the last hash shows which fraction is done.
func (p *position) total() int64 {
	if share := float64(p.after.Hash()) / (1 << 64); !p.finished && share > 0 {
		return max(p.bytes, int64(min(float64(p.bytes)/share, math.MaxInt64/2)))
	}
	return p.bytes
}

const phaseEnding = "ending"

// volumeRows holds the volume rows of a layout.
type volumeRows []*metapb.VolumeRow

// row returns a volume's row. A volume that is not in the layout counts as removed.
func (rows volumeRows) row(volume uint32) *metapb.VolumeRow {
	if i := slices.IndexFunc(rows, func(v *metapb.VolumeRow) bool { return v.Number == volume }); i >= 0 {
		return rows[i]
	}
	return &metapb.VolumeRow{Number: volume, State: meta.VolumeRemoved}
}

func (rows volumeRows) state(volume uint32) uint32 { return rows.row(volume).State }

// mayReturn reports whether a volume is neither out nor removed, so that it is worth waiting for if
// it does not respond.
func (rows volumeRows) mayReturn(volume uint32) bool { return rows.state(volume) < meta.VolumeOut }

var errPaused = errs.E("rebalance.job", errs.Unavailable, "moves are paused")

// checkPaused returns errPaused if moves are paused.
func (m *Mover) checkPaused() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.paused {
		return errPaused
	}
	return nil
}

// run performs the rest of the move. After an error, any leader can safely run the move again.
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
	// The receipts are added before the flip, so that every plan counts these bytes.
	for _, v := range j.row.Joining {
		j.m.receipts = append(j.m.receipts, receipt{v, j.at.bytes, j.m.cfg.Clock.Now()})
	}
	j.m.mu.Unlock()
	if err := j.checkNoRestart(); err != nil {
		return err
	}
	_, err = j.flip(ctx, j.replacesLost())
	return err
}

// targets returns the volumes that must have all blobs before the move ends. These are the joining
// volumes or, if the move only removes replicas, the members that stay (B7).
func (j *job) targets() []uint32 {
	if len(j.row.Joining) > 0 {
		return j.row.Joining
	}
	return meta.Next(j.row)
}

// leaving returns the current members that the move replaces or removes.
func (j *job) leaving() []uint32 {
	return slices.DeleteFunc(slices.Clone(j.row.Leaving), func(v uint32) bool { return !slices.Contains(j.row.Members, v) })
}

func (j *job) setPhase(phase string) {
	j.m.mu.Lock()
	j.phase = phase
	j.m.mu.Unlock()
}

// checkNoRestart returns an error if a target volume has restarted since the copy began. The volume
// may have lost blobs that it had not synced, so the position is reset and all blobs are checked
// again.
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

// fence makes the replicas acknowledge the move's shard epoch (B2), and returns the members that
// did. All targets must acknowledge it. So must enough members to intersect every write quorum, or
// else all that were not declared lost (B10). The move of a slot does not need its member.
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
	enough := len(acknowledged) >= listsNeeded(len(j.row.Members)) || j.othersDeclaredLost(acknowledged)
	if !enough || len(acknowledged) > blobmerge.SourcesMax {
		return nil, errs.WrapKind("rebalance.fence", errs.Unavailable, worst)
	}
	return acknowledged, nil
}

// checkSources returns an error if a member is unreachable and every source is known to lack blobs.
// The sources may lack the same blobs, which would then be on no list. Repair restores these blobs
// when the unreachable member is back. One source that lacks nothing is enough, because it lists
// every blob. If there is no member left to wait for, the joining volumes get missing rows for the
// unlisted blobs instead.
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

// copyAll copies the blobs that the sources list to the targets, in batches. It resumes where an
// earlier job of the same move stopped.
func (j *job) copyAll(ctx context.Context, sources []uint32) error {
	if j.at.finished {
		return nil
	}
	union := blobmerge.New(j.at.after, listPage)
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
		batch, err := nextBatch(ctx, union, j.batchBytes())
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

// batchBytes returns the size of a batch that the links of all targets carry in time.
func (j *job) batchBytes() int64 {
	bytes := int64(batchBytes)
	for _, v := range j.targets() {
		bytes = min(bytes, j.m.transfers.BatchBytes(v))
	}
	return bytes
}

// nextBatch returns the next blobs of the merged lists, or an empty batch at their end.
func nextBatch(ctx context.Context, union *blobmerge.Merge, bytesMax int64) (batch []blobmerge.Blob, err error) {
	size := int64(0)
	for len(batch) < batchBlobs && size < bytesMax {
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

// advance moves the job's position past a completed batch. An empty batch marks the copy as
// finished.
func (j *job) advance(batch []blobmerge.Blob) {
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

// reader returns a function that reads pages of a volume's list of the blobs in a shard.
func (j *job) reader(volume, shard uint32) blobmerge.Read {
	return func(ctx context.Context, after object.BlobID, limit int) ([]object.BlobInfo, error) {
		ctx, cancel := context.WithTimeout(ctx, listTimeout)
		defer cancel()
		return j.m.volumes.ListShard(ctx, volume, shard, j.pool.Shards, after, limit)
	}
}

// copyBatch makes a target volume fetch the alive and undecided blobs of a batch. That includes
// blobs that the target already has, because Fetch verifies an existing copy and replaces it if it
// is damaged (B1).
func (j *job) copyBatch(ctx context.Context, to uint32, sources []uint32, batch []blobmerge.Blob) error {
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
		// A copy of an undecided blob must not have an older cluster epoch than the original write.
		// Otherwise the horizon would pass the copy first, and the volume would drop it, although the
		// volume may have confirmed a write that can still be published.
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
	var got []object.Fetched
	err = j.m.transfers.Run(ctx, to, size, func() (err error) {
		ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
		defer cancel()
		got, err = j.m.volumes.Fetch(ctx, to, wants)
		return err
	})
	if err != nil {
		return errs.Wrap("rebalance.copy", err)
	}
	if len(got) != len(wants) {
		return errs.E("rebalance.copy", errs.Other, "%d outcomes of %d blobs", len(got), len(wants))
	}
	return j.checkFetched(ctx, sources, batch, wants, got)
}

// sourcesOf returns the sources that list a blob, in the order in which to try them. The order
// depends on the blob, to spread the load, and a slow volume is first only if all of them are slow.
func (j *job) sourcesOf(x blobmerge.Blob, sources, slow []uint32) []uint32 {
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

// checkFetched processes the outcomes of a Fetch. It returns an error if a blob that is still alive
// could not be copied, which keeps the move from ending. The failure of an undecided blob is
// ignored, because the joining volume gets a missing row if the blob is published later.
// Unrecoverable blobs and pieces get missing rows instead of failing the move.
func (j *job) checkFetched(ctx context.Context, sources []uint32, batch []blobmerge.Blob, wants []object.Want, got []object.Fetched) error {
	var failed []blobmerge.Blob
	var causes []*object.Fetched
	copied := int64(0)
	for i, g := range got {
		switch {
		case g.Outcome == object.FetchCopied:
			copied += wants[i].Length
		case g.Outcome == object.FetchHad:
		default:
			k := slices.IndexFunc(batch, func(x blobmerge.Blob) bool { return x.ID == wants[i].ID })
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
	if j.verifies { // the missing row waits for the volumes that are away
		return !f.Own
	}
	if j.slot != nil {
		return !f.Own && !j.slot.silent && !slices.ContainsFunc(f.Away, j.volumes.mayReturn)
	}
	return !f.Own && len(f.Away) == 0 && j.replacesLost() && j.othersDeclaredLost(sources)
}

// blobClass determines whether a move has to copy a blob.
type blobClass uint8

const (
	blobDead      blobClass = iota // an orphan older than the horizon, or a deleted blob; not copied
	blobUndecided                  // its write may still be published; copied if possible
	blobAlive                      // referenced by the metadata; must be copied
)

// classify reads the states of the blobs' runs from the metadata, and returns the class of each
// blob.
func (j *job) classify(ctx context.Context, blobs []blobmerge.Blob) ([]blobClass, error) {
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
