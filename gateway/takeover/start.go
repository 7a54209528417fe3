package takeover

// This file runs the takeover of MinIO's identities and buckets, which precedes the first request.
// Each step is stored, so a server that is killed again and again still reaches the end.

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/internal/errs"
	"minikv/internal/minio/miniofolder"
	"minikv/internal/minio/setupimport"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/throttle"
	"minikv/proto/metapb"
)

// MinIO does not lock its folder, so only its writes show that it still runs.
const (
	quietMin        = 2 * time.Second // how old the last write must be
	quietAfterWrite = 5 * time.Second // the same, once MinIO has been seen writing
	quietPollEvery  = 100 * time.Millisecond
	// quietWaitMax outlasts the 30 seconds that Kubernetes gives a pod to end. The wait needs a limit,
	// because a rolling update may stop MinIO only once this server is ready.
	quietWaitMax = 40 * time.Second
)

// takeOver continues the takeover that r describes, or begins one, and updates r.
func (t *Takeover) takeOver(ctx context.Context, r *Record) error {
	folder, err := t.Folder.Open()
	if err != nil {
		return err
	}
	defer folder.Close()
	deadline := time.Now().Add(quietWaitMax)
	for quiet := quietMin; !r.Finished; quiet = quietAfterWrite {
		if r.FolderState == stateOfFolder(folder) {
			t.Log.Info("continuing the interrupted takeover of MinIO's folder")
		} else if err := t.awaitQuietFolder(ctx, folder, quiet, deadline); err != nil {
			return err
		}
		if err := t.importFolderSetup(ctx, folder, r); err != nil {
			return err
		}
		r.Finished = r.FolderState == stateOfFolder(folder) || !time.Now().Before(deadline)
	}
	if err := t.adoptSlashRule(ctx, &r.TakeoverLosses); err != nil {
		return err
	}
	if err := t.StoreSettings(ctx); err != nil {
		return err
	}
	return t.writeTakeover(ctx, *r)
}

// stateOfFolder returns a text that changes when MinIO runs, or when drives come or go.
func stateOfFolder(folder *miniofolder.Deployment) string {
	return fmt.Sprintf("%s %s %d", folder.ID(), folder.LastActivity().Format(time.RFC3339Nano), len(folder.Notes()))
}

// awaitQuietFolder waits until the folder has been unchanged for quiet, or until the deadline.
func (t *Takeover) awaitQuietFolder(ctx context.Context, folder *miniofolder.Deployment, quiet time.Duration, deadline time.Time) error {
	last := folder.LastActivity()
	since := last
	if since.After(time.Now()) { // The file server's clock is ahead.
		since = time.Now()
	}
	for warned := false; time.Since(since) < quiet; {
		if !time.Now().Before(deadline) {
			t.Log.Warn("taking the folder over although MinIO still writes to it; stop MinIO, and see minikv status")
			return nil
		}
		if err := throttle.Sleep(ctx, quietPollEvery); err != nil {
			return err
		}
		latest := folder.LastActivity()
		if latest.Equal(last) {
			continue
		}
		if !warned {
			t.Log.Warn("MinIO still writes to its folder; waiting for it to stop", zap.Time("until", deadline))
		}
		last, since = latest, time.Now()
		quiet, warned = quietAfterWrite, true
	}
	return nil
}

// importFolderSetup imports the identities and buckets that are still missing. It begins again if
// the folder has changed since r was stored. Identities then need no removal, because their
// importer updates and removes its own.
func (t *Takeover) importFolderSetup(ctx context.Context, folder *miniofolder.Deployment, r *Record) error {
	state := stateOfFolder(folder)
	names, err := folder.Buckets()
	if err != nil {
		return err
	}
	done, err := t.pruneBuckets(ctx, r.Deployment != "", func(b *metapb.BucketRow) bool {
		_, inFolder := slices.BinarySearch(names, b.Name)
		return r.FolderState == state && inFolder && b.Origin != 0
	})
	if err != nil {
		return err
	}
	if r.FolderState != state {
		*r = Record{Deployment: folder.ID(), FolderState: state, HasPolicyNames: true}
	}
	if err := t.recordTakeoverStart(ctx, *r); err != nil {
		return err
	}
	result, err := t.Folder.Prepare(ctx, folder, t.takeoverStore(r, done))
	if err != nil {
		return err
	}
	t.Log.Info("MinIO's users and buckets are taken over", zap.Int("buckets", result.Buckets))
	return nil
}

func (t *Takeover) takeoverStore(r *Record, done map[string]bool) setupimport.Store {
	server, accessKey, secretKey := t.NewServer()
	return setupimport.Store{
		Handler: server, AccessKey: accessKey, SecretKey: secretKey,
		HasIdentities: r.HasIdentities, HasBucket: done,
		FinishIdentities: func(ctx context.Context, lost ops.TakeoverLosses) error {
			r.HasIdentities, r.TakeoverLosses = true, lost
			return t.writeTakeover(ctx, *r)
		},
		FinishBucket: t.attachFolder,
		Log:          func(line string) { t.Log.Info("taking over MinIO's folder", zap.String("event", line)) },
	}
}

// recordTakeoverStart stores r, and then the folder's present state as the expected one.
func (t *Takeover) recordTakeoverStart(ctx context.Context, r Record) error {
	if err := t.writeTakeover(ctx, r); err != nil {
		return err
	}
	return t.Origins.AcceptFolderChanges(ctx)
}

var errStoreInUse = errors.New("the store is already in use: set MINIKV_DATA to an empty directory, or copy the folder into this store with minikv import")

// pruneBuckets deletes those buckets of an interrupted takeover that keep rejects, and returns the
// names of the others.
func (t *Takeover) pruneBuckets(ctx context.Context, interrupted bool, keep func(*metapb.BucketRow) bool) (map[string]bool, error) {
	kept := map[string]bool{}
	for after := ""; ; {
		page, err := t.Objects.ListBuckets(ctx, iam.Service, &metapb.ListBucketsQuery{After: after, Limit: 1000})
		switch {
		case err != nil || len(page.Buckets) == 0:
			return kept, err
		case !interrupted:
			return nil, errStoreInUse
		}
		for _, b := range page.Buckets {
			after = b.Name
			if keep(b) {
				kept[b.Name] = true
			} else if err := t.deleteEmptyBucket(ctx, b); err != nil {
				return nil, errs.Wrap("removing the bucket "+b.Name+" of an interrupted start", err)
			}
		}
	}
}

func (t *Takeover) deleteEmptyBucket(ctx context.Context, b *metapb.BucketRow) error {
	if b.Origin != 0 {
		if err := t.Origins.End(ctx, b.Name, true); err != nil {
			return err
		}
	}
	permit, err := t.Objects.Allow(ctx, objects.Ask{Who: t.Root(), Action: iam.DeleteBucket, Bucket: object.Bucket(b.Name)})
	if err != nil {
		return err
	}
	return t.Objects.DeleteBucket(ctx, permit)
}
