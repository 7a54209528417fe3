package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"minikv/internal/client/s3client"
)

// statTarget returns an object version of the target. If the object's mark did not fit into its
// metadata, statTarget restores it from the bucket's record.
func (r *run) statTarget(ctx context.Context, p *pair, e Entry) (dst *Object, err error) {
	if to, ok := r.to.(propertyStore); ok {
		dst, err = to.inspect(ctx, p.to, e)
	} else {
		dst, err = r.to.Stat(ctx, p.to, e.Key)
	}
	if err != nil {
		return nil, err
	}
	if dst.ETag == e.ETag && dst.Modified.Equal(e.Modified.Truncate(time.Second)) {
		dst.Modified = e.Modified // Unlike HEAD, listings report fractions of a second.
	}
	if text, known := p.record.recall(dst.Key, dst.ETag, factMark); known && dst.Metadata[markName] == "" && dst.Metadata != nil {
		dst.Metadata[markName] = text
	}
	return dst, nil
}

// readProperties fetches the wanted properties of an object that need a separate request. Those
// that the credentials may not read are listed in o.unread. locks is true if the bucket may have
// object lock.
func readProperties(ctx context.Context, store Store, bucket string, o *Object, locks bool, wanted func(*property) bool) error {
	s, ok := store.(*S3)
	if !ok {
		return nil
	}
	for _, prop := range properties {
		of := prop.object
		if of == nil || of.read == nil {
			continue
		}
		cannotExist := (of.lock && !locks) || s.lacks(prop)
		if cannotExist || !wanted(prop) {
			continue
		}
		switch err := of.read(s, ctx, bucket, o); {
		case errors.Is(err, errUnsupported):
		case Status(err) == 403 && !IsFatal(err):
			o.cannotRead(prop.name, err)
		case err != nil:
			return wrapReadConflict(err)
		}
	}
	return nil
}

func allProperties(*property) bool { return true }

// propertyDiff describes a property in which an object and its copy differ, or that could not be
// compared.
type propertyDiff struct {
	prop *property
	// state is outdated if the copy has to be updated, and changedByClient if a client changed the
	// property. It is empty if the difference can only be reported as a loss.
	state  difference
	reason string
}

// reconcile compares the properties of an object and its copy, which have the same bytes. It
// updates the properties that have changed at the source, and reports the other differences. A
// property that cannot be updated in place requires a new copy, which is possible only for the
// newest version.
func (r *run) reconcile(ctx context.Context, p *pair, e Entry, dst *Object, newest bool, progress *keyProgress) (difference, error) {
	from, ok := r.from.(propertyStore)
	to, both := r.to.(propertyStore)
	if !ok || !both {
		return equal, nil
	}
	src, err := from.inspect(ctx, p.from, e)
	switch {
	case errors.Is(err, errNotFound):
		return equal, errChanged
	case err != nil:
		return equal, err
	case e.Version == "" && src.Size != e.Size: // The object was replaced after the listing.
		return equal, errChanged
	}
	// Both sides are checked, so that the error names every damaged file.
	srcErr := r.checkFile(src)
	dstErr := r.checkFile(dst)
	if err := errors.Join(srcErr, dstErr); err != nil {
		return equal, err
	}
	if src.bare { // A file without a sidecar has no properties to compare.
		return equal, nil
	}
	if err := r.readBoth(ctx, p, src, dst); err != nil {
		return equal, err
	}
	diffs := r.diffProperties(ctx, p, e, src, dst)
	// A new copy replaces all properties, so it would undo a client's change.
	keepsClientChange := func(v propertyDiff) bool { return v.state == changedByClient && !v.prop.object.optional }
	mayRecopy := !r.readOnly() && newest && !slices.ContainsFunc(diffs, keepsClientChange)
	if mayRecopy && slices.ContainsFunc(diffs, propertyDiff.needsRecopy) {
		plaintext := src.Encryption.Algorithm != "" && dst.Encryption.Algorithm == ""
		return updated, r.copyAgain(ctx, p, e, dst, plaintext, progress)
	}
	return r.updateProperties(ctx, p, to, e, src, dst, diffs)
}

// needsRecopy reports whether the property is outdated and cannot be updated in place.
func (v propertyDiff) needsRecopy() bool { return v.state == outdated && v.prop.object.write == nil }

// updateProperties updates the outdated properties of a copy in place, and records the remaining
// differences as losses. It returns the state of those that are not accepted, where
// changedByClient takes precedence.
func (r *run) updateProperties(ctx context.Context, p *pair, to propertyStore, e Entry, src, dst *Object, diffs []propertyDiff) (difference, error) {
	state := equal
	for _, v := range diffs {
		switch {
		case v.state != outdated || r.readOnly():
		case v.needsRecopy():
			v.state, v.reason = "", differsReason(v.prop, ", and the copy cannot be replaced: it is an older version, or a client changed it")
			p.writeLosses.add(v.prop.name, e.Key, v.reason)
		default:
			err := to.update(ctx, p.to, v.prop, dst, src)
			if err == nil {
				if dst.file == "" {
					p.record.remember(dst.Key, dst.identity(), v.prop.object.code, digest(v.prop.object.value(src)))
				}
				p.updateSums(func(s *Sums) { s.Updated++ })
				continue
			}
			if !isRefusal(err) {
				return "", wrapReadConflict(err)
			}
			v.state, v.reason = "", refusedReason(v.prop, err)
			p.writeLosses.add(v.prop.name, e.Key, v.reason)
		}
		p.objectLosses.add(v.prop.name, e.Key, v.reason)
		if v.state != "" && !r.accepts(v.prop.name) && state != changedByClient {
			state = v.state
		}
	}
	return state, nil
}

