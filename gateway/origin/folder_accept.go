package origin

// An operator accepts losses before a move without copying anything, because the copy may fit only
// once the move has begun.

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"minikv/internal/errs"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

// acceptedDocument names the bucket document with the lossCounts that were accepted. A loss that
// has spread to more keys, as with a wrong KMS key, has to be accepted again.
const acceptedDocument = "origin-accepted"

func (s *Store) acceptedLosses(ctx context.Context, bucket string) (lossCounts, *metapb.BucketRow, error) {
	accepted := lossCounts{}
	row, err := s.readDocument(ctx, bucket, acceptedDocument, &accepted)
	return accepted, row, err
}

// covers reports whether a property is accepted for that many keys.
func (c lossCounts) covers(property string, keys uint64) bool {
	limit, isAccepted := c[property]
	return isAccepted && keys <= limit
}

// changeAccepted stores what change makes of a bucket's accepted losses, and returns that.
func (s *Store) changeAccepted(ctx context.Context, bucket string, change func(lossCounts)) (accepted lossCounts, err error) {
	err = errs.RetryIfStale(func() error {
		before, row, err := s.acceptedLosses(ctx, bucket)
		if err != nil {
			return err
		}
		accepted = maps.Clone(before)
		change(accepted)
		if maps.Equal(accepted, before) {
			return nil
		}
		cmd := &metapb.SetBucketConfig{Name: acceptedDocument}
		if len(accepted) > 0 {
			if cmd.Document, err = json.Marshal(accepted); err != nil {
				return err
			}
		}
		return s.setDocument(ctx, row, cmd)
	})
	return accepted, err
}

// CheckAcceptable refuses a property that only a bucket has lost, unless MoveLosses can accept it.
func (s *Store) CheckAcceptable(ctx context.Context, accept []string, ofStore []ops.OriginLoss) error {
	if len(accept) == 0 || s.folder == nil || s.isMovePending() {
		return nil
	}
	buckets, err := s.folderBuckets(ctx)
	if err != nil {
		return err
	}
	for _, f := range buckets {
		c, err := s.FolderCopy(ctx, f.row.Name)
		if err != nil {
			return err
		}
		if c == nil {
			continue
		}
		for _, property := range c.Losses {
			isOfStore := property == LostChanges || slices.ContainsFunc(ofStore, func(l ops.OriginLoss) bool { return l.Property == property })
			if slices.Contains(accept, property) && !isOfStore {
				return errs.E("origin", errs.Conflict, "this command accepts the losses of buckets only while a move waits to begin: "+
					"run minikv origin copy %s --accept-loss %s", c.Bucket, property)
			}
		}
	}
	return nil
}

// MoveLosses returns the losses of all buckets while a move has not begun, and otherwise nothing.
// It first accepts those with the given properties.
func (s *Store) MoveLosses(ctx context.Context, accept []string) (lost []Loss, err error) {
	if !s.isMovePending() {
		return nil, nil
	}
	survey := s.mover().survey.Load() // It has what the operator has seen.
	if survey == nil {
		if survey, err = s.surveyMove(ctx); err != nil {
			return nil, err
		}
	}
	defer s.mover().urgent.Store(true)
	return s.reviewLosses(ctx, survey, accept)
}

func (s *Store) reviewLosses(ctx context.Context, survey *moveSurvey, accept []string) (all []Loss, err error) {
	buckets, err := s.folderBuckets(ctx)
	if err != nil {
		return nil, err
	}
	for _, f := range buckets {
		lost, err := f.reviewLosses(ctx, survey.lost[f.row.Name], accept)
		if err != nil && !errs.Is(err, errs.NoSuchBucket) {
			return nil, err
		}
		all = append(all, lost...)
	}
	return all, nil
}

// reviewLosses returns the losses of the bucket's settings and those in ofKeys. It first accepts
// those with the given properties.
func (f *folderBucket) reviewLosses(ctx context.Context, ofKeys lossCounts, accept []string) ([]Loss, error) {
	bucket := f.row.Name
	lost, _, err := f.s.recordedLosses(ctx, bucket)
	if err != nil {
		return nil, err
	}
	for _, property := range slices.Sorted(maps.Keys(ofKeys)) {
		lost = append(lost, Loss{Property: property, Reason: fmt.Sprintf("%d keys, which minikv origin copy %s names", ofKeys[property], bucket)})
	}
	accepted, err := f.s.changeAccepted(ctx, bucket, func(accepted lossCounts) {
		for _, l := range lost {
			if slices.Contains(accept, l.Property) {
				accepted[l.Property] = ofKeys[l.Property]
			}
		}
	})
	for i, l := range lost {
		lost[i].Reason = "bucket " + bucket + ": " + l.Reason
		lost[i].Accepted = l.Accepted || accepted.covers(l.Property, ofKeys[l.Property])
	}
	return lost, err
}

// acceptForMove stores the losses that an operator's pass accepts, if a move may wait for them.
func (p *pass) acceptForMove(ctx context.Context) error {
	if len(p.accepted) == 0 || !p.s.isMovePending() {
		return nil
	}
	found, err := p.surveyForMove(ctx, new(moveFit))
	if err != nil {
		return err
	}
	_, err = p.reviewLosses(ctx, found, p.accepted)
	return err
}

// adoptAccepted lets a move do without the losses that were accepted before it began.
func (p *pass) adoptAccepted(ctx context.Context) error {
	if !p.moves {
		return nil
	}
	accepted, _, err := p.s.acceptedLosses(ctx, p.row.Name)
	if err != nil || len(accepted) == 0 {
		return err
	}
	found, err := p.surveyForMove(ctx, new(moveFit))
	if err != nil {
		return err
	}
	for property := range accepted {
		if accepted.covers(property, found[property]) {
			p.accepted = append(p.accepted, property)
		}
	}
	return nil
}
