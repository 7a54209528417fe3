package origin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"go.uber.org/zap"

	"minikv/gateway/origin/rows"
	"minikv/internal/errs"
	"minikv/internal/minio/miniofolder"
	"minikv/internal/ops"
)

// A pass goes through one bucket of the folder. Its caller holds the folder's turn.
type pass struct {
	*folderBucket
	from     *miniofolder.Deployment
	accepted []string
	moves    bool // whether the pass removes what it has copied
	// report gets the totals after each key. They have a Finding if there is something to name.
	report func(ops.OriginCopied) error

	mu     sync.Mutex
	totals ops.OriginCopied
	lost   map[string]*keyLosses // by property
	left   size                  // what did not fit
	// In a move, these are the first key that more space would let in, and the space that it lacks.
	nearest claim
	lacking uint64
}

// keyLosses counts the keys that have one kind of loss.
type keyLosses struct {
	keys        uint64
	key, reason string // of the first one
}

func (f *folderBucket) newPass(accepted []string, report func(ops.OriginCopied) error) (*pass, error) {
	from, err := f.deployment()
	return &pass{folderBucket: f, from: from, accepted: accepted, moves: f.s.isMoving(), report: report, lost: map[string]*keyLosses{}}, err
}

// blocks reports whether one of the losses keeps its key in the folder.
func (p *pass) blocks(lost []*miniofolder.Loss) bool {
	return slices.ContainsFunc(lost, func(l *miniofolder.Loss) bool { return !slices.Contains(p.accepted, l.Property) })
}

// survey takes the inventory, returns the size of what can be copied, and gives the status the
// losses that MinIO's metadata reveals.
func (p *pass) survey(ctx context.Context) (all size, err error) {
	if err := p.checkNotMovedSinceBackup(ctx); err != nil {
		return all, err
	}
	at, err := p.stage(ctx)
	if err != nil {
		return all, err
	}
	if err := p.s.folder.space.refresh(ctx); err != nil {
		return all, err
	}
	properties := map[string]bool{}
	var inFolder int64
	complete := true
	err = p.eachPage(ctx, func(page []folderKey) error {
		for _, k := range page {
			inFolder += k.DiskBytes()
			p.surveyKey(k, &all, properties)
		}
		err := p.takeInventory(ctx, page, at)
		complete = complete && err == nil
		return ignoreFull(err)
	})
	if err != nil {
		return all, err
	}
	if at != notListed {
		properties[miniofolder.LostMissingFiles], err = p.hasMissingKeys(ctx)
	} else if complete {
		err = ignoreFull(p.setStage(ctx, listed))
	}
	if err != nil {
		return all, err
	}
	maps.DeleteFunc(properties, func(_ string, found bool) bool { return !found })
	p.update(func(c *ops.FolderCopy) {
		c.State = ops.FolderWaiting
		c.Keys = c.CopiedKeys + all.keys
		c.Bytes = c.CopiedBytes + all.bytes
		c.FolderBytes = uint64(inFolder)
		c.Losses = slices.Sorted(maps.Keys(properties))
	})
	return all, nil
}

func (p *pass) surveyKey(k folderKey, all *size, properties map[string]bool) {
	if k.known {
		return
	}
	lost := rows.Losses(k.Key)
	if !p.blocks(lost) {
		all.add(sizeOf(k.Key))
		all.growth += p.growthOf(k.Key)
	}
	for _, l := range lost {
		properties[l.Property] = true
	}
}

