package transfer

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"errors"
	"io"
	"iter"
	"slices"

	"golang.org/x/sync/errgroup"

	"minikv/gateway/origin/rows"
	"minikv/internal/errs"
	"minikv/internal/minio/keystream"
	"minikv/internal/minio/miniofolder"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// passDrives copies the keys of a bucket that the target does not have, and compares the others.
func (r *run) passDrives(ctx context.Context, d *drives, p *pair) error {
	r.current.Store(p)
	p.beginPass()
	g, gctx := errgroup.WithContext(ctx)
	g.SetLimit(r.Parallel)
	err := r.eachKey(gctx, d, p, func(k *miniofolder.Key, inTarget bool) {
		g.Go(func() error { return r.recordOutcome(gctx, p, k.Name, r.syncKey(gctx, d, p, k, inTarget)) })
	})
	err = cmp.Or(g.Wait(), err) // A worker's error is what canceled the listing.
	p.unfinished = !r.readOnly() && p.sums.Failed > 0
	for name := range p.objectLosses.all {
		if !r.readOnly() && !r.accepts(name) {
			p.unfinished = true
		}
	}
	return err
}

// eachKey is like mergeListings. It does not read ahead in the folder, because a Key holds the data
// of its small versions.
func (r *run) eachKey(ctx context.Context, d *drives, p *pair, each func(k *miniofolder.Key, inTarget bool)) error {
	next, stop := iter.Pull2(groupByKey(r.to.List(ctx, p.to, p.prefix, true)))
	defer stop()
	var dst []Entry // the versions of the target's next key, or nil after its last key
	var err error
	if !p.absent {
		dst, err, _ = next()
	}
	skipExtra := func() {
		if !dst[0].Marker {
			p.updateSums(func(s *Sums) { s.OnlyHere++ })
		}
		dst, err, _ = next()
	}
	leftovers, example := 0, ""
	for k, listErr := range d.folder.List(p.from, miniofolder.ListOptions{Prefix: p.prefix, Versions: true, Leftovers: true}) {
		// Both listings are sorted, so the target's keys before k are not in the folder.
		for listErr == nil && dst != nil && dst[0].Key < k.Name {
			skipExtra()
		}
		if err := cmp.Or(listErr, err, ctx.Err()); err != nil {
			return err
		}
		if k.Stray != nil {
			r.reportLosses(p, k.Name, []*miniofolder.Loss{k.Stray})
		} else if k.Leftovers > 0 {
			leftovers += k.Leftovers
			example = cmp.Or(example, k.Name)
		}
		for _, text := range k.Notes {
			r.emit(Event{Kind: "note", Bucket: p.to, Key: k.Name, Text: text})
		}
		if len(k.Versions) == 0 && k.Loss == nil {
			continue // The entry is not an object, so there is nothing to copy or compare.
		}
		inTarget := dst != nil && dst[0].Key == k.Name
		if inTarget {
			dst, err, _ = next()
		}
		each(k, inTarget)
	}
	for dst != nil {
		skipExtra()
	}
	if leftovers > 0 {
		r.note("%s: %d leftovers are not copied, the first at %q: too few drives have them, so MinIO did not serve them either", p.to, leftovers, example)
	}
	return err
}

