package takeover

import (
	"bytes"
	"context"
	"slices"
	"strings"

	"go.uber.org/zap"

	"minikv/gateway/auth/iam"
	"minikv/gateway/metadata"
	"minikv/internal/meta/storesettings"
	"minikv/internal/minio/minioadmin"
	"minikv/internal/minio/miniofolder"
	"minikv/internal/object"
)

// recordTranslatedPolicies adds the policies of the named buckets of MinIO's folder to the document
// storesettings.TranslatedPolicies.
func (t *Takeover) recordTranslatedPolicies(ctx context.Context, folder *miniofolder.Deployment, buckets []string) error {
	ctx = object.WithCaller(ctx, nil)
	stored, err := metadata.StoreDocument(ctx, t.Origins, storesettings.TranslatedPolicies)
	if err != nil {
		return err
	}
	digests := strings.Fields(string(stored))
	for _, bucket := range buckets {
		// The takeover names settings that cannot be read as a loss.
		if s, err := folder.Settings(bucket); err == nil && !bytes.Equal(minioadmin.TranslateBucketPolicy(s.Policy), s.Policy) {
			digests = append(digests, minioadmin.BucketPolicyDigest(bucket, s.Policy))
		}
	}
	slices.Sort(digests)
	// The newline keeps the document from being empty, which would mean that there is none.
	text := strings.Join(slices.Compact(digests), " ") + "\n"
	return metadata.SetStoreDocument(ctx, t.Origins, storesettings.TranslatedPolicies, []byte(text))
}

// completeTranslatedPolicies records the policies of all buckets once after a takeover, also after
// one by an earlier release.
func (t *Takeover) completeTranslatedPolicies(ctx context.Context) error {
	stored, err := metadata.StoreDocument(object.WithCaller(ctx, nil), t.Origins, storesettings.TranslatedPolicies)
	if err != nil || len(stored) > 0 {
		return err
	}
	folder, err := t.Folder.Open()
	if err != nil {
		return nil //nolint:nilerr // The user may have deleted the folder.
	}
	defer folder.Close()
	buckets, err := folder.Buckets()
	if err != nil {
		return err
	}
	return t.recordTranslatedPolicies(ctx, folder, buckets)
}

// destructiveActions are the actions on a bucket that no visitor should have.
var destructiveActions = []iam.Action{iam.DeleteBucket, iam.PutBucketVersioning, "s3:PutLifecycleConfiguration", "s3:PutBucketNotification"}

// warnIfAnyoneAdministers logs a warning if a bucket's policy lets visitors configure or delete it.
func (t *Takeover) warnIfAnyoneAdministers(ctx context.Context, name string) error {
	bucket, err := t.Objects.Ruled(ctx, name)
	if err != nil {
		return err
	}
	var allowed []string
	for _, action := range destructiveActions {
		if iam.Decide(&iam.Request{Who: iam.Anonymous, Action: action, Bucket: bucket, Facts: anonymousFacts}).Allowed {
			allowed = append(allowed, string(action))
		}
	}
	if allowed != nil {
		t.Log.Warn("as on MinIO, the bucket's policy lets anyone administer it; see minikv bucket "+name,
			zap.String("bucket", name), zap.Strings("actions", allowed))
	}
	return nil
}

func anonymousFacts(key string) []string {
	if key == "aws:principaltype" {
		return []string{"Anonymous"}
	}
	return nil
}
