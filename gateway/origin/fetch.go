package origin

import (
	"bytes"
	"context"
	"io"
	"net/http"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/singleflight"

	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/internal/digest"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

const (
	fetchTriesMax = 4 // attempts to copy an object that keeps changing at the origin
	// parts of one object that are copied in parallel
	partConcurrency = 4
)

// outcome is the result of an attempt to copy a key from the origin.
type outcome uint8

const (
	notAtOrigin         outcome = iota // the origin does not have the key
	knownLocally                       // the key was copied, or was already known locally
	copiedWithOtherETag                // the key was copied, but the copy has a different ETag
)

// fetch copies a key's object from the origin, unless the key is already known locally. Concurrent
// calls for the same key share one copy. The copy continues if ctx is canceled, so that a large
// object is there when the client retries.
func (s *Store) fetch(ctx context.Context, b *metapb.BucketRow, key string) (outcome, error) {
	done := make(chan singleflight.Result, 1)
	s.wg.Go(func() {
		done <- <-s.copies.DoChan(string(b.Id)+key, func() (any, error) {
			for try := 1; ; try++ {
				did, err := s.copyObject(s.ctx, b.Name, key)
				if !errs.Is(err, errs.SourceChanged) || try == fetchTriesMax {
					return did, errs.Wrap("origin.bring", err)
				}
			}
		})
	})
	select {
	case r := <-done:
		return r.Val.(outcome), r.Err
	case <-ctx.Done():
		return notAtOrigin, ctx.Err()
	}
}

// copyObject makes one attempt to copy a key's object from the origin, and records the properties
// that the copy lacks.
func (s *Store) copyObject(ctx context.Context, bucket, key string) (outcome, error) {
	a, err := s.localVersion(ctx, bucket, key, "")
	if err != nil || a.GetRow() != nil || a.GetKnown() {
		return knownLocally, err
	}
	if a.GetBucket().GetOrigin() == 0 {
		return notAtOrigin, nil
	}
	src, err := s.server(ctx, a.Bucket)
	if err != nil {
		return notAtOrigin, err
	}
	d, err := src.lookup(ctx, key, 0)
	if d.row == nil {
		return notAtOrigin, err
	}
	brought := &metapb.Brought{Origin: a.Bucket.Origin, ModifiedMs: d.row.ModifiedMs}
	c := &objectCopy{s: s, src: src, key: key, row: d.row, header: d.header, brought: brought}
	ask := objects.Ask{Who: iam.OriginService, Action: iam.PutObject, Bucket: object.Bucket(bucket), Key: object.Key(key)}
	c.permit, err = s.objects.Allow(ctx, ask)
	if err != nil {
		return notAtOrigin, err
	}
	lost, err := c.inspect(ctx)
	if err != nil {
		return notAtOrigin, err
	}
	// Record losses before copying, so that a crash cannot hide them.
	if err := s.Record(ctx, bucket, lost); err != nil {
		return notAtOrigin, err
	}
	write := c.putWhole
	if c.row.EtagParts > 0 {
		write = c.putParts
	}
	res, err := write(ctx)
	switch {
	case errs.Is(err, errs.Precondition): // the key became known locally during the copy
		return knownLocally, nil
	case err == nil && !bytes.Equal(res.Etag, c.row.Etag):
		return copiedWithOtherETag, nil
	}
	return knownLocally, err
}

// objectCopy holds the state of copying one object from the origin.
type objectCopy struct {
	s       *Store
	src     *server
	key     string
	row     *metapb.ObjectRow
	header  http.Header  // the origin's response to HEAD
	lock    *metapb.Lock // the object lock that the copy gets, or nil
	permit  objects.Permit
	brought *metapb.Brought
}

// encryption returns the encryption for the copy. The bucket's or store's default applies if there
// is one. Otherwise the copy is encrypted in the same way as the original.
func (c *objectCopy) encryption() objects.Encryption {
	return objects.Encryption{WithoutDefault: c.row.Seal.GetKind()}
}

// body opens n bytes of the origin's object, starting at off. It sends no request if n is zero.
func (c *objectCopy) body(ctx context.Context, off, n uint64) (objects.Body, io.Closer, error) {
	if n == 0 {
		return objects.Body{}, io.NopCloser(nil), nil
	}
	r, err := c.src.open(ctx, c.key, c.row, off, n)
	return objects.Body{Reader: r, Size: int64(n)}, r, err
}

func (c *objectCopy) algorithm() digest.Algorithm {
	return digest.Algorithm(c.row.Checksum.GetAlgorithm())
}

func (c *objectCopy) putWhole(ctx context.Context) (*metapb.PutResult, error) {
	body, end, err := c.body(ctx, 0, c.row.Size)
	if err != nil {
		return nil, err
	}
	defer end.Close()
	return c.s.objects.Put(ctx, objects.PutRequest{
		Permit: c.permit, Body: body, Attributes: c.row.Attributes, Tags: c.row.Tags, Checksum: c.algorithm(), Brought: c.brought,
		Lock: c.lock, Encryption: c.encryption(),
	})
}

// putParts copies a multipart object with the same part boundaries, so that it keeps its ETag.
func (c *objectCopy) putParts(ctx context.Context) (_ *metapb.PutResult, err error) {
	sizes, err := c.partSizes(ctx)
	if err != nil {
		return nil, err
	}
	up, err := c.s.objects.CreateUpload(ctx, objects.CreateUploadRequest{
		Permit: c.permit, Attributes: c.row.Attributes, Tags: c.row.Tags, Lock: c.lock, Encryption: c.encryption(),
		Checksum: c.algorithm(), ChecksumType: digest.Type(c.row.Checksum.GetType()),
	})
	if err != nil {
		return nil, err
	}
	to := objects.UploadTarget{Permit: c.permit, ID: objects.UploadID(up.Id)}
	defer func() {
		if err != nil {
			c.abort(context.WithoutCancel(ctx), to)
		}
	}()
	done := make([]*metapb.CompletePart, len(sizes))
	g, gctx := errgroup.WithContext(ctx)
	g.SetLimit(partConcurrency)
	off := uint64(0)
	for i, n := range sizes {
		at := off
		off += n
		g.Go(func() error {
			body, end, err := c.body(gctx, at, n)
			if err != nil {
				return err
			}
			defer end.Close()
			if a := c.algorithm(); a != digest.None {
				body.Want = []uint32{uint32(a)}
			}
			p, err := c.s.objects.PutPart(gctx, objects.PutPartRequest{UploadTarget: to, Number: uint32(i + 1), Body: body})
			if err != nil {
				return err
			}
			done[i] = &metapb.CompletePart{Number: uint32(i + 1), Etag: digest.ETagOf(p.ETag[:], 0).String(), Checksum: p.Checksums[0]}
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	return c.s.objects.CompleteUpload(ctx, objects.CompleteRequest{UploadTarget: to, Parts: done, Brought: c.brought})
}

// abort aborts the copy's multipart upload. If that fails, the upload is cleaned up later like any
// other abandoned upload.
func (c *objectCopy) abort(ctx context.Context, to objects.UploadTarget) {
	bucket := object.Bucket(c.permit.Bucket().Name)
	ask := objects.Ask{Who: iam.OriginService, Action: iam.AbortMultipartUpload, Bucket: bucket, Key: object.Key(c.key)}
	p, err := c.s.objects.Allow(ctx, ask)
	if err == nil {
		_ = c.s.objects.AbortUpload(ctx, objects.UploadTarget{Permit: p, ID: to.ID})
	}
}

// partSizes returns the sizes of the object's parts at the origin. If the size of the first part is
// consistent with all parts but the last being equal, it assumes that they are. Otherwise it
// requests the size of each part.
func (c *objectCopy) partSizes(ctx context.Context) ([]uint64, error) {
	sizes := make([]uint64, c.row.EtagParts)
	left := c.row.Size
	for i := range sizes {
		n := sizes[0]
		if i == 0 || n*uint64(len(sizes)) < c.row.Size || n*uint64(len(sizes)-1) >= c.row.Size {
			d, err := c.src.head(ctx, c.key, uint32(i+1))
			if err != nil {
				return nil, err
			}
			n = d.part.GetSize()
			if d.part == nil { // the origin does not report part sizes, so the ETag may change
				return splitEvenly(c.row.Size, len(sizes)), nil
			}
		}
		sizes[i] = min(n, left)
		left -= sizes[i]
	}
	if left > 0 {
		return nil, errs.E("origin.sizes", errs.SourceChanged, "the parts at the origin do not add up")
	}
	return sizes, nil
}

// splitEvenly splits size into about the given number of parts, each of a size that a multipart
// upload accepts.
func splitEvenly(size uint64, parts int) (sizes []uint64) {
	const mebibyte = 1 << 20
	n := max((size/uint64(parts)+mebibyte-1)/mebibyte*mebibyte, object.PartBytesMin)
	for ; size > 0; size -= sizes[len(sizes)-1] {
		sizes = append(sizes, min(n, size))
	}
	return sizes
}
