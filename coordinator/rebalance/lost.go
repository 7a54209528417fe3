package rebalance

import (
	"context"
	"slices"

	"go.uber.org/zap"

	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/internal/meta/metaquery"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// This file handles the blobs that the rebuild of a replicated shard cannot copy (B10, B11).

// carriedMax is the most missing rows that a flip can clear and write again. It is the limit of one
// command.
const carriedMax = 10000

// replacesLost reports whether the move takes a replicated shard off a volume that is out or
// removed.
func (j *job) replacesLost() bool {
	return j.slot == nil && slices.ContainsFunc(j.leaving(), func(v uint32) bool { return !j.volumes.mayReturn(v) })
}

// othersDeclaredLost reports whether the sources are only some of the members of a replicated
// shard, and an operator has declared all other members lost.
func (j *job) othersDeclaredLost(sources []uint32) bool {
	awaited := func(v uint32) bool { return !slices.Contains(sources, v) && !meta.DeclaredLost(j.volumes.row(v)) }
	return j.slot == nil && len(sources) > 0 && len(sources) < len(j.row.Members) && !slices.ContainsFunc(j.row.Members, awaited)
}

// eachMissing calls visit for each missing row of the given volumes in the job's shard, in the
// order of the blob IDs.
func (j *job) eachMissing(ctx context.Context, volumes []uint32, visit func(object.BlobID, *metapb.MissingRow) error) error {
	q := &metapb.MissingQuery{Limit: carriedMax}
	for _, v := range j.volumes {
		if !slices.Contains(volumes, v.Number) {
			q.Skip = append(q.Skip, v.Number)
		}
	}
	for row, err := range metaquery.Missing(ctx, j.m.metadata.Read, q) {
		if err != nil {
			return err
		}
		id, err := object.BlobIDFrom(row.Blob)
		if err != nil {
			return err
		}
		if id.Shard(j.pool.Shards) != j.row.Shard || !slices.Contains(volumes, row.Volume) {
			continue
		}
		if err := visit(id, row); err != nil {
			return err
		}
	}
	return nil
}

// reportUnlisted gives the joining volumes missing rows for the blobs that every source lacks,
// because no list will contain those blobs. It must run before the lists are read, because repair
// can clear the sources' rows at any time if a lost volume returns.
func (j *job) reportUnlisted(ctx context.Context, sources []uint32) error {
	const op = "rebalance.noteUnlisted"
	var blobs []object.BlobID
	var last object.BlobID
	lacking, total := 0, 0
	err := j.eachMissing(ctx, sources, func(id object.BlobID, _ *metapb.MissingRow) (err error) {
		if id != last {
			last, lacking = id, 0
		}
		if lacking++; lacking == len(sources) {
			blobs = append(blobs, id)
			total++
		}
		if len(blobs) == batchBlobs {
			err = j.reportMissing(ctx, blobs, j.row.Joining)
			blobs = nil
		}
		return err
	})
	if err != nil {
		return errs.Wrap(op, err)
	}
	if err := j.reportMissing(ctx, blobs, j.row.Joining); err != nil {
		return errs.Wrap(op, err)
	}
	atStart := j.at.after == (object.BlobID{}) && !j.at.finished
	if total > 0 && atStart {
		j.m.cfg.Log.Warn("moving a shard whose replicas all lack some blobs; minikv verify names their objects", zap.Uint32("shard", j.row.Shard),
			zap.Uint32s("sources", sources), zap.Int("blobs", total))
	}
	return nil
}

// reportMissing writes a missing row for each of the blobs on each of the volumes, so that repair
// keeps looking for the blobs.
func (j *job) reportMissing(ctx context.Context, blobs []object.BlobID, volumes []uint32) error {
	report := &metapb.ReportMissing{}
	for _, id := range blobs {
		for _, v := range volumes {
			// The state machine would ignore a row with the reason MissingLost for a joining volume.
			report.Rows = append(report.Rows, &metapb.MissingRow{Blob: id[:], Volume: v, Reason: meta.MissingUnconfirmed})
		}
	}
	if len(report.Rows) == 0 {
		return nil
	}
	_, err := j.m.propose(ctx, &metapb.Command{Op: &metapb.Command_ReportMissing{ReportMissing: report}})
	return err
}

// flip ends the move by making the next members the members, and returns the shard's new row. The
// state machine refuses that while one of them has a missing row. An urgent move must not wait for
// rows that may never be repaired, so it clears the rows, flips, and writes them again in one log
// entry (B11).
func (j *job) flip(ctx context.Context, urgent bool) (*metapb.ShardRow, error) {
	const op = "rebalance.flip"
	flip := &metapb.Command{Op: &metapb.Command_FlipShard{FlipShard: &metapb.FlipShard{Shard: j.row.Shard, Epoch: j.row.Epoch}}}
	flipped, refusal := j.m.propose(ctx, flip)
	proposer, ok := j.m.metadata.(Metadata)
	if !ok || !errs.Is(refusal, errs.Unavailable) || !urgent {
		return flipped.GetShard(), refusal
	}
	cleared, written := new(metapb.ClearMissing), new(metapb.ReportMissing)
	err := j.eachMissing(ctx, meta.Next(j.row), func(_ object.BlobID, row *metapb.MissingRow) error {
		if len(cleared.Rows) == carriedMax {
			return refusal
		}
		again := &metapb.MissingRow{Blob: row.Blob, Volume: row.Volume, Reason: row.Reason}
		// As in reportMissing, a row with the reason MissingLost would be ignored for a joining volume.
		if slices.Contains(j.row.Joining, row.Volume) {
			again.Reason = meta.MissingUnconfirmed
		}
		cleared.Rows, written.Rows = append(cleared.Rows, row), append(written.Rows, again)
		return nil
	})
	if err != nil {
		return nil, err
	}
	results, err := proposer.ProposeTogether(ctx, &metapb.Command{Op: &metapb.Command_ClearMissing{ClearMissing: cleared}}, flip,
		&metapb.Command{Op: &metapb.Command_ReportMissing{ReportMissing: written}})
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	if i := slices.IndexFunc(results, (*metapb.Result).GetFailed); i >= 0 {
		return nil, errs.E(op, errs.Kind(results[i].Kind), "%s", results[i].Message)
	}
	return results[1].GetShard(), nil
}