// syncKey copies or compares all versions of a key, and reports the outcome.
func (r *run) syncKey(ctx context.Context, d *drives, p *pair, k *miniofolder.Key, inTarget bool) error {
	entries := entriesOf(k)
	progress := r.newKeyProgress(entries)
	defer progress.end()
	for _, e := range entries {
		if !e.Marker {
			p.updateSums(func(s *Sums) { s.Objects++; s.Bytes += e.Size })
		}
	}
	to := r.to.(*S3)
	copies := !inTarget && !r.readOnly()
	var result keystream.Result
	var sent []object.ImportedVersion
	versioned := d.settings[p.from][propertyVersioning] != ""
	lost, whole, err := rows.Import(k, versioned, r.Accept, func(versions []object.ImportedVersion) (err error) {
		sent = counted(ctx, versions, progress)
		if copies || inTarget {
			if result, err = to.sendKey(ctx, p.to, k.Name, sent, copies); err != nil {
				return err
			}
		}
		// The target also differs if an earlier run has left out a version with damaged data.
		mayBeAcceptedDamage := result.Difference != "" && len(r.Accept) > 0 && !r.DryRun
		if !copies && (r.Verify || mayBeAcceptedDamage) {
			return checkData(sent)
		}
		return nil
	})
	r.reportLosses(p, k.Name, lost)
	unfinished := copies && sent != nil && (err != nil || !whole)
	if unfinished && ctx.Err() == nil {
		// Clients can neither read nor write a key that stays unfinished.
		discardErr := to.discardKey(ctx, p.to, k.Name)
		err = cmp.Or(err, discardErr)
	}
	if err == nil && whole {
		r.countKey(p, k.Name, sent, result, copies || inTarget)
	}
	return err
}

// reportLosses names a key at once for each of its losses, since the report has only one example.
func (r *run) reportLosses(p *pair, key string, lost []*miniofolder.Loss) {
	for i, l := range lost {
		if slices.IndexFunc(lost, func(other *miniofolder.Loss) bool { return other.Property == l.Property }) < i {
			continue
		}
		p.objectLosses.add(l.Property, key, l.Reason)
		e := Loss{Bucket: p.to, Property: l.Property, Reason: l.Reason, Accepted: r.accepts(l.Property)}.Event()
		e.Key = key
		r.emit(e)
	}
}

func (r *run) countKey(p *pair, key string, versions []object.ImportedVersion, result keystream.Result, inTarget bool) {
	p.updateSums(func(s *Sums) {
		for _, v := range versions {
			switch {
			case !inTarget:
				s.MissingBytes += int64(v.Row.Size)
			case result.Copied && v.Row.DeleteMarker:
				s.Updated++
			case result.Copied:
				s.Copied, s.CopiedBytes = s.Copied+1, s.CopiedBytes+int64(v.Row.Size)
			}
		}
	})
	d := equal
	switch {
	case !inTarget:
		d = missing
	case result.Newer:
		d = changedByClient
	case result.Difference != "":
		d = outdated
	}
	p.count(d)
	if d != equal {
		r.emit(Event{Kind: string(d), Bucket: p.to, Key: key, Text: result.Difference})
	}
}

// counted returns versions whose data adds to the progress when it is read, until ctx ends.
func counted(ctx context.Context, versions []object.ImportedVersion, progress *keyProgress) []object.ImportedVersion {
	versions = slices.Clone(versions)
	for i, v := range versions {
		versions[i].Open = func(offset, length int64) (io.ReadCloser, error) {
			data, err := v.Open(offset, length)
			return countingReader{contextReader{data, ctx}, progress}, err
		}
	}
	return versions
}

type contextReader struct {
	io.ReadCloser
	ctx context.Context
}

func (c contextReader) Read(b []byte) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	return c.ReadCloser.Read(b)
}

// checkData reads the data of versions and checks it against their ETags, as a copy would.
func checkData(versions []object.ImportedVersion) error {
	for _, v := range versions {
		if v.Row.Size == 0 {
			continue
		}
		parts := v.Parts
		if len(parts) == 0 {
			parts = []*metapb.PartRow{{Size: v.Row.Size}}
		}
		var sums []byte
		for _, part := range parts {
			data, err := v.Open(int64(part.Offset), int64(part.Size))
			if err != nil {
				return err
			}
			h := md5.New()
			_, err = io.CopyN(h, data, int64(part.Size))
			if err = errors.Join(err, data.Close()); err != nil {
				return err
			}
			sums = h.Sum(sums)
		}
		if len(v.Parts) > 0 {
			sum := md5.Sum(sums)
			sums = sum[:]
		}
		if v.ETagIsMD5 && !bytes.Equal(sums, v.Row.Etag) {
			return errs.E("", errs.BadDigest, "the data of the version %s does not match its ETag", object.VersionID(v.Row))
		}
	}
	return nil
}
