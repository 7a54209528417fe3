package transfer

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"slices"

	"golang.org/x/sync/errgroup"

	"minikv/internal/s3client"
)

// pass compares a bucket on both sides, key after key, and does something about each difference.
// Unless it is full, it skips the keys whose listings show no change.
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
		if r.readThrough || dst[0].Marker && (!r.prunes(p) || r.readOnly()) { // newest first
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
		err = gerr // what ended the list
	}
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	if err == nil && full && !r.Versions {
		err = r.reportOlderVersions(ctx, p)
	}
	return err
}

// mergeListings gives each key of the source, with what the target has under it; extra gets what
// only the target has. Both lists are read side by side, so that a bucket may have any number of
// keys.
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
		if key < last { // a list that is out of order: this key may have been passed over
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

// listKey is what a store has under a key.
func listKey(ctx context.Context, s Store, bucket, key string, versions bool) ([]Entry, error) {
	group, err := firstOf(groupByKey(s.List(ctx, bucket, key, versions)))
	if err != nil || len(group) == 0 || group[0].Key != key { // it comes before all that it begins
		return nil, err
	}
	return group, nil
}

// firstOf is the first of a list; the zero value: it is empty.
func firstOf[T any](list iter.Seq2[T, error]) (T, error) {
	next, stop := iter.Pull2(list)
	defer stop()
	v, err, _ := next()
	return v, err
}

// groupByKey puts the versions of a key together.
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

// syncObject compares one object, and copies it if it may.
func (r *run) syncObject(ctx context.Context, p *pair, e Entry, old *Entry, progress *keyProgress) error {
	d, dst, err := r.compare(ctx, p, e, old)
	if err != nil || r.readThrough && d != equal { // clients are using the bucket
		return err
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

// syncExtraKey is for a key that only the target has. Its newest version comes first.
func (r *run) syncExtraKey(ctx context.Context, p *pair, listed []Entry) error {
	if r.readOnly() || !r.deletes() {
		p.updateSums(func(s *Sums) { s.OnlyHere++ })
		return nil
	}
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
	if !r.Delete && !r.isDeletableCopy(p, dst) { // a client's, changed by one, or from another source
		if m := markOf(dst); m.text != "" && m.source() == "" {
			r.note("%s: objects that the source does not have stay, because an earlier version of minikv copied them "+
				"without noting their source; --delete removes all objects that the source does not have", p.to)
		}
		p.updateSums(func(s *Sums) { s.OnlyHere++ })
		return nil
	}
	if _, err := r.from.Stat(ctx, p.from, dst.Key); !errors.Is(err, errNotFound) {
		return err // it is there again, or nobody can tell
	}
	if err := r.remove(ctx, p, dst.Entry); err != nil {
		return err
	}
	p.updateSums(func(s *Sums) { s.Deleted++ })
	return nil
}

// removeExtraVersions removes the copies of all versions of a key. It reports false if the newest
// stays.
func (r *run) removeExtraVersions(ctx context.Context, p *pair, listed []Entry) (done bool, err error) {
	if src, err := listKey(ctx, r.from, p.from, listed[0].Key, true); len(src) > 0 || err != nil {
		return true, err // the source lists its keys in another order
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

// remove deletes the newest version of a key in the target, and records the delete marker.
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
