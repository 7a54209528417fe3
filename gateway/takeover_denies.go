package gateway

// A takeover by 0.5.0 or earlier kept the words of a Deny, which cover less here than on MinIO: no
// versions, and not the bucket itself.

import (
	"context"
	"slices"

	"go.uber.org/zap"

	"minikv/gateway/documents"
	"minikv/gateway/iam"
	"minikv/gateway/minioadmin"
	"minikv/gateway/objects"
	"minikv/internal/metaquery"
	"minikv/internal/miniofolder"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

const narrowedDeny = "the takeover from MinIO has kept a Deny that covered more there. Add the actions on versions, such as " +
	"s3:DeleteObjectVersion and s3:GetObjectVersion, or change the policy in another way to confirm it"

// completeDenies gives each policy that is still MinIO's the reach that it had there, and records
// the others that may lack it. It does that once, and only ever denies more.
func (g *Gateway) completeDenies(ctx context.Context) error {
	ctx = object.WithCaller(ctx, nil)
	r, err := g.readTakeover(ctx)
	if err != nil || r.HasWholeDenies {
		return err
	}
	folder, err := g.opt.MinIOFolder.Open()
	if err == nil { // The user may have deleted it.
		defer folder.Close()
	}
	q := &metapb.ListBucketsQuery{Owner: g.opt.Accounts.Root().CanonicalID, Limit: reviewedBucketsPage}
	for row, err := range metaquery.Buckets(ctx, g.Origins.Read, q) {
		if err != nil {
			return err
		}
		unsure, err := g.completeDeny(ctx, folder, row.Name)
		if err != nil {
			return err
		}
		if unsure != nil {
			r.NarrowDenies = append(r.NarrowDenies, object.DocumentDigest(unsure))
		}
	}
	r.HasWholeDenies = true
	return g.writeTakeover(ctx, r)
}

// completeDeny returns the policy of a bucket if it may deny less than on MinIO. folder may be nil.
func (g *Gateway) completeDeny(ctx context.Context, folder *miniofolder.Deployment, bucket string) (unsure []byte, _ error) {
	set, err := g.Objects.Documents(ctx, objects.Ask{Who: iam.Service, Action: iam.ListBucket, Bucket: object.Bucket(bucket)})
	stored, _ := set["policy"].(*documents.Policy)
	if err != nil || stored == nil {
		return nil, err
	}
	text := stored.AppendXML(nil)
	whole := minioadmin.WithholdAsMinIO(text)
	if slices.Equal(whole, text) {
		return nil, nil
	}
	if isPolicyOf(folder, bucket, whole) {
		err := g.replacePolicy(ctx, bucket, stored, whole)
		if err == nil {
			g.log.Info("the bucket's policy now denies all that it denied on MinIO", zap.String("bucket", bucket))
			return nil, nil
		}
		g.log.Warn("cannot complete the Deny of a bucket's policy", zap.String("bucket", bucket), zap.Error(err))
		return text, ctx.Err()
	}
	if minioadmin.HasNarrowedDeny(text) {
		return text, nil
	}
	return nil, nil
}

// isPolicyOf reports whether a takeover would give a bucket of MinIO's folder that policy today.
func isPolicyOf(folder *miniofolder.Deployment, bucket string, text []byte) bool {
	if folder == nil {
		return false
	}
	s, err := folder.Settings(bucket)
	return err == nil && minioadmin.CanonicalPolicy(minioadmin.TranslateBucketPolicy(s.Policy)) == minioadmin.CanonicalPolicy(text)
}

func (g *Gateway) replacePolicy(ctx context.Context, bucket string, old *documents.Policy, text []byte) error {
	t := documents.TypeOf("policy")
	next, err := t.ParseAsMinIO(text)
	if err != nil {
		return err
	}
	next.(*documents.Policy).IDs = old.IDs
	permit, err := g.Objects.Allow(ctx, objects.Ask{Who: g.opt.Accounts.Root(), Action: t.Write, Bucket: object.Bucket(bucket)})
	if err != nil {
		return err
	}
	return g.Objects.ReplaceDocument(ctx, permit, t, next, object.DocumentDigest(old.AppendXML(nil)))
}

// hasNarrowedDeny reports whether a bucket's policy may deny less than it did on MinIO.
func (g *Gateway) hasNarrowedDeny(ctx context.Context, text []byte) (bool, error) {
	if !minioadmin.HasNarrowedDeny(text) {
		return false, nil
	}
	r, err := g.readTakeover(ctx)
	if r.HasWholeDenies {
		return slices.Contains(r.NarrowDenies, object.DocumentDigest(text)), err
	}
	return r.Finished, err
}