// readBoth reads all properties of an object and of its copy.
func (r *run) readBoth(ctx context.Context, p *pair, src, dst *Object) error {
	if err := readProperties(ctx, r.from, p.from, src, p.sourceLocks, allProperties); err != nil {
		return err
	}
	return readProperties(ctx, r.to, p.to, dst, p.targetLocks, func(prop *property) bool {
		if (prop.name == propertyTags && dst.tagCount > 0) || prop.name == propertyACL {
			return true
		}
		base, _ := r.lastWrittenDigest(p, src, dst, prop)
		// If the source has no value and no transfer wrote one, the response headers are enough.
		return base != "" || prop.object.value(src) != ""
	})
}

// diffProperties returns the properties in which an object and its copy differ.
func (r *run) diffProperties(ctx context.Context, p *pair, e Entry, src, dst *Object) (all []propertyDiff) {
	src.Modified = e.Modified
	for _, prop := range properties {
		of := prop.object
		if of == nil {
			continue
		}
		if err := src.unread[prop.name]; err != nil {
			all = append(all, propertyDiff{prop, "", unreadableReason(prop, "source", err)})
			continue
		}
		if of.value == nil || of.value(src) == of.value(dst) {
			if of.check != nil {
				if reason := of.check(src, dst); reason != "" {
					all = append(all, propertyDiff{prop, "", reason})
				}
			}
			continue
		}
		if err := dst.unread[prop.name]; err != nil {
			all = append(all, propertyDiff{prop, "", unreadableReason(prop, "target", err)})
			continue
		}
		// A copy that still has the value that a transfer gave it may follow the source.
		base, known := r.lastWrittenDigest(p, src, dst, prop)
		untouched := known && base == digest(of.value(dst))
		obstacle := ""
		if of.obstacle != nil && of.value(src) != "" {
			obstacle = of.obstacle(r, ctx, p, src)
		}
		followsRemoval := untouched && markOf(dst).source() != "" && !of.keepIfRemoved
		mayTighten := of.stricter != nil && (r.isReplaceableCopy(p, dst) || (r.readThrough && known))
		switch {
		case of.optional && of.value(src) == "" && !followsRemoval:
		// The copy keeps its value, which may be a default of the target.
		case obstacle != "":
			all = append(all, propertyDiff{prop, "", obstacle})
		case untouched, r.Overwrite && !r.readOnly(), mayTighten && of.stricter(src, dst):
			all = append(all, propertyDiff{prop, outdated, differsReason(prop, "")})
		default:
			all = append(all, propertyDiff{prop, changedByClient, differsReason(prop, ": a client changed the copy, or the target did not store the value; --overwrite replaces it")})
		}
	}
	return all
}

// lastWrittenDigest returns the digest of the value that a transfer last gave a property of a copy.
// If the copy has another value, a client has changed it.
func (r *run) lastWrittenDigest(p *pair, src, dst *Object, prop *property) (base string, known bool) {
	of, m := prop.object, markOf(dst)
	if dst.file != "" { // Only export writes the sidecar of a file.
		return digest(of.value(dst)), dst.ETag != ""
	}
	if base, known = p.record.recall(dst.Key, dst.identity(), of.code); known {
		return base, true
	}
	switch {
	// With read-through, the server copied the object. It kept the modification time, but not all
	// properties.
	case r.readThrough:
		return "", sameSecond(dst.Modified, src.Modified) && prop.name != propertyTags
	case m.source() != "":
		return m.fields.Get(of.code), m.source() == p.source
	case m.text != "" && of.write == nil && src.Modified.After(dst.Modified):
		return digest(of.value(dst)), true // The source's metadata was replaced after the copy.
	}
	// If there is a mark, an earlier release made the copy, and may have left the property out.
	return "", m.text != ""
}

func sameSecond(a, b time.Time) bool { return a.Unix() == b.Unix() }

// copyAgain replaces a copy whose properties cannot be updated in place. In a versioned bucket it
// then deletes the old copy in two cases: with Options.Versions, because the source has no such
// version, and if plaintext is set, which means that the old copy should have been encrypted.
func (r *run) copyAgain(ctx context.Context, p *pair, e Entry, dst *Object, plaintext bool, progress *keyProgress) error {
	if _, err := r.copyObject(ctx, p, e, &dst.Entry, progress); err != nil {
		return err
	}
	to, ok := r.to.(*S3)
	deletesOldCopy := r.Versions || plaintext
	if !ok || !deletesOldCopy {
		return nil
	}
	now, err := to.Stat(ctx, p.to, dst.Key)
	if err != nil || now.storedVersion == "" || now.storedVersion == cmp.Or(dst.storedVersion, nullVersion) {
		return wrapReadConflict(err) // Unless Stat failed, the new copy has overwritten the old one.
	}
	err = to.removeVersion(ctx, p.to, dst.Key, cmp.Or(dst.storedVersion, nullVersion))
	if isRefusal(err) && plaintext {
		p.writeLosses.add(propertyEncryption, dst.Key, fmt.Sprintf("an unencrypted copy stays as an older version: %s", Plain(err)))
	}
	if isRefusal(err) {
		return nil
	}
	return err
}

func (r *run) lockObstacle(_ context.Context, p *pair, _ *Object) string {
	if !p.targetLocks {
		return "the target bucket does not have object lock"
	}
	return ""
}

func (r *run) classObstacle(_ context.Context, p *pair, o *Object) string {
	if to, ok := r.to.(*S3); ok && (copiedClass(o) == "" || to.bucket(p.to).Refused(s3client.Class, copiedClass(o))) {
		return "the target does not have the storage class " + o.Headers.StorageClass
	}
	return ""
}
