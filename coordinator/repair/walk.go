package repair

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"time"

	"minikv/coordinator/meta"
	"minikv/coordinator/upkeep"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/internal/throttle"
	"minikv/proto/metapb"
)

// Limits of a walk.
const (
	walkRuns    = 1000
	walkBlobs   = 8192     // a page of runs ends once they have this many blobs
	deepBytes   = 16 << 20 // in one deep check
	deepBlobs   = 1024
	callTimeout = time.Minute

	lostRunsMax = 10000 // the most lost runs whose objects a verification names
)

// Scope selects the replicas that a walk checks.
type Scope struct {
	// Volume, if not 0, limits the walk to this volume's replicas. The walk then fails if the volume
	// does not respond.
	Volume uint32
	After  []byte // if not nil, only runs with a greater base are checked
	Epoch  uint64 // only runs prepared in this epoch or later are checked
	Deep   bool   // read and verify all bytes
}

// Finding is a replica that is missing or damaged. Its blob was still alive, and its volume still a
// member of the shard, after the volume had responded.
type Finding struct {
	Blob    object.BlobID
	Volume  uint32
	Verdict object.Verdict
}

// Walked holds the counts of a walk so far.
type Walked struct {
	Runs, Blobs int64
	Replicas    int64 // replicas that were checked
	Bytes       int64 // bytes that deep checks have read
	Unchecked   int64 // replicas on volumes that did not respond
	Bad         int64 // missing or damaged replicas
	Lost        int64 // blobs without an intact replica or enough intact pieces
}

// Walker goes through the live runs in the metadata, page by page, and checks that the volumes have
// their blobs.
type Walker struct {
	Metadata upkeep.Metadata
	Volumes  Volumes
	Clock    Clock
	Rate     int64 // bytes per second of a deep walk; 0 or less means no limit

	// stripe, if set, is called with the first piece of each stripe.
	stripe func(ctx context.Context, t *topology, id object.BlobID, length uint32) error
	// volumesToCheck, if set, returns the volumes on which the blobs of a shard are checked, instead
	// of its members.
	volumesToCheck func(*metapb.ShardRow) []uint32
	// tally, if set, is called with the verdicts of each page, and the walk reports no findings.
	tally func(map[uint32]*volumeCheck)
	// withinPage, if set, is called after each call to a volume, because a deep check of one page
	// can take hours.
	withinPage func(Walked)

	lostRuns [][]byte // bases of runs with a lost blob, at most lostRunsMax
	scope    Scope
	pace     *throttle.Pace
	found    func([]Finding) error
	progress func(Walked) error
	failures map[uint32]int // consecutive failed checks, by volume
	totals   Walked
	done     []byte // the base of the last run that is done, for resuming the walk
}

// Walk checks all live runs in the scope once. It calls found with the findings of each page, and
// progress after each page. An error from either callback ends the walk. The replicas on a volume
// that does not respond are counted as unchecked.
func (w *Walker) Walk(ctx context.Context, s Scope, found func([]Finding) error, progress func(Walked) error) (Walked, error) {
	const op = "repair.Walk"
	w.scope = s
	w.found, w.progress = found, progress
	w.pace = throttle.New(w.Clock, w.Rate)
	w.failures = map[uint32]int{}
	w.totals = Walked{}
	w.done = s.After
	q := &metapb.RunsQuery{Limit: walkRuns, Blobs: walkBlobs, Epoch: s.Epoch, After: s.After}
	for {
		a, err := w.Metadata.Read(ctx, &metapb.Query{Q: &metapb.Query_Runs{Runs: q}})
		if err != nil {
			return w.totals, errs.Wrap(op, err)
		}
		page := a.GetRuns()
		if err := w.checkPage(ctx, page.GetRuns()); err != nil {
			return w.totals, errs.Wrap(op, err)
		}
		if s.Volume != 0 && w.failures[s.Volume] > 0 {
			return w.totals, errs.E(op, errs.Unavailable, "volume %d is unreachable", s.Volume)
		}
		if err := progress(w.totals); err != nil {
			return w.totals, err
		}
		if q.After = page.GetNext(); len(q.After) == 0 {
			return w.totals, nil
		}
		w.done = q.After
	}
}

