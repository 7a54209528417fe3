package transfer

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"slices"

	"golang.org/x/sync/errgroup"

	"minikv/internal/client/s3client"
)

// pass compares a bucket in the source and the target key by key, and resolves or reports each
// difference. Unless full is set, it skips the keys whose listings show no change.
func (r *run) pass(ctx context.Context, p *pair, full bool) error {
	r.current.Store(p)
	p.beginPass()
	p.deferred.Store(false)
	if !r.readOnly() {
		p.writeLosses.reset()
		defer r.flushRecord(ctx, p)
	}
	g, gctx := errgroup.WithContext(ctx)
	g.SetLimit(r.Parallel)
	do := func(key string, f func() error) {
		g.Go(func() error { return r.recordOutcome(gctx, p, key, f()) })
	}
	extra := func(dst []Entry) {
		// Skip a key whose newest version is a delete marker, unless the run prunes versions.
		// Read-through skips all extra keys.
		prunes := r.prunes(p) && !r.readOnly()
		if r.readThrough || (dst[0].Marker && !prunes) {
			return
		}
		do(dst[0].Key, func() error { return r.syncExtraKey(gctx, p, dst) })
	}
	err := r.mergeListings(gctx, p, r.Versions, extra, func(src, dst []Entry) {
		for _, e := range src {
			if !e.Marker {
				p.updateSums(func(s *Sums) { s.Objects++; s.Bytes += e.Size })
			}
		}
		progress := r.newKeyProgress(src)
		switch {
		case r.Versions && !src[0].Latest:
			do(src[0].Key, func() error { return fmt.Errorf("%s lists versions of the key, but none as the latest", r.from) })
			progress.end()
		case !full && unchangedListing(src, dst):
			p.updateSums(func(s *Sums) { s.Equal++ })
			progress.end()
		case r.Versions:
			do(src[0].Key, func() error {
				defer progress.end()
				return r.syncVersions(gctx, p, src, dst, progress)
			})
		default:
			var old *Entry
			if len(dst) > 0 {
				old = &dst[0]
			}
			do(src[0].Key, func() error {
				defer progress.end()
				return r.syncObject(gctx, p, src[0], old, progress)
			})
		}
	})
	if gerr := g.Wait(); gerr != nil {
		err = gerr // A worker's error is what canceled the listing.
	}
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	if err == nil && full && !r.Versions {
		err = r.reportOlderVersions(ctx, p)
	}
	return err
}

// mergeListings calls each for every key of the source, with the key's entries in the source and in
// the target. It calls extra for every key that only the target has. It streams both listings side
// by side, so that a bucket may have any number of keys.
func (r *run) mergeListings(ctx context.Context, p *pair, versions bool, extra func([]Entry), each func(src, dst []Entry)) error {
	next, stop := iter.Pull2(groupByKey(prefetch(ctx, func(ctx context.Context) iter.Seq2[Entry, error] {
		return r.to.List(ctx, p.to, p.prefix, versions && (r.Versions || !p.targetUnversioned))
	})))
	defer stop()
	dst, err, more := next()
	if r.readOnly() && (s3client.Code(err) == "NoSuchBucket" || errors.Is(err, fs.ErrNotExist)) {
		err, more = nil, false
	}
	last := ""
	for src, ferr := range groupByKey(prefetch(ctx, func(ctx context.Context) iter.Seq2[Entry, error] {
		return r.from.List(ctx, p.from, p.prefix, versions)
	})) {
		if ferr != nil {
			return ferr
		}
		key := src[0].Key
		// The source's listing is out of order, so the target's listing may already be past this key.
		if key < last {
			found, err := listKey(ctx, r.to, p.to, key, versions)
			if err != nil && !p.absent {
				return err
			}
			each(src, found)
			continue
		}
		for last = key; more && err == nil && dst[0].Key < key; dst, err, more = next() {
			extra(dst)
		}
		if err != nil {
			return err
		}
		if more && dst[0].Key == key {
			each(src, dst)
			dst, err, more = next()
			continue
		}
		each(src, nil)
	}
	for ; more && err == nil; dst, err, more = next() {
		extra(dst)
	}
	return err
}

// listKey returns the entries of a single key, or nil if the store does not have the key.
func listKey(ctx context.Context, s Store, bucket, key string, versions bool) ([]Entry, error) {
	group, err := firstOf(groupByKey(s.List(ctx, bucket, key, versions)))
	if err != nil || len(group) == 0 || group[0].Key != key { // A key sorts before all longer keys that begin with it.
		return nil, err
	}
	return group, nil
}

// firstOf returns the first element of a sequence, or the zero value if the sequence is empty.
func firstOf[T any](list iter.Seq2[T, error]) (T, error) {
	next, stop := iter.Pull2(list)
	defer stop()
	v, err, _ := next()
	return v, err
}

