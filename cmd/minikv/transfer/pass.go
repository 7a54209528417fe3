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
	r.now.Store(p)
	p.begin()
	p.deferred.Store(false)
	if !r.looks() {
		p.writeLosses.reset()
		defer r.save(ctx, p)
	}
	g, gctx := errgroup.WithContext(ctx)
	g.SetLimit(r.Parallel)
	do := func(key string, f func() error) {
		g.Go(func() error { return r.outcome(gctx, p, key, f()) })
	}
	extra := func(here []Entry) {
		if r.through || here[0].Marker && (!r.prunes(p) || r.looks()) { // newest first
			return
		}
		do(here[0].Key, func() error { return r.extra(gctx, p, here) })
	}
	err := r.merge(gctx, p, r.Versions, extra, func(there, here []Entry) {
		for _, e := range there {
			if !e.Marker {
				p.count(func(s *Sums) { s.Objects++; s.Bytes += e.Size })
			}
		}
		of := r.share(there)
		switch {
		case r.Versions && !there[0].Latest:
			do(there[0].Key, func() error { return fmt.Errorf("%s lists versions of the key, but none as the latest", r.from) })
			of.end()
		case !full && unchangedListing(there, here):
			p.count(func(s *Sums) { s.Equal++ })
			of.end()
		case r.Versions:
			do(there[0].Key, func() error {
				defer of.end()
				return r.history(gctx, p, there, here, of)
			})
		default:
			var old *Entry
			if len(here) > 0 {
				old = &here[0]
			}
			do(there[0].Key, func() error {
				defer of.end()
				return r.object(gctx, p, there[0], old, of)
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
		err = r.olderVersions(ctx, p)
	}
	return err
}

// merge gives each key of the source, with what the target has under it; extra gets what only the
// target has. Both lists are read side by side, so that a bucket may have any number of keys.
func (r *run) merge(ctx context.Context, p *pair, versions bool, extra func([]Entry), each func(there, here []Entry)) error {
	next, stop := iter.Pull2(keys(ahead(ctx, func(ctx context.Context) iter.Seq2[Entry, error] {
		return r.to.List(ctx, p.to, p.prefix, versions && (r.Versions || !p.targetUnversioned))
	})))
	defer stop()
	here, err, more := next()
	if r.looks() && (s3client.Code(err) == "NoSuchBucket" || errors.Is(err, fs.ErrNotExist)) {
		err, more = nil, false
	}
	last := ""
	for there, ferr := range keys(ahead(ctx, func(ctx context.Context) iter.Seq2[Entry, error] {
		return r.from.List(ctx, p.from, p.prefix, versions)
	})) {
		if ferr != nil {
			return ferr
		}
		key := there[0].Key
		if key < last { // a list that is out of order: this key may have been passed over
			found, err := under(ctx, r.to, p.to, key, versions)
			if err != nil && !p.absent {
				return err
			}
			each(there, found)
			continue
		}
		for last = key; more && err == nil && here[0].Key < key; here, err, more = next() {
			extra(here)
		}
		if err != nil {
			return err
		}
		if more && here[0].Key == key {
			each(there, here)
			here, err, more = next()
			continue
		}
		each(there, nil)
	}
	for ; more && err == nil; here, err, more = next() {
		extra(here)
	}
	return err
}

// under is what a store has under a key.
func under(ctx context.Context, s Store, bucket, key string, versions bool) ([]Entry, error) {
	group, err := firstOf(keys(s.List(ctx, bucket, key, versions)))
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

// keys puts the versions of a key together.
func keys(list iter.Seq2[Entry, error]) iter.Seq2[[]Entry, error] {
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

// object compares one object, and copies it if it may.
func (r *run) object(ctx context.Context, p *pair, e Entry, old *Entry, of *share) error {
	d, is, err := r.compare(ctx, p, e, old)
	if err != nil || r.through && d != equal { // clients are using the bucket
		return err
	}
	if d == changed && r.Overwrite && !r.looks() {
		d = older
	}
	if d == equal {
		if d, err = r.reconcile(ctx, p, e, is, true, of); err == nil && d != updated && !r.through {
			r.found(p, d, e.Key)
		}
		return err
	}
	if d == changed || r.looks() {
		r.found(p, d, e.Key)
		return nil
	}
	old = nil
	if d != missing {
		old = &is.Entry
	}
	_, err = r.copyObject(ctx, p, e, old, of)
	return err
}

// extra is for a key that only the target has. Its newest version comes first.
func (r *run) extra(ctx context.Context, p *pair, here []Entry) error {
	if r.looks() || !r.deletes() {
		p.count(func(s *Sums) { s.OnlyHere++ })
		return nil
	}
	if _, server := r.from.(*S3); server && r.prunes(p) {
		if done, err := r.extraVersions(ctx, p, here); done || err != nil {
			return err
		}
	}
	is, err := r.stat(ctx, p, Entry{Key: here[0].Key})
	if errors.Is(err, errNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	if !r.Delete && !r.deletable(p, is) { // a client's, changed by one, or from another source
		if m := markOf(is); m.text != "" && m.source() == "" {
			r.note("%s: objects that the source does not have stay, because an earlier version of minikv copied them "+
				"without noting their source; --delete removes all objects that the source does not have", p.to)
		}
		p.count(func(s *Sums) { s.OnlyHere++ })
		return nil
	}
	if _, err := r.from.Stat(ctx, p.from, is.Key); !errors.Is(err, errNotFound) {
		return err // it is there again, or nobody can tell
	}
	if err := r.remove(ctx, p, is.Entry); err != nil {
		return err
	}
	p.count(func(s *Sums) { s.Deleted++ })
	return nil
}

// extraVersions removes the copies of all versions of a key. It reports false if the newest stays.
func (r *run) extraVersions(ctx context.Context, p *pair, listed []Entry) (done bool, err error) {
	if there, err := under(ctx, r.from, p.from, listed[0].Key, true); len(there) > 0 || err != nil {
		return true, err // the source lists its keys in another order
	}
	slices.Reverse(listed)
	here, err := r.versionsHere(ctx, p, listed)
	if err != nil {
		return false, err
	}
	// Deleting the newest version must not uncover another one.
	if slices.ContainsFunc(here, func(v version) bool { return !v.deletable && !v.Marker }) {
		return false, nil
	}
	copies := slices.DeleteFunc(slices.Clone(here), func(v version) bool { return v.Marker })
	if gone, err := r.removeVersions(ctx, p, copies, 0); !gone || err != nil {
		return false, err
	}
	return r.removeVersions(ctx, p, slices.DeleteFunc(here, func(v version) bool { return !v.Marker || !v.deletable }), 0)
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