// volumeCheck holds the blobs of one page that a volume should have, and the volume's verdicts on
// them.
type volumeCheck struct {
	declaredLost bool // the volume is given up, so its unchecked blobs count as lost
	ids          []object.BlobID
	lengths      []uint32
	verdicts     []object.Verdict // shorter than ids if the volume stopped responding
	// checked, if set, is called with the number and size of the blobs of each call.
	checked func(blobs int, bytes int64)
}

// checkPage checks the blobs of a page of runs on all their volumes.
func (w *Walker) checkPage(ctx context.Context, runs []*metapb.Run) error {
	if len(runs) == 0 {
		return ctx.Err()
	}
	t, err := readTopology(ctx, w.Metadata)
	if err != nil {
		return err
	}
	// Group the blobs by volume, so that each volume is asked in batches.
	by := map[uint32]*volumeCheck{}
	for _, r := range runs {
		w.totals.Runs++
		for id, length := range layout.Stored(r) {
			// Slot 0 stands for its stripe, so that each stripe is counted and checked once.
			if id.Slot() == 0 {
				w.totals.Blobs++
			}
			if id.Coded() && id.Slot() == 0 && w.stripe != nil {
				if err := w.stripe(ctx, t, id, length); err != nil {
					return err
				}
			}
			asked := t.shard(id).Members
			if w.volumesToCheck != nil {
				asked = w.volumesToCheck(t.shard(id))
			}
			for _, v := range asked {
				if t.volumes[v] == nil || (w.scope.Volume != 0 && v != w.scope.Volume) {
					continue
				}
				if by[v] == nil {
					by[v] = &volumeCheck{declaredLost: meta.DeclaredLost(t.volumes[v])}
				}
				by[v].ids, by[v].lengths = append(by[v].ids, id), append(by[v].lengths, length)
			}
		}
	}
	if err := w.checkVolumes(ctx, t, by); err != nil {
		return err
	}
	if w.tally != nil { // a search only counts the copies, and reports no findings
		w.tally(by)
		return nil
	}
	return w.processVerdicts(ctx, t, by)
}

// checkVolumes has all volumes check their blobs concurrently, and updates the totals.
func (w *Walker) checkVolumes(ctx context.Context, t *topology, by map[uint32]*volumeCheck) error {
	var wg sync.WaitGroup
	var mu sync.Mutex // guards failed and w.totals
	failed := map[uint32]bool{}
	count := func(blobs int, bytes int64) {
		mu.Lock()
		defer mu.Unlock()
		w.totals.Replicas += int64(blobs)
		if w.scope.Deep {
			w.totals.Bytes += bytes
		}
		if w.withinPage != nil {
			w.withinPage(w.totals)
		}
	}
	for v, e := range by {
		e.checked = count
		wg.Go(func() {
			ok := w.checkVolume(ctx, t.volumes[v], e)
			mu.Lock()
			failed[v] = !ok
			mu.Unlock()
		})
	}
	wg.Wait()
	for v, e := range by {
		w.totals.Unchecked += int64(len(e.ids) - len(e.verdicts))
		if failed[v] {
			w.failures[v]++
		} else {
			w.failures[v] = 0
		}
	}
	return ctx.Err()
}

// failuresMax is the number of consecutive failures after which a walk skips a volume.
const failuresMax = 3

func (w *Walker) checkVolume(ctx context.Context, at *metapb.VolumeRow, e *volumeCheck) bool {
	return w.failures[at.Number] < failuresMax && e.check(ctx, w.Volumes, at, w.scope.Deep, w.pace)
}

