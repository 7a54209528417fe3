package objects

import (
	"context"
	"fmt"
	"io"

	"minikv/gateway/payload"
	"minikv/internal/digest"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/throttle"
	"minikv/proto/metapb"
)

// These constants limit the memory use of VerifyContents.
const (
	contentsPage     = 500       // entries in one page of a listing
	contentsBuffer   = 256 << 10 // bytes in one read; the reader has two more buffers of up to 1 MiB
	contentsListings = 8         // buckets whose first pages are read at once

	// The window of objects that are read at once has a limit on their number and on their size. An
	// object counts at most as much as its reader holds.
	contentsWindow      = 64
	contentsWindowBytes = 16 << 20
	contentsReaderBytes = 4 << 20
	contentsFirstRead   = 1 << 20 // the most that opening an object reads
)

// ContentsOptions configures VerifyContents.
type ContentsOptions struct {
	Bucket string // the bucket to verify, or "" for all buckets
	// Pace, if not nil, blocks until n more bytes may be read. It is called concurrently.
	Pace func(ctx context.Context, n int64) error
}

// WrongContent describes an object whose data does not match its metadata or cannot be read.
type WrongContent struct {
	Bucket, Key, Version string
	Kind                 string // "etag", "checksum", "part etag", "part checksum", "size", "unread"
	Text                 string
}

// Contents holds the running totals of VerifyContents.
type Contents struct {
	Buckets, Objects, Bytes int64 // each version counts as an object
	Wrong                   int64 // objects with at least one mismatch
	Unread                  int64 // objects that could not be read to their end
	Changed                 int64 // objects that were overwritten or deleted during the check
	Sealed                  int64 // SSE-C objects, which cannot be read without the client's key
}

func (c *Contents) add(more Contents) {
	c.Objects += more.Objects
	c.Bytes += more.Bytes
	c.Wrong += more.Wrong
	c.Unread += more.Unread
	c.Changed += more.Changed
	c.Sealed += more.Sealed
}

// VerifyContents reads every object version as a GET does, from any intact replica, and compares
// its data with the ETags and checksums of the object and its parts. It reads a window of objects
// at once. It calls found for each problem and progress after each object, in the order of the
// listing and on the caller's goroutine, and stops if either returns an error.
func (o *Objects) VerifyContents(ctx context.Context, opt ContentsOptions, found func(WrongContent) error, progress func(Contents) error) (Contents, error) {
	const op = "objects.VerifyContents"
	w := &contentsWalk{o: o, opt: opt, found: found, progress: progress, reads: throttle.NewOrdered(ctx, contentsWindow, contentsWindowBytes)}
	defer w.reads.Close()
	if err := w.startAll(ctx); err != nil {
		return w.totals, errs.Wrap(op, err)
	}
	err := w.reads.Wait()
	return w.totals, errs.Wrap(op, err)
}

// contentsVerifier holds the state and the result of the verification of one object version.
type contentsVerifier struct {
	o    *Objects
	pace func(ctx context.Context, n int64) error // see ContentsOptions.Pace
	paid int64                                    // the bytes that pace has admitted
	buf  []byte

	counts   Contents
	findings []WrongContent // a few for each part at most
}

// report records a finding.
func (v *contentsVerifier) report(obj *Object, key, kind, format string, args ...any) {
	v.findings = append(v.findings, WrongContent{
		Bucket: obj.Bucket.GetName(), Key: key, Version: object.VersionID(obj.Row), Kind: kind, Text: fmt.Sprintf(format, args...),
	})
}

// pay blocks until the object may be read up to the offset end.
func (v *contentsVerifier) pay(ctx context.Context, end int64) error {
	if v.pace == nil || end <= v.paid {
		return nil
	}
	due := end - v.paid
	v.paid = end
	return v.pace(ctx, due)
}

