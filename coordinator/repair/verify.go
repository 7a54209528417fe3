package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"minikv/coordinator/meta"
	"minikv/coordinator/upkeep"
	"minikv/internal/digest"
	"minikv/internal/errs"
	"minikv/internal/meta/metaquery"
	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/internal/throttle"
	"minikv/proto/metapb"
)

// Limits of a verification.
const (
	auditRows   = 500
	strayPage   = 4096
	problemText = 200 // the most bytes of a row's name that a Problem includes

	// These limit the checksums and parity pieces that the volumes compute at once.
	windowChecks = 64
	windowBytes  = 32 << 20
)

// VerifyOptions configures a verification.
type VerifyOptions struct {
	Deep bool
	Rate int64 // bytes per second that a deep check reads; 0 or less means no limit
	// Repair makes the volumes clear their reports of damaged segments, if no needed data is lost.
	Repair bool
}

// Problem is one finding of a verification.
type Problem struct {
	// Kind is "missing", "damaged", "of another length", "dangling", "checksum", "lost", "refused" or
	// "unchecked".
	Kind   string
	Blob   string // set if the problem concerns a replica
	Volume uint32 // set if the problem concerns a replica or a volume
	Text   string // describes a problem that does not concern one replica
}

// Verified holds the counts of a verification so far.
type Verified struct {
	Phase string // "references", "replicas" or "strays"; empty at the end
	Walked
	Objects, Parts int64 // object and part rows that reference data
	// Dangling counts the broken references of object and part rows, such as to a run that is not
	// alive, or to inline data that is missing or damaged.
	Dangling   int64
	Sums       int64 // objects whose checksum was compared with their whole data
	SumsUnread int64 // objects that were partly unreadable, or deleted during the check
	WrongSums  int64
	Held       int64 // blobs found on the volumes
	// Orphans counts the blobs on volumes that belong to no run. They are either about to be
	// published, or left for garbage collection.
	Orphans  int64
	Dying    int64 // blobs on volumes that wait in the deletion queue
	Reported int64 // bad replicas that got a new missing row, and will be repaired
}

// Sound reports whether the store is intact: the verification checked everything, and found no
// problem.
func (v *Verified) Sound() bool {
	return v.Bad == 0 && v.Dangling == 0 && v.WrongSums == 0 && v.Unchecked == 0
}

// Verifier implements "minikv verify". It checks the references within the metadata, and compares
// the metadata with the volumes.
type Verifier struct {
	Metadata upkeep.Metadata
	Volumes  Volumes
	Clock    Clock
	Refused  func(blob object.BlobID, volume uint32) bool // see Queue.Refused; may be nil

	refused  [][]byte // bases of the runs with a refused replica, at most lostRunsMax
	options  VerifyOptions
	problem  func(Problem) error
	progress func(Verified) error
	pace     *throttle.Pace
	checks   *throttle.Ordered
	result   Verified
	answered map[uint32]bool // the volumes that have listed their blobs
}

// Verify checks the whole store once, in bounded memory. It calls problem for each finding, and
// progress periodically. An error from either callback ends the verification.
func (v *Verifier) Verify(ctx context.Context, o VerifyOptions, problem func(Problem) error, progress func(Verified) error) (Verified, error) {
	const op = "repair.Verify"
	v.options = o
	v.problem, v.progress = problem, progress
	v.result = Verified{}
	v.pace, v.answered = throttle.New(v.Clock, o.Rate), map[uint32]bool{}
	v.checks = throttle.NewOrdered(ctx, windowChecks, windowBytes)
	defer v.checks.Close()
	for _, phase := range []struct {
		name string
		run  func(context.Context) error
	}{{"references", v.checkReferences}, {"replicas", v.checkReplicas}, {"strays", v.scanStrays}} {
		v.result.Phase = phase.name
		if err := phase.run(ctx); err != nil {
			return v.result, errs.Wrap(op, err)
		}
	}
	v.result.Phase = ""
	if o.Repair && v.result.Unchecked == 0 {
		return v.result, errs.Wrap(op, v.acknowledge(ctx))
	}
	return v.result, nil
}

