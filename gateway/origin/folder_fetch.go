package origin

import (
	"context"
	"time"

	"minikv/gateway/objects"
	"minikv/gateway/origin/rows"
	"minikv/internal/errs"
	"minikv/internal/meta/metaquery"
	"minikv/internal/minio/miniofolder"
	"minikv/internal/object"
	"minikv/internal/throttle"
	"minikv/proto/metapb"
)

// fetch copies all versions of a key for a client's command that depends on them. The copy
// continues if ctx is canceled, so that a large key is there when the client retries.
func (f *folderBucket) fetch(ctx context.Context, key string) error {
	done := make(chan error, 1)
	f.s.wg.Go(func() { done <- f.fetchNow(f.s.ctx, key) })
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (f *folderBucket) fetchNow(ctx context.Context, key string) error {
	if known, err := f.isKnown(ctx, key); known || err != nil { // A move may hold the lock to read it back.
		return err
	}
	unlock, err := f.lockKey(ctx, key)
	if err != nil {
		return err
	}
	defer unlock()
	if known, err := f.isKnown(ctx, key); known || err != nil {
		return err
	}
	k, err := f.lookup(key)
	if err != nil {
		return err
	}
	if !k.Exists() {
		return f.checkNotMissing(ctx, key)
	}
	release, err := f.reserveForClient(ctx, k)
	if err != nil {
		return err
	}
	defer release()
	lost, _, err := f.importKey(ctx, k, nil)
	if len(lost) > 0 {
		return unreadable(key, lost[0])
	}
	return err
}

// fetchWaitMax is how long a client's command waits for the space that a move is about to free.
const fetchWaitMax = 3 * time.Second

func (f *folderBucket) reserveForClient(ctx context.Context, k *miniofolder.Key) (release func(), err error) {
	for began := time.Now(); ; {
		release, err = f.s.folder.space.reserve(ctx, claim{sizeOf(k), noMargin})
		switch {
		case !errs.Is(err, errs.StorageFull) || time.Since(began) > fetchWaitMax:
			return release, err
		case f.s.mover() == nil:
			return nil, errs.E("origin", errs.StorageFull, "%s. The setting takeover.move frees the space of MinIO's files", errs.Message(err))
		}
		if err := throttle.Sleep(ctx, measureEvery/10); err != nil {
			return nil, err
		}
	}
}

// isKnown reports whether the store is authoritative for a key, as it is for all keys once the
// origin has ended.
func (f *folderBucket) isKnown(ctx context.Context, key string) (bool, error) {
	local, err := f.s.localVersion(ctx, f.row.Name, key, "")
	if err != nil {
		return false, err
	}
	return local.Row != nil || local.Known || local.Bucket.GetOrigin() == 0, nil
}

// localVersions returns the versions that a key has in the store, newest first.
func (f *folderBucket) localVersions(ctx context.Context, key string) (all []*metapb.ObjectRow, err error) {
	q := &metapb.ListVersionsQuery{Bucket: f.row.Name, Prefix: key, Limit: folderPageMin}
	for e, err := range metaquery.Versions(object.WithCaller(ctx, nil), f.s.Metadata.Read, q) {
		if err != nil {
			return nil, err
		}
		if e.Key != key {
			break
		}
		all = append(all, e.Row)
	}
	return all, nil
}

// lockKey keeps two copies of one key from discarding each other's versions.
func (f *folderBucket) lockKey(ctx context.Context, key string) (unlock func(), err error) {
	name, mine := string(f.row.Id)+key, make(chan struct{})
	for {
		other, held := f.s.importing.LoadOrStore(name, mine)
		if !held {
			return func() { f.s.importing.Delete(name); close(mine) }, nil
		}
		select {
		case <-other.(chan struct{}):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// importKey copies a key whole or not at all. The caller holds the key's lock.
func (f *folderBucket) importKey(ctx context.Context, k *miniofolder.Key, accepted []string) (lost []*miniofolder.Loss, written bool, err error) {
	begun := false
	versioned := f.row.Versioning != metapb.Versioning_UNVERSIONED
	lost, written, err = rows.Import(k, versioned, accepted, func(versions []object.ImportedVersion) error {
		givesUpVersions := begun || len(rows.Losses(k)) > 0 // Only damaged data causes a second call.
		if givesUpVersions {
			if err := f.s.writeInventory(ctx, f.entry(k.Name, incomplete)); err != nil {
				return err
			}
		}
		begun = true
		return f.s.objects.ImportKey(ctx, objects.ImportRequest{Bucket: f.row.Name, Key: k.Name, Origin: f.row.Origin, Versions: versions})
	})
	switch {
	case errs.Is(err, errs.Precondition): // a client has written or deleted the key meanwhile
		return nil, false, nil
	case err == nil && begun && !written && !f.s.isPaused(ctx): // A later backup may have the whole key.
		err = f.s.objects.DiscardImport(ctx, f.row.Name, k.Name)
	}
	return lost, written, err
}
