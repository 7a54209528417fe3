package transfer

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"iter"
	"strings"
	"sync/atomic"

	"minikv/internal/client/s3client"
)

// etagMismatchMax is how many consecutive objects of a bucket may have an ETag that cannot be
// reproduced. After that, the run assumes that the same holds for the rest of the bucket and stops
// trying.
const etagMismatchMax = 3

// copyObject copies the object e to the target, where it replaces old, and returns the ETag of the
// copy. If old is nil, the key must not exist in the target. It returns errChanged if the key was
// written concurrently on either side.
func (r *run) copyObject(ctx context.Context, p *pair, e Entry, old *Entry, progress *keyProgress) (etag string, err error) {
	o, body, err := r.from.Open(ctx, p.from, e)
	if err != nil {
		return "", err
	}
	first := &onceBody{body: body, length: o.First}
	defer first.Close()
	o.source = p.source
	o.listedETag = e.ETag
	o.nonce = rand.Text()[:6]
	if err := r.fitToTarget(ctx, p, o); err != nil {
		return "", err
	}
	acl, tags := o.ACL, o.Tags
	read := func(from, length int64) (io.ReadCloser, error) {
		if from == 0 && length == first.length {
			if b := first.take(); b != nil {
				return countingReader{b, progress}, nil
			}
		}
		b, err := r.from.Read(ctx, p.from, e, from, length)
		if err != nil {
			return nil, err
		}
		return countingReader{b, progress}, nil
	}
	etag, err = r.write(ctx, p, o, old, read)
	// The condition may have failed because an earlier attempt succeeded and its response was lost.
	if errors.Is(err, errChanged) {
		if dst, serr := r.to.Stat(ctx, p.to, e.Key); serr == nil && o.mark != "" && dst.Metadata[markName] == o.mark {
			etag, err = dst.ETag, nil
		}
	}
	if err != nil {
		return "", err
	}
	// A later pass sets what the upload has left out with another request, or reports why it cannot.
	if o.ACL != acl || o.Tags != tags {
		p.deferred.Store(true)
	}
	if _, server := r.to.(*S3); server {
		if o.Odd || etag != o.ETag {
			p.record.remember(e.Key, o.mark, factETag, digest(etag))
		}
		if markedMetadata(o)[markName] == "" {
			p.record.remember(e.Key, etag, factMark, o.mark)
		}
	}
	p.updateSums(func(s *Sums) {
		s.Copied++
		s.CopiedBytes += e.Size
		if etag != o.ETag && o.ETag != "" {
			s.OtherETag++
		}
	})
	return etag, nil
}

// fitToTarget reads all properties of a source object, and clears those that cannot be sent with
// its upload. The next pass sets them or reports them as losses.
func (r *run) fitToTarget(ctx context.Context, p *pair, o *Object) error {
	if err := readProperties(ctx, r.from, p.from, o, p.sourceLocks, allProperties); err != nil {
		return err
	}
	if _, server := r.to.(*S3); !server {
		return r.checkStaysEncrypted(p, o)
	}
	if o.ACL != "" && (cannedACLs[o.ACL] == "" || r.aclObstacle(p, o.ACL) != "") {
		o.ACL = ""
		p.deferred.Store(true)
	}
	if err := r.fitLock(ctx, p, o); err != nil {
		return err
	}
	return r.fitEncryption(ctx, p, o)
}

// fitLock clears the lock of a source object if the target bucket has no object lock. It returns an
// error if the lock is in effect, unless that loss is accepted.
func (r *run) fitLock(ctx context.Context, p *pair, o *Object) error {
	obstacle := r.lockObstacle(ctx, p, o)
	if obstacle == "" {
		return nil
	}
	var unaccepted []string
	for _, prop := range properties {
		isLocked := prop.object != nil && prop.object.lock && prop.object.value(o) != prop.object.value(&Object{})
		if isLocked && !r.accepts(prop.name) {
			p.writeLosses.add(prop.name, o.Key, "locked objects are not copied, because "+obstacle)
			unaccepted = append(unaccepted, prop.name)
		}
	}
	if len(unaccepted) > 0 {
		return fmt.Errorf("it is locked at the source, and %s; --accept-loss %s copies it without its lock", obstacle, strings.Join(unaccepted, ","))
	}
	o.Lock = Lock{}
	return nil
}

