package objectcmd

// A sync compares sources and targets of equal size by their contents. Times prove nothing, because
// the target may have been filled from another source.

import (
	"context"
	"crypto/md5"
	"fmt"
	"io"
	"os"
	"strings"

	"minikv/internal/client/s3client"
	"minikv/internal/digest"
)

// syncChecksum is the algorithm of the checksum that a sync stores with its uploads. With SSE-KMS,
// nothing else shows that an object equals a file.
const syncChecksum = "CRC32C"

// upToDate reports whether a sync can leave a target alone. If that cannot be shown, the source is
// copied again, after which the record or the checksum shows it.
func (r *Run) upToDate(ctx context.Context, c *Copy, item *Result) (equal bool, err error) {
	switch {
	case item.makesDirectory():
		return isDirectory(item.Target.Key), nil
	case item.old == nil || item.old.size != item.seen.size:
		return false, nil
	case item.Target.isLocal() && isLink(item.Target.Key): // The sync may replace or delete its destination.
		return false, nil
	case item.seen.etag != "" && item.seen.etag == item.old.etag:
		return true, nil
	case !c.Checksum && r.record.has(item, *item.old):
		return true, nil
	}
	isSettled := item.seen.isSettled() && item.old.isSettled()
	switch {
	case item.Source.isLocal():
		equal, err = r.fileEquals(ctx, item.Source.Key, item.Target, *item.old)
	case item.Target.isLocal():
		equal, err = r.fileEquals(ctx, item.Target.Key, item.Source, item.seen)
	default:
		equal, err = r.checksumsEqual(ctx, item)
	}
	if equal && isSettled {
		r.record.add(item, *item.old)
	}
	return equal, err
}

// fingerprints has what a HEAD request tells about the contents of an object.
type fingerprints struct {
	checksum   digest.Checksum // zero if the object has none
	randomETag bool            // the ETag is no digest of the data
}

// fingerprintsOf returns nothing if the caller may not read the object, or if that is no longer the
// listed one.
func (s *Store) fingerprintsOf(ctx context.Context, p Path, listed state) (f fingerprints, _ error) {
	o, err := s.bucket(p.Bucket).Stat(ctx, p.Key, "", 0)
	if o == nil || o.ETag != listed.etag {
		return f, ignoreUnreadable(err)
	}
	f.randomETag = strings.HasPrefix(o.Header.Get(encryptionHeader), "aws:kms")
	for _, algorithm := range digest.All() {
		if checksum, err := digest.Parse(algorithm, o.Header.Get(algorithm.Header())); err == nil {
			f.checksum = checksum
		}
	}
	return f, nil
}

func (s *Store) checksumsEqual(ctx context.Context, item *Result) (bool, error) {
	source, err := s.fingerprintsOf(ctx, item.Source, item.seen)
	if err != nil || !source.checksum.Algorithm.Valid() {
		return false, err
	}
	target, err := s.fingerprintsOf(ctx, item.Target, *item.old)
	return source.checksum == target.checksum, err
}

func isMultipart(etag string) bool { return strings.Contains(etag, "-") }

// fileEquals compares a file with an object of the same size.
func (r *Run) fileEquals(ctx context.Context, name string, p Path, object state) (bool, error) {
	file := comparedFile{name: name, size: object.size, count: func(n int64) { r.update(func(t *Totals) { t.BytesCompared += n }) }}
	if !isMultipart(object.etag) { // In the usual case, this needs no request.
		if equal, err := file.hasETag(ctx, object.etag); equal || err != nil {
			return equal, err
		}
	}
	known, err := r.fingerprintsOf(ctx, p, object)
	if err != nil {
		return false, err
	}
	if !isMultipart(object.etag) {
		if !known.randomETag {
			return false, nil
		}
		return file.hasChecksum(ctx, known.checksum)
	}
	if file.partSize, err = r.partSizeOf(ctx, p, object); err != nil {
		return false, err
	}
	if !known.randomETag {
		if equal, err := file.hasETag(ctx, object.etag); equal || err != nil {
			return equal, err
		}
	}
	return file.hasChecksum(ctx, known.checksum) // The parts may have different sizes.
}

// partSizeOf returns the size of an object's first part, or else that of this program's uploads.
func (s *Store) partSizeOf(ctx context.Context, p Path, object state) (int64, error) {
	part, err := s.bucket(p.Bucket).Stat(ctx, p.Key, "", 1)
	if part != nil && part.Size > 0 {
		return part.Size, nil
	}
	return partSize(object.size), ignoreUnreadable(err)
}

// ignoreUnreadable drops a refusal to describe an object, such as one with SSE-C.
func ignoreUnreadable(err error) error {
	if s3client.Status(err)/100 == 4 {
		return nil
	}
	return err
}

// comparedFile is a file that is hashed in the parts of an object.
type comparedFile struct {
	name     string
	size     int64
	partSize int64 // 0 if the object has no parts
	count    func(int64)
}

// eachPart calls do with the parts of the file, or with all of it if it has none.
func (c comparedFile) eachPart(ctx context.Context, do func(io.Reader) error) error {
	f, err := os.Open(c.name)
	if err != nil {
		return err
	}
	defer f.Close()
	defer context.AfterFunc(ctx, func() { _ = f.Close() })() // ends the reading of a large file
	contents := meter{f, c.count}
	if c.partSize == 0 {
		return do(contents)
	}
	for left := max(c.size, 1); left > 0; left -= c.partSize {
		if err := do(io.LimitReader(contents, c.partSize)); err != nil {
			return err
		}
	}
	return nil
}

func (c comparedFile) hasETag(ctx context.Context, etag string) (bool, error) {
	var sums []byte
	err := c.eachPart(ctx, func(part io.Reader) error {
		h := md5.New()
		_, err := io.Copy(h, part)
		sums = h.Sum(sums)
		return err
	})
	if c.partSize == 0 {
		return err == nil && etag == fmt.Sprintf("%x", sums), err
	}
	return err == nil && etag == fmt.Sprintf("%x-%d", md5.Sum(sums), len(sums)/md5.Size), err
}

func (c comparedFile) hasChecksum(ctx context.Context, want digest.Checksum) (bool, error) {
	if !want.Algorithm.Valid() {
		return false, nil
	}
	if want.Type == digest.FullObject {
		c.partSize = 0
	}
	var parts []digest.Checksum
	err := c.eachPart(ctx, func(part io.Reader) error {
		h := digest.NewHasher(digest.Options{Checksums: digest.SetOf(want.Algorithm)})
		defer h.Release()
		_, err := io.Copy(h, part)
		sums := h.Sums()
		parts = append(parts, sums.Checksum(want.Algorithm))
		return err
	})
	if err != nil || want.Type == digest.FullObject {
		return err == nil && parts[0] == want, err
	}
	whole, err := digest.NewJoiner(want.Algorithm, want.Type)
	if err != nil {
		return false, err
	}
	for _, part := range parts {
		if err := whole.Add(part, 0); err != nil { // A composite checksum does not depend on sizes.
			return false, err
		}
	}
	return whole.Checksum() == want, nil
}
