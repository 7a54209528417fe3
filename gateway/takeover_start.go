package gateway

// This file runs the takeover of MinIO's identities and buckets, which precedes the first request.
// Each step is stored, so a server that is killed again and again still reaches the end.

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"minikv/gateway/iam"
	"minikv/gateway/objects"
	"minikv/internal/errs"
	"minikv/internal/miniofolder"
	"minikv/internal/miniofolder/takeover"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/pace"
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
func (g *Gateway) takeOver(ctx context.Context, r *takeoverRecord) error {
	folder, err := g.opt.MinIOFolder.Open()
	if err != nil {
		return err
	}
	defer folder.Close()
	deadline := time.Now().Add(quietWaitMax)
	for quiet := quietMin; !r.Finished; quiet = quietAfterWrite {
		if r.FolderState == stateOfFolder(folder) {
			g.log.Info("continuing the interrupted takeover of MinIO's folder")
		} else if err := g.awaitQuietFolder(ctx, folder, quiet, deadline); err != nil {
			return err
		}
		if err := g.importFolderSetup(ctx, folder, r); err != nil {
			return err
		}
		r.Finished = r.FolderState == stateOfFolder(folder) || !time.Now().Before(deadline)
	}
	if err := g.adoptSlashRule(ctx, &r.TakeoverLosses); err != nil {
		return err
	}
	if err := g.storeMinIOSettings(ctx); err != nil {
		return err
	}
	return g.writeTakeover(ctx, *r)
}

// stateOfFolder returns a text that changes when MinIO runs, or when drives come or go.
func stateOfFolder(folder *miniofolder.Deployment) string {
	return fmt.Sprintf("%s %s %d", folder.ID(), folder.LastActivity().Format(time.RFC3339Nano), len(folder.Notes()))
}

// awaitQuietFolder waits until the folder has been unchanged for quiet, or until the deadline.
func (g *Gateway) awaitQuietFolder(ctx context.Context, folder *miniofolder.Deployment, quiet time.Duration, deadline time.Time) error {
	last := folder.LastActivity()
	since := last
	if since.After(time.Now()) { // The file server's clock is ahead.
		since = time.Now()
	}
	for warned := false; time.Since(since) < quiet; {
		if !time.Now().Before(deadline) {
			g.log.Warn("taking the folder over although MinIO still writes to it; stop MinIO, and see minikv status")
			return nil
		}
		if err := pace.Sleep(ctx, quietPollEvery); err != nil {
			return err
		}
		latest := folder.LastActivity()
		if latest.Equal(last) {
			continue
		}
		if !warned {
			g.log.Warn("MinIO still writes to its folder; waiting for it to stop", zap.Time("until", deadline))
		}
		last, since = latest, time.Now()
		quiet, warned = quietAfterWrite, true
	}
	return nil
}

// importFolderSetup imports the identities and buckets that are still missing. It begins again if
// the folder has changed since r was stored. Identities then need no removal, because their
// importer updates and removes its own.
func (g *Gateway) importFolderSetup(ctx context.Context, folder *miniofolder.Deployment, r *takeoverRecord) error {
	state := stateOfFolder(folder)
	names, err := folder.Buckets()
	if err != nil {
		return err
	}
	done, err := g.pruneBuckets(ctx, r.Deployment != "", func(b *metapb.BucketRow) bool {
		_, inFolder := slices.BinarySearch(names, b.Name)
		return r.FolderState == state && inFolder && b.Origin != 0
	})
	if err != nil {
		return err
	}
	if r.FolderState != state {
		*r = takeoverRecord{Deployment: folder.ID(), FolderState: state, HasPolicyNames: true}
	}
	if err := g.recordTakeoverStart(ctx, *r); err != nil {
		return err
	}
	result, err := g.opt.MinIOFolder.Prepare(ctx, folder, g.takeoverStore(r, done))
	if err != nil {
		return err
	}
	g.log.Info("MinIO's users and buckets are taken over", zap.Int("buckets", result.Buckets))
	return nil
}

func (g *Gateway) takeoverStore(r *takeoverRecord, done map[string]bool) takeover.Store {
	// This server has no listener, and none of the port's rate limits, logs and domains.
	server := New(Config{
		Objects: g.Objects, Directory: g.opt.Accounts.directory, Callers: g.Callers, Identity: g.Identities,
		Region: g.opt.RequiredRegion, Audit: g.opt.Audit, replication: g.replication, notify: g.notify,
	})
	root := g.opt.Accounts.configured()[0]
	return takeover.Store{
		Handler: server, AccessKey: root.AccessKey, SecretKey: root.SecretKey,
		HasIdentities: r.HasIdentities, HasBucket: done,
		FinishIdentities: func(ctx context.Context, lost ops.TakeoverLosses) error {
			r.HasIdentities, r.TakeoverLosses = true, lost
			return g.writeTakeover(ctx, *r)
		},
		FinishBucket: g.attachFolder,
		Log:          func(line string) { g.log.Info("taking over MinIO's folder", zap.String("event", line)) },
	}
}

// recordTakeoverStart stores r, and then the folder's present state as the expected one.
func (g *Gateway) recordTakeoverStart(ctx context.Context, r takeoverRecord) error {
	if err := g.writeTakeover(ctx, r); err != nil {
		return err
	}
	return g.Origins.AcceptFolderChanges(ctx)
}

var errStoreInUse = errors.New("the store is already in use: set MINIKV_DATA to an empty directory, or copy the folder into this store with minikv import")

// pruneBuckets deletes those buckets of an interrupted takeover that keep rejects, and returns the
// names of the others.
func (g *Gateway) pruneBuckets(ctx context.Context, interrupted bool, keep func(*metapb.BucketRow) bool) (map[string]bool, error) {
	kept := map[string]bool{}
	for after := ""; ; {
		page, err := g.Objects.ListBuckets(ctx, iam.Service, &metapb.ListBucketsQuery{After: after, Limit: 1000})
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
			} else if err := g.deleteEmptyBucket(ctx, b); err != nil {
				return nil, errs.Wrap("removing the bucket "+b.Name+" of an interrupted start", err)
			}
		}
	}
}

func (g *Gateway) deleteEmptyBucket(ctx context.Context, b *metapb.BucketRow) error {
	if b.Origin != 0 {
		if err := g.Origins.End(ctx, b.Name, true); err != nil {
			return err
		}
	}
	permit, err := g.Objects.Allow(ctx, objects.Ask{Who: g.opt.Accounts.Root(), Action: iam.DeleteBucket, Bucket: object.Bucket(b.Name)})
	if err != nil {
		return err
	}
	return g.Objects.DeleteBucket(ctx, permit)
}