// checkStaysEncrypted refuses to write an encrypted object to a file, unless that loss is accepted.
func (r *run) checkStaysEncrypted(p *pair, o *Object) error {
	if o.Encryption.Algorithm == "" || r.accepts(propertyEncryption) {
		return nil
	}
	p.writeLosses.add(propertyEncryption, o.Key, "encrypted objects are not exported, because files are not encrypted")
	return errCannotEncrypt
}

// fitEncryption gives a source object the encryption that its copy will have. It returns an
// error if the copy would lose its encryption or its KMS key, unless that loss is accepted.
func (r *run) fitEncryption(ctx context.Context, p *pair, o *Object) error {
	want := o.Encryption
	// The unencrypted object predates the bucket's SSE-KMS default, which would change its ETag.
	// SSE-S3 does not.
	if want.Algorithm == "" && p.defaultsToKMS {
		want.Algorithm = algorithmS3
	}
	got, err := r.encryptionFor(ctx, p, o.Key, want)
	if err != nil {
		return err
	}
	if got.Algorithm == "" && o.Encryption.Algorithm != "" && !r.accepts(propertyEncryption) {
		p.writeLosses.add(propertyEncryption, o.Key, "encrypted objects are not copied, because the target cannot encrypt: "+Plain(got.refusal))
		return errCannotEncrypt
	}
	if got.Algorithm != "" && got.Key != want.Key && !r.accepts(propertyKMSKey) {
		p.writeLosses.add(propertyKMSKey, o.Key, "objects are not copied, because "+r.missingKey(want.Key, got))
		return errLacksKey
	}
	o.Encryption = got.Encryption
	if got.kms() && o.parts() > 0 {
		o.Odd = true // With SSE-KMS, the ETags of the parts are random.
	}
	return nil
}

// write uploads an object, trying its possible part layouts until one reproduces its ETag. If none
// does, it uploads the object without checking the ETag. An exported file must always match its
// recorded ETag, so write returns an error if the file is damaged.
func (r *run) write(ctx context.Context, p *pair, o *Object, old *Entry, read Reader) (etag string, err error) {
	exported, mismatches := *o, &p.etagMismatches[min(o.parts(), 1)]
	if !o.Odd && (mismatches.Load() < etagMismatchMax || o.file != "") {
		for layout := range r.layouts(ctx, p, o) {
			o.Parts = layout
			if etag, err = r.to.Write(ctx, p.to, o, old, read); !errors.Is(err, errLayout) {
				if err == nil {
					mismatches.Store(0)
				}
				return etag, err
			}
		}
		if o.Encryption.Algorithm == "" {
			mismatches.Add(1)
		}
	}
	if err := verifyFile(&exported); err != nil {
		return "", err
	}
	o.Odd, o.Parts = true, s3client.DefaultLayout(o.Size)
	return r.to.Write(ctx, p.to, o, old, read)
}

// layouts yields the lists of part sizes to try for an object. A nil list means a single-part
// upload.
func (r *run) layouts(ctx context.Context, p *pair, o *Object) iter.Seq[[]int64] {
	if o.parts() > 0 {
		return r.from.Layouts(ctx, p.from, o)
	}
	return func(yield func([]int64) bool) {
		for range 2 { // Try twice, because the bytes may have been corrupted in transit.
			if !yield(nil) {
				return
			}
		}
	}
}

// onceBody holds the body that Store.Open returned, so that only the first reader takes it. Close
// closes the body if it was never taken.
type onceBody struct {
	body   io.ReadCloser
	length int64
	taken  atomic.Bool
}

func (u *onceBody) take() io.ReadCloser {
	if !u.taken.CompareAndSwap(false, true) {
		return nil
	}
	return u.body
}

func (u *onceBody) Close() error {
	if b := u.take(); b != nil {
		return b.Close()
	}
	return nil
}
