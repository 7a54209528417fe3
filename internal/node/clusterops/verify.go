package clusterops

import (
	"cmp"
	"context"

	"minikv/coordinator/repair"
	"minikv/coordinator/upkeep"
	"minikv/internal/meta/findings"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

// findingOfKind maps the kinds of problems that create no missing row, and that repair therefore
// cannot fix, to the finding under which they are recorded for the status.
var findingOfKind = map[string]string{"dangling": findings.References, "checksum": findings.Checksums}

func (r repairer) verify(ctx context.Context, q *ops.VerifyRequest, progress ops.Progress) (*ops.VerifyAnswer, error) {
	var metadata *ops.VerifyMetadata
	// The metadata files are checked first, because reading rows from a damaged database table ends
	// the process.
	if q.Deep {
		var err error
		if metadata, err = r.metadata.run(ctx, q, progress); err != nil || metadata.Stopped {
			return &ops.VerifyAnswer{Metadata: metadata}, err
		}
	}
	check := r.checkObjects
	if q.Repair {
		check = r.checkAndRepair
	}
	a, err := check(ctx, q, progress)
	if err != nil {
		return nil, err
	}
	missing, err := r.missing(ctx)
	a.UnderReplicated = int64(missing)
	a.Metadata = metadata
	m := cmp.Or(metadata, new(ops.VerifyMetadata))
	a.Sound = a.Sound && m.Unchecked+m.Damaged+m.Repaired == 0
	unrepaired := a.Lost + a.Dangling + a.WrongSums + a.Unchecked + int64(m.Unchecked+m.Damaged)
	replicasRestored := a.Bad == 0 || (q.Repair && missing == 0)
	a.Repaired = !a.Sound && unrepaired == 0 && replicasRestored
	return a, err
}

// checkAndRepair checks the objects, and waits for the repair of the bad replicas. Data without an
// intact replica may return from a backup, so it is called lost only after that.
func (r repairer) checkAndRepair(ctx context.Context, q *ops.VerifyRequest, progress ops.Progress) (*ops.VerifyAnswer, error) {
	began := r.coord.RepairStats()
	var losses []ops.VerifyEvent
	first, err := r.checkObjects(ctx, q, func(event any) error {
		if e := event.(ops.VerifyEvent); e.Problem != nil && e.Problem.Kind == "lost" && len(losses) < heldLossesMax {
			losses = append(losses, e)
			return nil
		}
		return progress(event)
	})
	if err != nil {
		return nil, err
	}
	copied, err := r.awaitBadReplicas(ctx, began, first, progress)
	if err != nil {
		return nil, err
	}
	if first.Lost > 0 && copied > 0 {
		second, err := r.checkObjects(ctx, q, progress)
		if err == nil {
			second.Sound, second.Bad = false, max(first.Bad, second.Bad)
		}
		return second, err
	}
	for _, e := range losses {
		if err := progress(e); err != nil {
			return nil, err
		}
	}
	return first, nil
}

// heldLossesMax limits the memory for the names of lost objects. Further ones are reported at once.
const heldLossesMax = 100_000

// awaitBadReplicas waits until the bad replicas of a verification are repaired or prove to have no
// source. It returns how many replicas were restored since began.
func (r repairer) awaitBadReplicas(ctx context.Context, began repair.Stats, found *ops.VerifyAnswer, progress ops.Progress) (int64, error) {
	if found.Bad == 0 {
		return 0, nil
	}
	waiting := *found
	waiting.Phase = "repairs"
	a, err := r.followRepairs(ctx, began, func(a *ops.RepairAnswer) (done bool, _ error) {
		// The second test ends the wait in a busy store, which always has some replicas to copy.
		done = a.Missing <= uint64(a.Unrepairable) || a.Copied > 2*found.Bad
		return done, progress(ops.VerifyEvent{Progress: &waiting})
	})
	if err != nil {
		return 0, err
	}
	return a.Copied, nil
}

// checkObjects checks all objects and their replicas once, and records the findings for the status.
func (r repairer) checkObjects(ctx context.Context, q *ops.VerifyRequest, progress ops.Progress) (*ops.VerifyAnswer, error) {
	found, totals := findings.Set{}, progress.Throttled()
	result, err := r.coord.Verify(ctx, repair.VerifyOptions{Deep: q.Deep, Rate: q.BytesPerSecond, Repair: q.Repair},
		func(p repair.Problem) error {
			if name := findingOfKind[p.Kind]; name != "" {
				found.Add(name, p.Text)
			}
			return progress(ops.VerifyEvent{Problem: &ops.VerifyProblem{Kind: p.Kind, Blob: p.Blob, Volume: p.Volume, Text: p.Text}})
		},
		func(v repair.Verified) error { return totals(ops.VerifyEvent{Progress: verifyAnswer(&v)}) })
	complete := err == nil
	store := findings.Store{Read: r.coord.Read, Do: func(ctx context.Context, c *metapb.Command) (*metapb.Result, error) {
		return upkeep.Propose(ctx, r.coord, ops.Verify.Name, c)
	}}
	// Findings are recorded even after an error, but only a complete check clears earlier ones.
	passed := map[string]bool{
		findings.References: complete,
		findings.Checksums:  complete && q.Deep && result.Unchecked == 0,
	}
	recordErr := found.Record(ctx, store, func(name string) bool { return passed[name] })
	if err := cmp.Or(err, recordErr); err != nil {
		return nil, err
	}
	return verifyAnswer(&result), nil
}

func verifyAnswer(v *repair.Verified) *ops.VerifyAnswer {
	return &ops.VerifyAnswer{
		Sound: v.Sound(), Phase: v.Phase, Objects: v.Objects, Parts: v.Parts, Dangling: v.Dangling, Sums: v.Sums, SumsUnread: v.SumsUnread,
		WrongSums: v.WrongSums, Runs: v.Runs, Blobs: v.Blobs, Replicas: v.Replicas, Bytes: v.Bytes, Unchecked: v.Unchecked, Bad: v.Bad,
		Lost: v.Lost, Held: v.Held, Orphans: v.Orphans, Dying: v.Dying, Reported: v.Reported,
	}
}