// acknowledge makes the volumes clear their reports of damaged segments. By now, every blob of such
// a segment has a missing row, and a source for its repair unless only soft delete keeps the blob.
// acknowledge does nothing while any other data is lost. A volume that is down keeps reporting its
// damage, and the failure of any other volume is returned as an error.
func (v *Verifier) acknowledge(ctx context.Context) error {
	if v.result.Lost > 0 {
		stats, err := metaquery.StatsWith(ctx, v.Metadata.Read, &metapb.StatsQuery{Damage: true})
		// Blobs on volumes that were declared lost have no missing rows, so the metadata may count fewer
		// unreadable blobs than the walk did.
		if d := stats.GetDamage(); err != nil || d.GetMore() || d.GetUnreadable() > 0 || int64(d.GetUnreadableKept()) < v.result.Lost {
			return err
		}
	}
	t, err := readTopology(ctx, v.Metadata)
	if err != nil {
		return err
	}
	var failed []error
	for _, row := range t.Volumes {
		if row.State == meta.VolumeRemoved {
			continue
		}
		call, cancel := context.WithTimeout(ctx, callTimeout)
		_, err := v.Volumes.Check(call, row, object.Check{Acknowledge: true})
		cancel()
		if err != nil && v.answered[row.Number] {
			failed = append(failed, fmt.Errorf("volume %d could not clear its report of damaged segments: %w", row.Number, err))
		}
	}
	return cmp.Or(ctx.Err(), errors.Join(failed...))
}

// checkReferences checks that all runs that objects reference are alive. A deep verification also
// checks whole-object checksums against the data.
func (v *Verifier) checkReferences(ctx context.Context) error {
	q := &metapb.AuditQuery{Limit: auditRows, Sums: v.options.Deep}
	for {
		a, err := v.Metadata.Read(ctx, &metapb.Query{Q: &metapb.Query_Audit{Audit: q}})
		if err != nil {
			return err
		}
		page := a.GetAudit()
		v.result.Objects += int64(page.GetObjects())
		v.result.Parts += int64(page.GetParts())
		for _, d := range page.GetDangling() {
			v.result.Dangling++
			if err := v.problem(Problem{Kind: "dangling", Text: truncateName(d.Row) + ": " + d.What}); err != nil {
				return err
			}
		}
		if err := v.checkWholeSums(ctx, page.GetSums()); err != nil {
			return err
		}
		if err := v.progress(v.result); err != nil {
			return err
		}
		if q.After = page.GetNext(); len(q.After) == 0 {
			return ctx.Err()
		}
	}
}

func truncateName(s string) string { return s[:min(len(s), problemText)] }

// checkWholeSums compares the stored checksums of a page of objects with those of their data.
func (v *Verifier) checkWholeSums(ctx context.Context, sums []*metapb.WholeSum) error {
	if len(sums) == 0 {
		return nil
	}
	t, err := readTopology(ctx, v.Metadata)
	if err != nil {
		return err
	}
	for _, s := range sums {
		if err := v.startWholeSum(ctx, t, s); err != nil {
			return err
		}
	}
	if err := v.checks.Wait(); err != nil {
		return err
	}
	return ctx.Err()
}

// wholeSum joins the checksums of an object's blobs, in their order.
type wholeSum struct {
	stored *metapb.WholeSum
	want   digest.Checksum
	joiner *digest.Joiner
	unread bool // no replica has given the checksum of some blob
}