// groupByKey groups the consecutive entries of a listing that have the same key.
func groupByKey(list iter.Seq2[Entry, error]) iter.Seq2[[]Entry, error] {
	return func(yield func([]Entry, error) bool) {
		var group []Entry
		for e, err := range list {
			if err != nil {
				yield(nil, err)
				return
			}
			if len(group) > 0 && group[0].Key != e.Key {
				if !yield(group, nil) {
					return
				}
				group = nil
			}
			group = append(group, e)
		}
		if len(group) > 0 {
			yield(group, nil)
		}
	}
}

// syncObject compares one object with the target's. It copies the object or updates its properties
// if that is needed and allowed.
func (r *run) syncObject(ctx context.Context, p *pair, e Entry, old *Entry, progress *keyProgress) error {
	d, dst, err := r.compare(ctx, p, e, old)
	if err != nil {
		return err
	}
	// With read-through, clients are already using the target bucket, so differences in content are
	// left alone.
	if r.readThrough && d != equal {
		return nil
	}
	if d == changedByClient && r.Overwrite && !r.readOnly() {
		d = outdated
	}
	if d == equal {
		if d, err = r.reconcile(ctx, p, e, dst, true, progress); err == nil && d != updated && !r.readThrough {
			r.countDifference(p, d, e.Key)
		}
		return err
	}
	if d == changedByClient || r.readOnly() {
		r.countDifference(p, d, e.Key)
		return nil
	}
	old = nil
	if d != missing {
		old = &dst.Entry
	}
	_, err = r.copyObject(ctx, p, e, old, progress)
	return err
}

// syncExtraKey handles a key that only the target has: it deletes the key if the options allow
// that, and otherwise counts it. listed has the newest version first.
func (r *run) syncExtraKey(ctx context.Context, p *pair, listed []Entry) error {
	if r.readOnly() || !r.deletes() {
		p.updateSums(func(s *Sums) { s.OnlyHere++ })
		return nil
	}
	// If the run mirrors the deletion of versions, remove all copied versions of the key. A folder
	// lists no old versions, so a key's absence there does not show that they were deleted.
	if _, server := r.from.(*S3); server && r.prunes(p) {
		if done, err := r.removeExtraVersions(ctx, p, listed); done || err != nil {
			return err
		}
	}
	dst, err := r.statTarget(ctx, p, Entry{Key: listed[0].Key})
	if errors.Is(err, errNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	// The object was written or changed by a client, or was copied from another source.
	if !r.Delete && !r.isDeletableCopy(p, dst) {
		if m := markOf(dst); m.text != "" && m.source() == "" {
			r.note("%s: objects that the source does not have stay, because an earlier version of minikv copied them "+
				"without noting their source; --delete removes all objects that the source does not have", p.to)
		}
		p.updateSums(func(s *Sums) { s.OnlyHere++ })
		return nil
	}
	if _, err := r.from.Stat(ctx, p.from, dst.Key); !errors.Is(err, errNotFound) {
		return err // The source has the key again, or the check failed.
	}
	if err := r.remove(ctx, p, dst.Entry); err != nil {
		return err
	}
	p.updateSums(func(s *Sums) { s.Deleted++ })
	return nil
}

// removeExtraVersions deletes the copied versions of a key that the source does not have. It
// returns false if versions remain, so that the caller has to handle the newest one.
func (r *run) removeExtraVersions(ctx context.Context, p *pair, listed []Entry) (done bool, err error) {
	if src, err := listKey(ctx, r.from, p.from, listed[0].Key, true); len(src) > 0 || err != nil {
		// The source has the key after all and only listed it out of order, or the check failed.
		return true, err
	}
	slices.Reverse(listed)
	dst, err := r.targetVersions(ctx, p, listed)
	if err != nil {
		return false, err
	}
	// Deleting the newest version must not uncover another one.
	if slices.ContainsFunc(dst, func(v targetVersion) bool { return !v.deletable && !v.Marker }) {
		return false, nil
	}
	copies := slices.DeleteFunc(slices.Clone(dst), func(v targetVersion) bool { return v.Marker })
	if gone, err := r.removeVersions(ctx, p, copies, 0); !gone || err != nil {
		return false, err
	}
	return r.removeVersions(ctx, p, slices.DeleteFunc(dst, func(v targetVersion) bool { return !v.Marker || !v.deletable }), 0)
}

// remove deletes the newest version of a key in the target. If that creates a delete marker, it
// notes the marker's origin in the bucket's record.
func (r *run) remove(ctx context.Context, p *pair, old Entry) error {
	to, ok := r.to.(*S3)
	if !ok {
		return r.to.Remove(ctx, p.to, old)
	}
	marker, err := to.remove(ctx, p.to, old)
	if marker != "" && marker != nullVersion {
		p.record.remember(old.Key, marker, factMarker, p.source)
	}
	return err
}