// count records and reports what has become of a key. It continues after a failed report, so that
// the totals and the log are complete, and returns the first error.
func (p *pass) count(k *miniofolder.Key, lost []*miniofolder.Loss, written bool, failure error) (err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if failure != nil {
		p.totals.Failed++
		p.totals.Key, p.totals.Cause = k.Name, errs.Plain(failure)
		err = p.name(ops.FoundFailure, k.Name, p.totals.Cause)
	}
	for i, l := range lost {
		if !slices.ContainsFunc(lost[:i], func(earlier *miniofolder.Loss) bool { return earlier.Property == l.Property }) {
			p.lost[l.Property] = cmp.Or(p.lost[l.Property], &keyLosses{key: k.Name, reason: l.Reason})
			p.lost[l.Property].keys++
			reportErr := p.name(l.Property, k.Name, l.Reason)
			err = cmp.Or(err, reportErr)
		}
	}
	if written {
		bytes := sizeOf(k).bytes
		p.totals.Objects++
		p.totals.Bytes += bytes
		p.update(func(c *ops.FolderCopy) {
			c.CopiedKeys++
			c.CopiedBytes += bytes
		})
	}
	reportErr := p.report(p.totals)
	return cmp.Or(err, reportErr)
}

// name reports a finding, and logs it unless it is good news.
func (p *pass) name(kind, name, text string) error {
	if kind != ops.FoundRemovable {
		p.log().Warn("a key in MinIO's folder needs attention", zap.String("key", name), zap.String("kind", kind), zap.String("cause", text))
	}
	event := p.totals
	event.Finding = &ops.OriginFinding{Kind: kind, Name: name, Text: text}
	return p.report(event)
}

// run copies what fits, and reads the copies back. It removes the origin if nothing is left, and
// either nothing is lost, or end is set and all losses are accepted.
func (p *pass) run(ctx context.Context, all size, end bool) (lost []Loss, err error) {
	if err = p.copyAndVerify(ctx, all); err == ErrFolderChanged {
		p.totals.MissingBytes = 0
		return []Loss{{Property: LostChanges, Reason: errs.Message(err)}}, nil
	}
	if err != nil {
		return nil, err
	}
	if lost, _, err = p.s.recordedLosses(ctx, p.row.Name); err != nil {
		return nil, err
	}
	ofSettings := len(lost)
	for _, property := range slices.Sorted(maps.Keys(p.lost)) {
		l := p.lost[property]
		lost = append(lost, Loss{Property: property, Reason: fmt.Sprintf("%s (%q; keys in all: %d)", l.reason, l.key, l.keys)})
	}
	for i := range lost {
		lost[i].Accepted = lost[i].Accepted || slices.Contains(p.accepted, lost[i].Property)
	}
	nothingLeft := p.totals.Failed+p.left.keys == 0
	endsWithLosses := end && len(unaccepted(lost)) == 0
	if nothingLeft && (len(lost) == 0 || endsWithLosses) {
		return lost, p.detach(ctx)
	}
	p.update(func(c *ops.FolderCopy) {
		c.MissingBytes = p.totals.MissingBytes
		c.Losses = unaccepted(lost[ofSettings:])
		c.State = ops.FolderHeld
		if p.totals.Failed > 0 {
			c.State = ops.FolderFailing
		} else if c.MissingBytes > 0 {
			c.State = ops.FolderNoSpace
		}
	})
	return lost, nil
}

// copyAndVerify copies what fits, reads it back, and checks that MinIO has not run meanwhile.
func (p *pass) copyAndVerify(ctx context.Context, all size) error {
	if err := p.copyKeys(ctx, all); err != nil {
		p.s.scheduleSweep()
		return err
	}
	missing, err := p.s.folder.space.missing(ctx, p.left)
	if p.moves {
		missing = p.lacking
	}
	p.totals.MissingBytes = max(missing, p.left.keys) // space may have come back since
	if err != nil {
		return err
	}
	if err := p.readBack(ctx); err != nil {
		return err
	}
	if err := p.nameMissing(ctx); err != nil {
		return err
	}
	return p.s.CheckFolderUnchanged(ctx)
}

func (p *pass) detach(ctx context.Context) error {
	at, err := p.stage(ctx)
	if err != nil {
		return err
	}
	if at == listed && len(p.lost) == 0 {
		if err := ignoreFull(p.setStage(ctx, copied)); err != nil {
			return err
		}
	}
	if _, err := p.s.EndAccepting(ctx, p.row.Name, true, nil); err != nil {
		return err
	}
	p.s.scheduleSweep()
	p.totals.Ended = true
	p.log().Info("the bucket is copied and read back, and no longer uses MinIO's folder")
	return nil
}