// check collects a volume's verdicts, and reports whether the volume returned all of them. limit,
// if not nil, limits the rate of deep checks.
func (e *volumeCheck) check(ctx context.Context, volumes Volumes, at *metapb.VolumeRow, deep bool, limit *throttle.Pace) bool {
	for len(e.verdicts) < len(e.ids) {
		from, to := len(e.verdicts), len(e.verdicts)
		var bytes int64
		for to < len(e.ids) && to-from < object.CheckBlobsMax {
			if deep && to > from && (to-from == deepBlobs || bytes+int64(e.lengths[to]) > deepBytes) {
				break
			}
			bytes += int64(e.lengths[to])
			to++
		}
		if deep && limit != nil && limit.Wait(ctx, bytes, nil) != nil {
			return false
		}
		call, cancel := context.WithTimeout(ctx, callTimeout)
		got, err := volumes.Check(call, at, object.Check{IDs: e.ids[from:to], Lengths: e.lengths[from:to], Deep: deep})
		cancel()
		if err != nil || len(got.Verdicts) != to-from {
			return false
		}
		e.verdicts = append(e.verdicts, got.Verdicts...)
		if e.checked != nil {
			e.checked(to-from, bytes)
		}
	}
	return true
}

// processVerdicts counts the lost blobs of a page, and passes its missing and damaged replicas to
// the found callback. It ignores blobs that were deleted or moved during the check.
func (w *Walker) processVerdicts(ctx context.Context, t *topology, by map[uint32]*volumeCheck) error {
	suspects := findingsOf(by)
	var gone []Finding
	if w.scope.Volume == 0 {
		gone = piecesOnLostVolumes(by)
	}
	for _, some := range []*[]Finding{&suspects, &gone} {
		if len(*some) == 0 {
			continue
		}
		var err error
		if *some, err = confirm(ctx, w.Metadata, *some); err != nil {
			return err
		}
	}
	w.totals.Bad += int64(len(suspects))
	for _, id := range w.confirmLost(ctx, t, lostOf(slices.Concat(suspects, gone), by), by) {
		w.totals.Lost++
		w.lostRuns = withRunOf(w.lostRuns, id)
	}
	if len(suspects) == 0 {
		return nil
	}
	return w.found(suspects)
}

// findingsOf returns the replicas that their volumes have called missing or damaged.
func findingsOf(by map[uint32]*volumeCheck) (bad []Finding) {
	for v, e := range by {
		for i, verdict := range e.verdicts {
			if verdict != object.Good {
				bad = append(bad, Finding{e.ids[i], v, verdict})
			}
		}
	}
	return bad
}

// withRunOf adds the base of a blob's run to a set of at most lostRunsMax.
func withRunOf(runs [][]byte, id object.BlobID) [][]byte {
	base := id.Run()
	if len(runs) == lostRunsMax || slices.ContainsFunc(runs, func(b []byte) bool { return bytes.Equal(b, base[:]) }) {
		return runs
	}
	return append(runs, base[:])
}

// confirmLost searches all volumes for the blobs and stripes that their members lack, and returns
// those that are really lost (R7). It returns none unless every volume that was not declared lost
// responds, and none if the walk is limited to certain volumes.
func (w *Walker) confirmLost(ctx context.Context, t *topology, lacking []object.BlobID, by map[uint32]*volumeCheck) []object.BlobID {
	if w.scope.Volume != 0 || w.volumesToCheck != nil || len(lacking) == 0 {
		return nil
	}
	at := slices.DeleteFunc(slices.Clone(t.Volumes), func(v *metapb.VolumeRow) bool { return v.State == meta.VolumeRemoved })
	at = slices.DeleteFunc(at, func(v *metapb.VolumeRow) bool { return w.failures[v.Number] >= failuresMax && meta.DeclaredLost(v) })
	if slices.ContainsFunc(at, func(v *metapb.VolumeRow) bool { return w.failures[v.Number] >= failuresMax }) {
		return nil
	}
	lengths := map[object.BlobID]uint32{}
	for _, e := range by {
		for i, id := range e.ids {
			lengths[id.Sibling(0)] = e.lengths[i]
		}
	}
	q := object.Check{Deep: w.scope.Deep}
	for _, id := range lacking {
		for slot := range max(1, id.Code().Pieces()) {
			q.IDs, q.Lengths = append(q.IDs, id.Sibling(slot)), append(q.Lengths, lengths[id])
		}
	}
	holders, silent := findCopies(ctx, w.Volumes, at, q)
	for _, v := range silent {
		w.failures[v]++
	}
	silent = slices.DeleteFunc(silent, func(v uint32) bool { return meta.DeclaredLost(t.volumes[v]) })
	found := map[object.BlobID]int{}
	for id := range holders {
		found[id.Sibling(0)]++
	}
	return slices.DeleteFunc(lacking, func(id object.BlobID) bool { return len(silent) > 0 || found[id] >= max(1, id.Code().Data()) })
}

