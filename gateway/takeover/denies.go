package takeover

// A takeover by 0.5.0 or earlier kept the words of a Deny, which cover less here than on MinIO: no
// versions, and not the bucket itself.

import (
	"context"
	"slices"

	"go.uber.org/zap"

	"minikv/gateway/auth/iam"
	"minikv/gateway/bucketconfig"
	"minikv/gateway/objects"
	"minikv/internal/meta/metaquery"
	"minikv/internal/minio/minioadmin"
	"minikv/internal/minio/miniofolder"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// NarrowedDeny is the status message for a policy that HasNarrowedDeny reports.
const NarrowedDeny = "the takeover from MinIO has kept a Deny that covered more there. Add the actions on versions, such as " +
	"s3:DeleteObjectVersion and s3:GetObjectVersion, or change the policy in another way to confirm it"

const bucketsPage = 1000

// completeDenies gives each policy that is still MinIO's the reach that it had there, and records
// the others that may lack it. It does that once, and only ever denies more.
func (t *Takeover) completeDenies(ctx context.Context) error {
	ctx = object.WithCaller(ctx, nil)
	r, err := t.ReadRecord(ctx)
	if err != nil || r.HasWholeDenies {
		return err
	}
	folder, err := t.Folder.Open()
	if err == nil { // The user may have deleted it.
		defer folder.Close()
	}
	q := &metapb.ListBucketsQuery{Owner: t.Root().CanonicalID, Limit: bucketsPage}
	for row, err := range metaquery.Buckets(ctx, t.Origins.Read, q) {
		if err != nil {
			return err
		}
		unsure, err := t.completeDeny(ctx, folder, row.Name)
		if err != nil {
			return err
		}
		if unsure != nil {
			r.NarrowDenies = append(r.NarrowDenies, object.DocumentDigest(unsure))
		}
	}
	r.HasWholeDenies = true
	return t.writeTakeover(ctx, r)
}

// completeDeny returns the policy of a bucket if it may deny less than on MinIO. folder may be nil.
func (t *Takeover) completeDeny(ctx context.Context, folder *miniofolder.Deployment, bucket string) (unsure []byte, _ error) {
	set, err := t.Objects.Documents(ctx, objects.Ask{Who: iam.Service, Action: iam.ListBucket, Bucket: object.Bucket(bucket)})
	stored, _ := set["policy"].(*bucketconfig.Policy)
	if err != nil || stored == nil {
		return nil, err
	}
	text := stored.AppendXML(nil)
	whole := minioadmin.WithholdAsMinIO(text)
	if slices.Equal(whole, text) {
		return nil, nil
	}
	if isPolicyOf(folder, bucket, whole) {
		err := t.replacePolicy(ctx, bucket, stored, whole)
		if err == nil {
			t.Log.Info("the bucket's policy now denies all that it denied on MinIO", zap.String("bucket", bucket))
			return nil, nil
		}
		t.Log.Warn("cannot complete the Deny of a bucket's policy", zap.String("bucket", bucket), zap.Error(err))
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
	return err == nil && minioadmin.IsTranslationOf(s.Policy, text)
}

func (t *Takeover) replacePolicy(ctx context.Context, bucket string, old *bucketconfig.Policy, text []byte) error {
	kind := bucketconfig.TypeOf("policy")
	next, err := kind.ParseAsMinIO(text)
	if err != nil {
		return err
	}
	next.(*bucketconfig.Policy).IDs = old.IDs
	permit, err := t.Objects.Allow(ctx, objects.Ask{Who: t.Root(), Action: kind.Write, Bucket: object.Bucket(bucket)})
	if err != nil {
		return err
	}
	return t.Objects.ReplaceDocument(ctx, permit, kind, next, object.DocumentDigest(old.AppendXML(nil)))
}

// HasNarrowedDeny reports whether a bucket's policy may deny less than it did on MinIO.
func (t *Takeover) HasNarrowedDeny(ctx context.Context, text []byte) (bool, error) {
	if !minioadmin.HasNarrowedDeny(text) {
		return false, nil
	}
	r, err := t.ReadRecord(ctx)
	if r.HasWholeDenies {
		return slices.Contains(r.NarrowDenies, object.DocumentDigest(text)), err
	}
	return r.Finished, err
}