// startWholeSum starts a check for each blob of an object, and a last one that compares the result.
func (v *Verifier) startWholeSum(ctx context.Context, t *topology, s *metapb.WholeSum) error {
	algorithm := digest.Algorithm(s.Checksum.GetAlgorithm())
	want, err := digest.New(algorithm, s.Checksum.GetValue())
	if err != nil {
		return v.wrongSum(s, err.Error())
	}
	j, err := digest.NewJoiner(algorithm, digest.FullObject)
	if err != nil {
		return v.wrongSum(s, err.Error())
	}
	whole := &wholeSum{stored: s, want: want, joiner: j}
	for id, length := range layout.Stored(s.Run) {
		if whole.unread {
			break
		}
		if err := v.pace.Wait(ctx, int64(length), nil); err != nil {
			return err
		}
		err := v.checks.Go(int64(length), func(ctx context.Context) func() error {
			sum, ok := v.currentBlobSum(ctx, t, id, length, algorithm)
			return func() error { return v.addBlobSum(whole, sum, length, ok) }
		})
		if err != nil {
			return err
		}
	}
	return v.checks.Go(0, func(context.Context) func() error {
		return func() error { return v.compareWholeSum(whole) }
	})
}

func (v *Verifier) addBlobSum(whole *wholeSum, sum digest.Checksum, length uint32, ok bool) error {
	if !ok {
		whole.unread = true
		return nil
	}
	v.result.Bytes += int64(length)
	if err := whole.joiner.Add(sum, uint64(length)); err != nil {
		return err
	}
	return v.progress(v.result)
}

func (v *Verifier) compareWholeSum(whole *wholeSum) error {
	if whole.unread {
		v.result.SumsUnread++
		return nil
	}
	v.result.Sums++
	if got := whole.joiner.Checksum(); got != whole.want {
		return v.wrongSum(whole.stored, fmt.Sprintf("its data has %s %s, not %s", got.Algorithm, got, whole.want))
	}
	return nil
}

// currentBlobSum is blobSum, but also finds a blob whose shard has moved since t was read.
func (v *Verifier) currentBlobSum(ctx context.Context, t *topology, id object.BlobID, length uint32, a digest.Algorithm) (digest.Checksum, bool) {
	if sum, ok := v.blobSum(ctx, t, id, length, a); ok {
		return sum, true
	}
	now, err := readTopology(ctx, v.Metadata)
	if err != nil || now.shard(id).GetEpoch() == t.shard(id).GetEpoch() {
		return digest.Checksum{}, false
	}
	return v.blobSum(ctx, now, id, length, a)
}

func (v *Verifier) wrongSum(s *metapb.WholeSum, text string) error {
	v.result.WrongSums++
	return v.problem(Problem{Kind: "checksum", Text: truncateName(s.Row) + ": " + text})
}

// blobSum returns the checksum of a blob, from the first replica that has it intact.
func (v *Verifier) blobSum(ctx context.Context, t *topology, id object.BlobID, length uint32, a digest.Algorithm) (digest.Checksum, bool) {
	for _, number := range t.sources(id, 0, anyVolume) {
		call, cancel := context.WithTimeout(ctx, callTimeout)
		got, err := v.Volumes.Check(call, t.volumes[number], object.Check{
			IDs: []object.BlobID{id}, Lengths: []uint32{length}, Deep: true, Algorithm: uint8(a),
		})
		cancel()
		if err != nil || len(got.Verdicts) != 1 || got.Verdicts[0] != object.Good || len(got.Sums) != 1 {
			continue
		}
		if sum, err := digest.New(a, got.Sums[0]); err == nil {
			return sum, true
		}
	}
	return digest.Checksum{}, false
}

// checkReplicas checks every replica of every live blob, and then reports the objects that are lost
// or cannot be repaired.
func (v *Verifier) checkReplicas(ctx context.Context) error {
	w := &Walker{Metadata: v.Metadata, Volumes: v.Volumes, Clock: v.Clock, Rate: v.options.Rate}
	if v.options.Deep {
		w.stripe = v.paritySampler()
	}
	read := v.result.Bytes
	report := func(bad []Finding) error { return v.reportFindings(ctx, bad) }
	progress := func(did Walked) error {
		v.result.Walked = did
		v.result.Bytes += read
		return v.progress(v.result)
	}
	w.withinPage = func(did Walked) { _ = progress(did) } // An error recurs at the end of the page.
	_, err := w.Walk(ctx, Scope{Deep: v.options.Deep}, report, progress)
	if err != nil {
		return err
	}
	if err := v.checks.Wait(); err != nil {
		return err
	}
	if err := v.nameObjects(ctx, w.lostRuns, "lost", "too few replicas or pieces are left"); err != nil {
		return err
	}
	return v.nameObjects(ctx, v.refused, "refused", "it cannot be repaired, because a volume has deleted its data since the restored backup")
}