// CopyFolder copies as much of a bucket from MinIO's folder as fits, and reports each loss and each
// directory that is no longer needed. It returns nil and no error if the origin is not a folder.
func (s *Store) CopyFolder(ctx context.Context, bucket string, accepted []string, report func(ops.OriginCopied) error) (*ops.OriginCopied, error) {
	p, lost, err := s.passOnRequest(ctx, bucket, accepted, false, report)
	if p == nil || err != nil {
		return nil, err
	}
	for _, l := range lost {
		p.totals.Losses = append(p.totals.Losses, ops.OriginLoss(l))
	}
	return &p.totals, nil
}

// endFolder is EndAccepting for a folder. It first copies what is left.
func (s *Store) endFolder(ctx context.Context, bucket string, accepted []string) ([]Loss, error) {
	const op = "origin.End"
	switch p, lost, err := s.passOnRequest(ctx, bucket, accepted, true, func(ops.OriginCopied) error { return nil }); {
	case err != nil || p == nil || p.totals.Ended:
		return lost, err
	case p.totals.MissingBytes > 0 && s.isMovePending() && s.MovePaused() != nil:
		return nil, errs.E(op, errs.Conflict, "the losses of %s that you have named are accepted, but its objects need the move: %s",
			bucket, errs.Plain(s.MovePaused()))
	case p.totals.MissingBytes > 0:
		return nil, errs.E(op, errs.Conflict, "objects of %s are still only in MinIO's folder, and need %s more space", bucket, ops.BytesText(p.totals.MissingBytes))
	case p.totals.Failed > 0:
		return nil, errs.E(op, errs.Conflict, "%q could not be copied or read back: %s", p.totals.Key, p.totals.Cause)
	default:
		return lost, errs.E(op, errs.Conflict, "the bucket %s has losses that are not accepted", bucket)
	}
}

// passOnRequest runs a pass for an operator. p is nil if the bucket's origin is not a folder.
func (s *Store) passOnRequest(ctx context.Context, bucket string, accepted []string, end bool, report func(ops.OriginCopied) error) (p *pass, lost []Loss, err error) {
	f, err := s.folderNamed(ctx, bucket)
	if f == nil {
		return nil, nil, err
	}
	if p, err = f.newPass(accepted, report); err != nil {
		return nil, nil, err
	}
	if err := s.folder.takeTurn(ctx); err != nil {
		return nil, nil, err
	}
	defer func() { <-s.folder.turn }()
	if slices.Contains(accepted, LostChanges) {
		if err := s.AcceptFolderChanges(ctx); err != nil {
			return nil, nil, err
		}
	}
	// The worker may have finished the bucket before it gave up its turn.
	if p.folderBucket, err = s.folderNamed(ctx, bucket); p.folderBucket == nil {
		p.totals.Ended = err == nil
		return p, nil, err
	}
	if err := p.joinMove(ctx); err != nil {
		return p, nil, err
	}
	all, err := p.survey(ctx)
	if err != nil {
		return p, nil, err
	}
	if p.totals.MissingBytes, err = s.folder.space.missing(ctx, all); err != nil {
		return p, nil, err
	}
	if end && !p.moves && p.totals.MissingBytes != 0 { // the origin cannot end unless everything fits
		return p, nil, nil
	}
	lost, err = p.run(ctx, all, end)
	return p, lost, err
}

// joinMove makes an operator's pass part of the move, if there is one and it can run.
func (p *pass) joinMove(ctx context.Context) error {
	if err := p.acceptForMove(ctx); err != nil {
		return err
	}
	p.s.folder.space.forget() // The operator may just have made room.
	p.moves = p.s.sweepIfDue(ctx) == nil && p.s.isMoving()
	p.s.folder.space.forget() // So may the sweep.
	return p.adoptAccepted(ctx)
}
