package origin

import (
	"context"
	"crypto/md5"
	"fmt"
	"io"
	"net/http"

	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/internal/digest"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// originBody is bytes on their way from the origin. The last of them come only if all are those
// that the origin has.
type originBody struct {
	io.ReadCloser
	ctx  context.Context
	left uint64

	src *source
	key string
	row *metapb.ObjectRow

	hasher *digest.Hasher // nil: nothing is known of the bytes
	want   digest.Checksum
	byETag bool // want is the ETag, which only looks like an MD5 at some stores
}

// otherETagsMax is how many objects are read twice before the ETags of an origin are taken not to
// be MD5s, if none has been one.
const otherETagsMax = 3

// chooseChecksum finds a checksum of the whole. An ETag is one if the object came in one piece, and
// was not encrypted with a key of its own.
func (b *originBody) chooseChecksum(h http.Header) {
	b.want = objects.DigestChecksum(b.row.Checksum)
	if b.want.Type != digest.FullObject {
		encryption := h.Get(s3.HeaderEncryption)
		if _, ok := digest.ParseETag(h.Get("ETag")); !ok || b.row.EtagParts > 0 || encryption != "" && encryption != s3.AES256 || h.Get(s3.HeaderCustomerAlgorithm) != "" {
			return
		}
		if b.src.otherETags.Load() >= otherETagsMax && b.src.md5ETags.Load() == 0 {
			return
		}
		b.want, _ = digest.New(digest.MD5, b.row.Etag)
		b.byETag = true
	}
	b.hasher = digest.NewHasher(digest.Options{Checksums: digest.SetOf(b.want.Algorithm)})
}

func (b *originBody) Read(p []byte) (int, error) {
	if b.left == 0 {
		return 0, io.EOF
	}
	n, err := b.ReadCloser.Read(p[:min(uint64(len(p)), b.left)])
	b.left -= uint64(n)
	if b.hasher != nil {
		b.hasher.Write(p[:n])
	}
	switch {
	case b.left > 0 && err != nil:
		return n, unavailable(b.ctx, fmt.Errorf("the object ended %d bytes early: %w", b.left, err))
	case b.left == 0 && b.hasher != nil:
		sums := b.hasher.Sums()
		if err := b.verify(sums.Checksum(b.want.Algorithm)); err != nil {
			return 0, err
		}
	}
	return n, nil
}

// verify compares the checksum of the bytes that were read. If they do not match the ETag, the
// object is read again: the same bytes twice were not damaged on their way, and the ETag is no MD5.
func (b *originBody) verify(got digest.Checksum) error {
	if got == b.want {
		if b.byETag {
			b.src.md5ETags.Add(1)
		}
		return nil
	}
	if b.byETag {
		a, err := b.src.get(b.ctx, b.key, b.row, 0, b.row.Size)
		if err != nil {
			return err
		}
		defer a.Body.Close()
		h := md5.New()
		if _, err := io.Copy(h, a.Body); err != nil {
			return unavailable(b.ctx, err)
		}
		if string(h.Sum(nil)) == string(got.Bytes()) {
			b.src.otherETags.Add(1)
			return nil
		}
	}
	return errs.E("origin.Read", errs.Corrupt, "the data from the origin does not match its %s", b.want.Algorithm)
}

// Close implements io.Closer.
func (b *originBody) Close() error {
	if b.hasher != nil {
		b.hasher.Release()
		b.hasher = nil
	}
	return b.ReadCloser.Close()
}