// reportFindings passes bad replicas to the problem callback, and writes missing rows for them, so
// that the status shows them until they are repaired.
func (v *Verifier) reportFindings(ctx context.Context, bad []Finding) error {
	for _, f := range bad {
		if v.Refused != nil && v.Refused(f.Blob, f.Volume) {
			v.refused = withRunOf(v.refused, f.Blob)
		}
		if err := v.problem(Problem{Kind: f.Verdict.String(), Blob: f.Blob.String(), Volume: f.Volume}); err != nil {
			return err
		}
	}
	n, err := ReportFindings(ctx, v.Metadata, bad)
	v.result.Reported += int64(n)
	return err
}

// scanStrays lists the blobs of all volumes, and counts those that are not alive.
func (v *Verifier) scanStrays(ctx context.Context) error {
	t, err := readTopology(ctx, v.Metadata)
	if err != nil {
		return err
	}
	for _, row := range t.Volumes {
		// A removed volume's disk may still be running, but the store no longer deletes anything there.
		if row.State == meta.VolumeRemoved {
			continue
		}
		if err := v.straysOf(ctx, row); err != nil {
			return err
		}
		if v.options.Deep && v.answered[row.Number] && v.result.Unchecked == 0 {
			if err := v.checkSegmentFiles(ctx, row); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkSegmentFiles sends a volume a deep check without blobs. The volume then looks for deleted
// segment files, and verifies the headers of the segments that it will write to. This is needed
// because the walk sends no check to a volume that has no replicas.
func (v *Verifier) checkSegmentFiles(ctx context.Context, row *metapb.VolumeRow) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	_, err := v.Volumes.Check(ctx, row, object.Check{Deep: true})
	if err == nil {
		return nil
	}
	v.result.Unchecked++
	text := fmt.Sprintf("the segment files of volume %d: %s", row.Number, errs.Plain(err))
	return v.problem(Problem{Kind: "unchecked", Volume: row.Number, Text: text})
}

func (v *Verifier) straysOf(ctx context.Context, row *metapb.VolumeRow) error {
	var after object.BlobID
	for {
		call, cancel := context.WithTimeout(ctx, callTimeout)
		page, err := v.Volumes.List(call, row, after, strayPage)
		cancel()
		if err != nil {
			// The walk has already counted the replicas of an unreachable volume as unchecked.
			return ctx.Err()
		}
		v.answered[row.Number] = true
		if err := v.countStrays(ctx, page); err != nil {
			return err
		}
		if err := v.progress(v.result); err != nil {
			return err
		}
		if len(page) < strayPage {
			return nil
		}
		after = page[len(page)-1].ID
	}
}

func (v *Verifier) countStrays(ctx context.Context, page []object.BlobInfo) error {
	q := &metapb.RunStatesQuery{}
	place := map[object.RunBase]int{}
	for i := range page {
		base := page[i].ID.Run()
		if _, ok := place[base]; !ok {
			place[base] = len(q.Bases)
			q.Bases = append(q.Bases, base[:])
		}
	}
	if len(page) == 0 {
		return nil
	}
	a, err := v.Metadata.Read(ctx, &metapb.Query{Q: &metapb.Query_RunStates{RunStates: q}})
	if err != nil {
		return err
	}
	states := a.GetRunStates().GetStates()
	if len(states) != len(q.Bases) {
		return errs.E("repair.strays", errs.Other, "%d states of %d runs", len(states), len(q.Bases))
	}
	for i := range page {
		v.result.Held++
		s := states[place[page[i].ID.Run()]]
		switch {
		case s.State == meta.RunDying:
			v.result.Dying++
		case s.State != meta.RunAlive || !livenessOf(page[i].ID, s).alive:
			v.result.Orphans++
		}
	}
	return nil
}
