package takeover

import (
	"context"
	"slices"

	"minikv/gateway/origin"
	"minikv/internal/errs"
	"minikv/internal/minio/miniofolder"
	"minikv/internal/minio/setupimport"
	"minikv/internal/ops"
)

// updateFromFolder implements ops.OriginUpdate.
func (t *Takeover) updateFromFolder(ctx context.Context, q *ops.OriginUpdateRequest, tell ops.Progress) (*ops.OriginUpdated, error) {
	for _, name := range q.AcceptLoss {
		if name != origin.LostChanges {
			return nil, errs.E(ops.OriginUpdate.Name, errs.Invalid, "an update cannot accept the loss %q; allowed: %s", name, origin.LostChanges)
		}
	}
	return t.Origins.UpdateFromFolder(ctx, origin.FolderUpdate{
		OriginUpdateRequest: *q,
		Report:              func(f ops.OriginFinding) error { return tell(&f) },
		TakeOver: func(ctx context.Context, from *miniofolder.Deployment, added []string) ([]ops.OriginFinding, error) {
			return t.repeatTakeover(ctx, from, added, q.Apply)
		},
	})
}

// repeatTakeover updates the identities, and takes over the added buckets, which are sorted.
func (t *Takeover) repeatTakeover(ctx context.Context, from *miniofolder.Deployment, added []string, apply bool) (found []ops.OriginFinding, err error) {
	r, err := t.ReadRecord(ctx)
	if err != nil {
		return nil, err
	}
	all, err := from.Buckets()
	if err != nil {
		return nil, err
	}
	skipped := map[string]bool{}
	for _, name := range all {
		_, isAdded := slices.BinarySearch(added, name)
		skipped[name] = !isAdded || !apply
		if isAdded {
			found = append(found, ops.OriginFinding{Kind: ops.FoundNew, Name: name, Text: "a bucket with its settings and objects"})
		}
	}
	store := t.takeoverStore(&r, skipped)
	store.Update = &setupimport.Update{DryRun: !apply, Report: func(f ops.OriginFinding) {
		if !slices.Contains(r.NotTaken, f.Name+": "+f.Text) { // minikv origin losses has those.
			found = append(found, f)
		}
	}}
	if _, err := t.Folder.Prepare(ctx, from, store); err != nil || !apply {
		return found, err
	}
	return found, t.recordTranslatedPolicies(ctx, from, added)
}
