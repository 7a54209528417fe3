package transfer

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// nullVersion is the id of a version that was written while versioning was off.
const nullVersion = "null"

// version is a version or a delete marker of the target.
type version struct {
	Entry
	is        *Object // nil for a delete marker
	mark      provenance
	copied    bool // a transfer wrote it, so it is no client's work
	deletable bool // and it came from this source
}

// copyOf reports that the version is the copy of one of the source.
func (v version) copyOf(e Entry) bool {
	if id := v.mark.fields.Get(fieldVersion); v.deletable && id != "" && id != digest(e.Version) {
		return false // another version with the same bytes
	}
	unknown := v.mark.text != "" && v.mark.source() == "" // whether a client has replaced the bytes
	return v.same(e) || !e.Marker && (v.copied || unknown) && v.mark.etag == e.ETag && v.Size == e.Size
}

// versionsHere finds out where the target's versions of a key came from. They are oldest first.
func (r *run) versionsHere(ctx context.Context, p *pair, here []Entry) ([]version, error) {
	all, seen := make([]version, len(here)), map[string]bool{}
	_, each := r.to.(propertyStore)
	for i, e := range here {
		v := &all[i]
		v.Entry = e
		if e.Marker {
			source, _ := p.record.recall(e.Key, e.Version, factMarker)
			v.copied, v.deletable = source != "" && source == p.source, source != "" && source == p.source
			continue
		}
		if !each && i < len(here)-1 {
			continue
		}
		var err error
		if v.is, err = r.stat(ctx, p, e); errors.Is(err, errNotFound) {
			return nil, errChanged
		} else if err != nil {
			return nil, err
		}
		v.mark = markOf(v.is)
		if !seen[v.mark.text] || v.mark.source() == "" { // else a client has restored an older version
			v.copied, v.deletable = r.copied(p, v.is), r.deletable(p, v.is)
		}
		seen[v.mark.text] = true
	}
	return all, nil
}

// history copies those versions and delete markers of a key that the target lacks, in their order.
// Both lists have the newest first.
func (r *run) history(ctx context.Context, p *pair, there, listed []Entry, of *share) error {
	key := there[0].Key
	slices.Reverse(there)
	slices.Reverse(listed)
	count := len(there)
	if isMinIO(r.to) {
		there, listed = needed(there), needed(listed)
	}
	here, err := r.versionsHere(ctx, p, listed)
	if err != nil {
		return err
	}
	if len(there) == 0 {
		r.found(p, equal, key)
		return nil
	}
	if copies, surplus, ok := align(there, here); ok {
		return r.aligned(ctx, p, there, copies, surplus, count, of)
	}
	n, above := prefix(there, here)
	d := missing
	if len(above) > 0 {
		d = older
		top, newest := here[len(here)-1], there[len(there)-1]
		if !top.copied && !top.copyOf(newest) && !newest.Modified.After(top.Modified) {
			d = changed
		}
	}
	if d == changed && !r.Overwrite || r.looks() {
		r.found(p, d, key)
		return nil
	}
	if len(here) > n { // the next pass may remove what the source does not have
		p.deferred.Store(true)
	}
	if n == len(there) { // the source has removed its newest versions or delete markers
		if !slices.ContainsFunc(above, func(v version) bool { return !v.deletable || !v.Marker && !r.prunes(p) }) {
			if gone, err := r.removeVersions(ctx, p, above, count); gone || err != nil {
				return err
			}
		}
		n--
	}
	if p.targetSuspended && len(there)-n > 1 { // each would replace the one before
		if p.ownsVersioning {
			p.blocked.Store(true)
			return errChanged
		}
		return errors.New("its versions cannot be copied while versioning is suspended in the target")
	}
	var old *Entry
	if len(here) > 0 {
		old = &here[len(here)-1].Entry
	}
	for _, e := range there[n:] {
		if e.Marker {
			if old == nil || old.Marker {
				old = &Entry{Key: e.Key, Marker: true}
			}
			if err := r.remove(ctx, p, *old); err != nil {
				return err
			}
			p.count(func(s *Sums) { s.Updated++ })
			old = &e
			continue
		}
		etag, err := r.copyObject(ctx, p, e, old, of)
		if err != nil {
			return err
		}
		old = &Entry{Key: e.Key, Size: e.Size, ETag: etag}
	}
	return nil
}