// body reads an object's data, part by part if it is a multipart object, and compares it with the
// recorded ETag and checksum.
func (v *contentsVerifier) body(ctx context.Context, obj *Object, key string, body *payload.Reader) error {
	want := DigestChecksum(obj.Row.Checksum)
	need := digest.Options{MD5: obj.Row.EtagParts == 0}
	composite := want.Type == digest.Composite
	if !want.IsZero() && !composite {
		need.Checksums = digest.SetOf(want.Algorithm)
	}
	whole := digest.NewHasher(need)
	defer whole.Release()
	// A multipart ETag and a composite checksum are computed from the digests of the parts.
	var etag digest.ETagJoiner
	var join *digest.Joiner
	if composite {
		var err error
		if join, err = digest.NewJoiner(want.Algorithm, digest.Composite); err != nil {
			return err
		}
	}
	if obj.Row.EtagParts == 0 && !composite {
		if err := v.read(ctx, body, obj.Size, whole); err != nil {
			return err
		}
	} else if err := v.parts(ctx, obj, key, body, want.Algorithm, whole, &etag, join); err != nil {
		return err
	}
	sums := whole.Sums()
	got, is := sums.ETag(), RowETag(obj.Row)
	if obj.Row.EtagParts > 0 {
		got = etag.ETag()
	}
	if got != is && object.HasMD5ETag(obj.Row) {
		v.report(obj, key, "etag", "its data has the ETag %s, not %s", got, is)
	}
	importedWithoutParts := composite && want.Parts > 1 && obj.Row.Parts == 0
	if want.IsZero() || importedWithoutParts {
		return nil // there is no checksum, or it cannot be computed without the part boundaries
	}
	sum := sums.Checksum(want.Algorithm)
	if composite {
		sum = join.Checksum()
	}
	if sum != want {
		v.report(obj, key, "checksum", "its data has %s %s, not %s", want.Algorithm, sum, want)
	}
	return nil
}

// parts verifies the parts of a multipart object in order. A multipart object whose body is one
// whole run has a single part and no part row.
func (v *contentsVerifier) parts(ctx context.Context, obj *Object, key string, body *payload.Reader, a digest.Algorithm, whole *digest.Hasher,
	etag *digest.ETagJoiner, join *digest.Joiner) error {
	if len(obj.Row.GetBodyId()) == 0 && len(obj.parts) == 0 {
		return v.part(ctx, obj, key, body, &metapb.PartRow{Number: 1, Size: obj.Size}, a, whole, etag, join)
	}
	read, after := uint64(0), uint32(0)
	for {
		page, err := obj.Parts(ctx, after, partsPageMax)
		if err != nil {
			return err
		}
		for _, p := range page.Parts {
			if p.Offset != read || p.Size > obj.Size-read {
				v.report(obj, key, "size", "part %d lies at %d, %d bytes long, and %d bytes are before it", p.Number, p.Offset, p.Size, read)
				return nil
			}
			if err := v.part(ctx, obj, key, body, p, a, whole, etag, join); err != nil {
				return err
			}
			read, after = read+p.Size, p.Number
		}
		if !page.More || len(page.Parts) == 0 {
			break
		}
	}
	if read != obj.Size {
		v.report(obj, key, "size", "its parts have %d bytes, not %d", read, obj.Size)
	}
	return nil
}

// part reads one part and compares its digests with those in its row.
func (v *contentsVerifier) part(ctx context.Context, obj *Object, key string, body *payload.Reader, p *metapb.PartRow, a digest.Algorithm,
	whole *digest.Hasher, etag *digest.ETagJoiner, join *digest.Joiner) error {
	need := digest.Options{MD5: true}
	if join != nil {
		need.Checksums = digest.SetOf(a)
	}
	for _, c := range p.Checksums {
		if sum := DigestChecksum(c); !sum.IsZero() {
			need.Checksums = need.Checksums.With(sum.Algorithm)
		}
	}
	h := digest.NewHasher(need)
	defer h.Release()
	if err := v.read(ctx, body, p.Size, io.MultiWriter(h, whole)); err != nil {
		return err
	}
	sums := h.Sums()
	etag.Add(sums.MD5)
	if len(p.Etag) > 0 && !object.HidesMD5(obj.Row.Seal) && string(p.Etag) != string(sums.MD5[:]) {
		v.report(obj, key, "part etag", "part %d has the ETag %x, not %x", p.Number, sums.MD5, p.Etag)
	}
	for _, c := range p.Checksums {
		is := DigestChecksum(c)
		if got := sums.Checksum(is.Algorithm); !is.IsZero() && got != is {
			v.report(obj, key, "part checksum", "part %d has %s %s, not %s", p.Number, is.Algorithm, got, is)
		}
	}
	if join == nil {
		return nil
	}
	return join.Add(sums.Checksum(a), p.Size)
}

// read copies n bytes of body to w, throttled by ContentsOptions.Pace.
func (v *contentsVerifier) read(ctx context.Context, body *payload.Reader, n uint64, w io.Writer) error {
	for n > 0 {
		p := v.buf[:min(n, uint64(len(v.buf)))]
		if err := v.pay(ctx, v.counts.Bytes+int64(len(p))); err != nil {
			return err
		}
		if _, err := io.ReadFull(body, p); err != nil {
			return err
		}
		w.Write(p) // w is a hasher, which never returns an error
		v.counts.Bytes += int64(len(p))
		n -= uint64(len(p))
	}
	return ctx.Err()
}
