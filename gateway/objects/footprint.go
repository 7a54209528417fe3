package objects

import (
	"context"
	"math/bits"

	"minikv/internal/errs"
	"minikv/internal/meta/metaquery"
	"minikv/internal/object"
	"minikv/internal/storage/stripe"
	"minikv/proto/metapb"
)

// Footprint describes the storage that a set of objects uses. Data that several objects share is
// counted for each of them.
type Footprint struct {
	Objects, Bytes uint64 // the number of versions, and their size as clients see it
	// Compressed counts the objects with compressed data. CompressedFrom and CompressedTo are the size
	// of that data before and after compression.
	Compressed, CompressedFrom, CompressedTo uint64
	Inline                                   uint64 // bytes stored in the metadata
	Pools                                    map[object.Code]*PoolFootprint
}

// PoolFootprint is the part of a Footprint in one pool.
type PoolFootprint struct {
	Bytes    uint64 // after compression and encryption
	RawBytes uint64 // including parity or all replicas
}

// MeasureObject adds one version of a key to f, or the current object if version is empty. It
// returns errs.NoSuchBucket or errs.NoSuchKey if there is no such object.
func (o *Objects) MeasureObject(ctx context.Context, f *Footprint, bucket, key, version string) error {
	obj, err := o.stat(ctx, GetRequest{Bucket: object.Bucket(bucket), Key: object.Key(key), Version: version})
	if err != nil {
		return err
	}
	if obj.Row == nil || obj.Row.DeleteMarker {
		return errs.E("objects.MeasureObject", errs.NoSuchKey, "the bucket %s has no object %q, or not that version of it", bucket, key)
	}
	return o.measure(ctx, f, obj.Row)
}

// MeasureBucket adds all versions below a prefix to f. It calls progress after each page.
func (o *Objects) MeasureBucket(ctx context.Context, f *Footprint, bucket, prefix string, progress func() error) error {
	q := &metapb.ListVersionsQuery{Bucket: bucket, Prefix: prefix, Limit: partsPageMax}
	for page, err := range metaquery.VersionPages(ctx, o.readVersions, q) {
		if err != nil {
			return err
		}
		for _, e := range page.Entries {
			if e.Row == nil {
				continue
			}
			// The parts are missing if the object was deleted since the page was read.
			if err := o.measure(ctx, f, e.Row); err != nil && !errs.Is(err, errs.BlobMissing) {
				return err
			}
		}
		if !page.Truncated {
			break
		}
		if err := progress(); err != nil {
			return err
		}
	}
	return nil
}

func (o *Objects) measure(ctx context.Context, f *Footprint, row *metapb.ObjectRow) error {
	if row.DeleteMarker {
		return nil
	}
	f.Objects, f.Bytes = f.Objects+1, f.Bytes+row.Size
	replicas, before := uint64(o.meta.Layout().GetPools()[0].GetReplication()), f.CompressedFrom
	if run := object.RunOf(row); run != nil {
		f.addRun(run, run.Length, replicas)
	} else if row.Inline {
		f.Inline += row.Size
	}
	for q, more := (&metapb.BodyPartsQuery{BodyId: row.BodyId, Limit: partsPageMax}), len(row.BodyId) > 0; more; {
		page, err := o.bodyParts(ctx, q)
		if err != nil {
			return err
		}
		for _, p := range page.Parts {
			for _, s := range p.Slices {
				f.addRun(object.RunOfSlice(s), s.Length, replicas)
			}
			q.After = p.Number
		}
		more = page.More
	}
	if f.CompressedFrom > before {
		f.Compressed++
	}
	return nil
}

// addRun adds the proportional storage of n bytes of a run to f.
func (f *Footprint) addRun(run *metapb.Run, n, replicas uint64) {
	if n == 0 || n > run.GetLength() {
		return
	}
	share := func(bytes uint64) uint64 {
		hi, lo := bits.Mul64(bytes, n)
		q, _ := bits.Div64(hi, lo, run.Length)
		return q
	}
	if run.Frames != nil {
		f.CompressedFrom, f.CompressedTo = f.CompressedFrom+n, f.CompressedTo+share(run.Frames.Length)
	}
	if f.Pools == nil {
		f.Pools = map[object.Code]*PoolFootprint{}
	}
	blob, left := object.StoredRun(run)
	for _, r := range run.Ranges {
		code, bytes := object.Code(r.Pool), min(left, uint64(r.Count)*uint64(blob))
		left -= bytes
		raw := bytes * replicas
		if code.Valid() && blob > 0 {
			whole, last := stripe.StoredLen(code, int(blob)), stripe.StoredLen(code, int(bytes%uint64(blob)))
			raw = (bytes/uint64(blob)*uint64(whole) + uint64(last)) * uint64(code.Pieces())
		}
		if f.Pools[code] == nil {
			f.Pools[code] = new(PoolFootprint)
		}
		f.Pools[code].Bytes += share(bytes)
		f.Pools[code].RawBytes += share(raw)
	}
}