// passWithVersioning repeats a pass that suspended versioning has blocked. It enables versioning in
// the target meanwhile. If the run ends before versioning is suspended again, the next run does it.
func (r *run) passWithVersioning(ctx context.Context, p *pair, full bool) error {
	s := &settingSync{run: r, p: p, prop: propertyNamed(propertyVersioning), to: r.to.(propertyStore), interim: true}
	if err := s.write(ctx, versioningDocument("Enabled")); err != nil {
		return err
	}
	r.save(ctx, p)
	p.targetSuspended, p.ownsVersioning = !s.wrote, s.wrote
	p.count(func(s *Sums) { r.done.Add(-s.Bytes) })
	if err := r.pass(ctx, p, full); err != nil || !p.settled {
		return err
	}
	return r.syncSettings(ctx, p, afterObjects)
}

// aligned is for a key of which the target has all versions. It compares their properties, and
// removes the copies of what the source has removed.
func (r *run) aligned(ctx context.Context, p *pair, there []Entry, copies, surplus []version, count int, of *share) error {
	state := equal
	for i, v := range copies {
		if v.is == nil {
			continue
		}
		d, err := r.reconcile(ctx, p, there[i], v.is, i == len(copies)-1, of)
		if err != nil || d == updated {
			return err
		}
		if d != equal && state != changed {
			state = d
		}
	}
	r.found(p, state, there[0].Key)
	surplus = slices.DeleteFunc(surplus, func(v version) bool {
		return !v.deletable || !r.prunes(p) && !v.Marker && !slices.ContainsFunc(there, v.copyOf) // a duplicate may always go
	})
	if r.looks() {
		return nil
	}
	_, err := r.removeVersions(ctx, p, surplus, count)
	return err
}

// prunes reports that the copies of versions go when the source has removed them.
func (r *run) prunes(p *pair) bool { return r.Versions && r.deletes() && p.sourceVersions }

// removeVersions permanently deletes versions of one key, and reports whether all are gone. It
// first confirms that the source has count versions: a listing may be out of order.
func (r *run) removeVersions(ctx context.Context, p *pair, all []version, count int) (gone bool, err error) {
	to, ok := r.to.(*S3)
	if !ok || len(all) == 0 {
		return ok, nil
	}
	key := all[0].Key
	there, err := under(ctx, r.from, p.from, key, true)
	if err != nil {
		return false, err
	}
	if len(there) != count {
		return false, errChanged
	}
	gone = true
	for _, v := range all {
		switch err := to.removeVersion(ctx, p.to, key, v.Version); {
		case err == nil:
			p.count(func(s *Sums) { s.Deleted++ })
		case declined(err):
			gone = false
			r.note("%s: a version that the source does not have cannot be deleted: %s", p.to, Plain(err))
		default:
			return false, err
		}
	}
	return gone, nil
}

// needed leaves out delete markers that hide nothing, which MinIO does not make.
func needed(all []Entry) (some []Entry) {
	for _, e := range all {
		if n := len(some); !e.Marker || n > 0 && !some[n-1].Marker {
			some = append(some, e)
		}
	}
	return some
}

// align finds the copy of each version of the source, in order and with the newest on top. The
// target may have more versions.
func align(there []Entry, here []version) (copies, surplus []version, ok bool) {
	n := len(there)
	if len(here) == 0 || !here[len(here)-1].copyOf(there[n-1]) {
		return nil, nil, false
	}
	copies = make([]version, n)
	for _, v := range slices.Backward(here) {
		if n > 0 && v.copyOf(there[n-1]) {
			n--
			copies[n] = v
		} else {
			surplus = append(surplus, v)
		}
	}
	return copies, surplus, n == 0
}

// prefix returns how many of the source's oldest versions the target has in order, and what the
// target has on top of those.
func prefix(there []Entry, here []version) (n int, above []version) {
	above = here
	for i, v := range here {
		if n < len(there) && v.copyOf(there[n]) {
			n, above = n+1, here[i+1:]
		}
	}
	return n, above
}

// olderVersions reports the versions that a run without Options.Versions leaves behind.
func (r *run) olderVersions(ctx context.Context, p *pair) error {
	if _, server := r.from.(*S3); !server || !p.mayHaveVersions {
		return nil
	}
	reason := fmt.Sprintf("%s keeps versions; older ones are not copied without --versions", p.from)
	if _, folder := r.to.(*Folder); folder || r.through {
		reason = fmt.Sprintf("%s keeps versions; only a plain import or export between servers copies older ones, with --versions", p.from)
	}
	err := r.merge(ctx, p, true, func([]Entry) {}, func(there, here []Entry) {
		if len(here) > 0 && !here[0].Marker {
			here = here[1:]
		}
		for _, e := range there[1:] {
			if i := slices.IndexFunc(here, e.same); i >= 0 {
				here = here[i+1:]
			} else if !e.Marker {
				p.objectLosses.add(propertyVersions, e.Key, reason)
			}
		}
	})
	if declined(err) {
		p.objectLosses.add(propertyVersions, "", "cannot list the older versions: "+Plain(err))
		return nil
	}
	return err
}
