package origin

// MinIO is the remedy for most losses, and the way back if the data does not fit. So a move surveys
// all buckets before it marks the drives, and waits until it can finish.

import (
	"context"
	"slices"
	"strings"

	"minikv/gateway/origin/rows"
	"minikv/internal/errs"
	"minikv/internal/minio/miniofolder"
)

// lossCounts has the number of keys that have each kind of loss.
type lossCounts map[string]uint64

func (c lossCounts) addKey(lost []*miniofolder.Loss) {
	properties := map[string]bool{}
	for _, l := range lost {
		properties[l.Property] = true
	}
	for property := range properties {
		c[property]++
	}
}

// moveSurvey is what a move would have to do. It does not change once it is complete.
type moveSurvey struct {
	lost map[string]lossCounts // by bucket
	fit  moveFit
}

// isMarked reports whether a move has ended the way back to MinIO.
func (s *Store) isMarked() bool {
	from, err := s.folder.deployment()
	return err == nil && from.IsMoved()
}

// isMovePending reports whether the operator has asked for a move that has not begun.
func (s *Store) isMovePending() bool {
	if s.mover() == nil {
		return false
	}
	from, err := s.folder.deployment()
	return err == nil && !from.IsMoved()
}

// checkMoveCanFinish returns an error that names all that the move has to wait for.
func (s *Store) checkMoveCanFinish(ctx context.Context) error {
	survey, err := s.surveyMove(ctx)
	if err != nil {
		return err
	}
	open, err := s.unacceptedLosses(ctx, survey)
	if err != nil {
		return err
	}
	missing, err := s.folder.space.missingForMove(ctx, &survey.fit)
	if err != nil {
		return err
	}
	var causes []string
	if missing > 0 {
		causes = append(causes, survey.fit.describeLack(missing))
	}
	if len(open) > 0 {
		causes = append(causes, "It waits for losses, which minikv origin losses names. Resolve them, or run minikv origin losses --accept-loss "+
			strings.Join(open, ","))
	}
	if causes == nil {
		return nil
	}
	return errs.E("", errs.Conflict, "the move has not begun, so MinIO can still start. %s", strings.Join(causes, ". "))
}

// unacceptedLosses returns their properties, for the buckets and for the whole store.
func (s *Store) unacceptedLosses(ctx context.Context, survey *moveSurvey) (open []string, err error) {
	if s.folder.StoreLosses != nil {
		if open, err = s.folder.StoreLosses(ctx); err != nil {
			return nil, err
		}
	}
	lost, err := s.reviewLosses(ctx, survey, nil)
	open = append(open, unaccepted(lost)...)
	slices.Sort(open)
	return slices.Compact(open), err
}

func (s *Store) surveyMove(ctx context.Context) (*moveSurvey, error) {
	from, err := s.folder.deployment()
	if err != nil {
		return nil, err
	}
	names, err := from.Buckets()
	if err != nil {
		return nil, err
	}
	served, err := s.folderBuckets(ctx)
	if err != nil {
		return nil, err
	}
	for _, f := range served { // Its directory may be gone.
		names = append(names, f.row.Name)
	}
	slices.Sort(names)
	if err := s.folder.space.refresh(ctx); err != nil {
		return nil, err
	}
	survey := &moveSurvey{lost: map[string]lossCounts{}, fit: moveFit{shareElsewhere: s.folder.ShareElsewhere}}
	for _, name := range slices.Compact(names) {
		f, err := s.counterpart(ctx, name)
		if err != nil {
			return nil, err
		}
		if f == nil {
			continue
		}
		if survey.lost[name], err = f.surveyForMove(ctx, &survey.fit); err != nil {
			return nil, err
		}
	}
	s.mover().survey.Store(survey)
	return survey, nil
}

// surveyForMove adds the bucket's keys to fit, and returns the losses that show without a copy.
func (f *folderBucket) surveyForMove(ctx context.Context, fit *moveFit) (lossCounts, error) {
	found := lossCounts{}
	err := f.eachPageWith(ctx, miniofolder.ListOptions{Versions: true, Leftovers: true}, func(page []folderKey) error {
		for _, k := range page {
			f.surveyKeyForMove(k, fit, found)
		}
		return nil
	})
	if err != nil || f.row.Origin == 0 {
		return nil, err
	}
	if slices.Contains(f.state().Losses, miniofolder.LostDamaged) { // A copy has read the data.
		found[miniofolder.LostDamaged] = max(1, found[miniofolder.LostDamaged])
	}
	return found, f.countMissing(ctx, found)
}

func (f *folderBucket) surveyKeyForMove(k folderKey, fit *moveFit, found lossCounts) {
	if k.Stray != nil {
		found[k.Stray.Property]++
		return
	}
	lost := rows.Losses(k.Key)
	var freed int64
	if k.Leftovers == 0 && len(lost) == 0 {
		freed = k.FreedBytes()
		fit.linked += k.DiskBytes() - freed
	}
	if k.known || f.row.Origin == 0 {
		fit.addCopied(freed)
		return
	}
	found.addKey(lost)
	cost := f.costInStore(k.Key)
	fit.addUncopied(cost, freed)
	if cost.reserved > fit.largestCost {
		fit.largestIn, fit.largestCost = f.row.Name, cost.reserved
	}
}
