package adminops

import (
	"context"

	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/internal/object"
	"minikv/internal/ops"
)

func (g *Operations) bucketOps() []ops.Handler {
	return []ops.Handler{ops.Handle(ops.BucketShow, g.showBucket), ops.Handle(ops.BucketSet, g.setBucket)}
}

func (g *Operations) showBucket(ctx context.Context, q *ops.BucketShowRequest, _ ops.Progress) (*ops.BucketSettings, error) {
	if q.Defaults {
		err := g.Origins.RefreshLayout(ctx)
		return &ops.BucketSettings{LeadingSlashes: ops.SlashesWord(g.Origins.Layout().GetCluster().GetDropsSlashes())}, err
	}
	b, err := g.Objects.Bucket(ctx, objects.Ask{Who: iam.Service, Action: iam.ListBucket, Bucket: object.Bucket(q.Bucket)})
	if err != nil {
		return nil, err
	}
	return &ops.BucketSettings{Bucket: q.Bucket, LeadingSlashes: ops.SlashesWord(b.DropsSlashes)}, nil
}

func (g *Operations) setBucket(ctx context.Context, q *ops.BucketSetRequest, _ ops.Progress) (*ops.BucketSettings, error) {
	settings, err := g.showBucket(ctx, &q.BucketShowRequest, nil)
	if err != nil || settings.LeadingSlashes == q.LeadingSlashes {
		return settings, err
	}
	settings.LeadingSlashes = q.LeadingSlashes
	return settings, g.Origins.SetLeadingSlashes(ctx, q.Bucket, q.LeadingSlashes == ops.SlashesDrop)
}