// piecesOnLostVolumes returns the unchecked pieces whose slots are still on volumes that were
// declared lost. A slot stays on such a volume until it is rebuilt, which needs a spare volume.
func piecesOnLostVolumes(by map[uint32]*volumeCheck) (gone []Finding) {
	for v, e := range by {
		for _, id := range e.ids[len(e.verdicts):] {
			if e.declaredLost && id.Coded() {
				gone = append(gone, Finding{id, v, object.Missing})
			}
		}
	}
	return gone
}

// confirm reads the metadata again, and returns the suspects whose blob is still alive and whose
// volume is still a member of its shard.
func confirm(ctx context.Context, m upkeep.Metadata, suspects []Finding) ([]Finding, error) {
	t, err := readTopology(ctx, m)
	if err != nil {
		return nil, err
	}
	ids := make([]object.BlobID, len(suspects))
	for i := range suspects {
		ids[i] = suspects[i].Blob
	}
	known, err := readLiveness(ctx, m, ids)
	if err != nil {
		return nil, err
	}
	bad := suspects[:0]
	for i, f := range suspects {
		if known[i].alive && slices.Contains(t.shard(f.Blob).Members, f.Volume) {
			bad = append(bad, f)
		}
	}
	return bad, nil
}

// lostOf returns the blobs among the findings of which no member can have an intact copy, and the
// first piece of each stripe that cannot have k intact pieces. An unchecked replica is assumed to
// be intact unless its volume was declared lost.
func lostOf(bad []Finding, by map[uint32]*volumeCheck) (lost []object.BlobID) {
	good := map[object.BlobID]int{}
	for _, f := range bad {
		good[f.Blob.Sibling(0)] = 0
	}
	for _, e := range by {
		for i, id := range e.ids {
			mayHave := !e.declaredLost
			if i < len(e.verdicts) {
				mayHave = e.verdicts[i] == object.Good
			}
			if _, suspect := good[id.Sibling(0)]; suspect && mayHave {
				good[id.Sibling(0)]++
			}
		}
	}
	for id, n := range good {
		if n < max(1, id.Code().Data()) {
			lost = append(lost, id)
		}
	}
	return lost
}

// ReportFindings writes missing rows for the findings, and returns the number of rows that were
// new.
func ReportFindings(ctx context.Context, m upkeep.Metadata, bad []Finding) (int, error) {
	total := 0
	for len(bad) > 0 {
		some := bad[:min(len(bad), clearMax)]
		bad = bad[len(some):]
		rows := make([]*metapb.MissingRow, len(some))
		for i := range some {
			rows[i] = some[i].row()
		}
		n, err := Report(ctx, m, rows)
		total += n
		if err != nil {
			return total, err
		}
	}
	return total, nil
}

func (f *Finding) row() *metapb.MissingRow {
	r := &metapb.MissingRow{Blob: f.Blob[:], Volume: f.Volume, Reason: meta.MissingLost}
	if f.Verdict == object.Damaged || f.Verdict == object.OtherLength {
		r.Reason = meta.MissingDamaged
	}
	return r
}
