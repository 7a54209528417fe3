package objectcmd

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"

	"minikv/internal/client/s3client"
)

// These are the sizes that the SDK's upload manager uses, so that a file has one ETag.
const (
	multipartBytesMin = 16 << 20
	partBytes         = 8 << 20
	partsMax          = 10000
	partsParallelMax  = 5
)

func partSize(size int64) int64 { return max(partBytes, size/partsMax+1) }

// directUpload sends a regular file without holding it in memory, where the SDK's upload manager
// takes 64 MiB for each upload. Hashing and repeating a request read the file again.
type directUpload struct {
	*Run
	item     *Result
	sections map[int64]*section // of the whole file or of its parts, by offset
	checksum bool
	fail     context.CancelCauseFunc
}

// sendFile returns the ETag of the object. It fails with errChanged, and stores nothing, if the
// file is rewritten while it is read.
func (r *Run) sendFile(ctx context.Context, item *Result, f *steadyFile, u Upload) (string, error) {
	reading, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	d := directUpload{Run: r, item: item, sections: map[int64]*section{}, checksum: u.Checksum != "", fail: fail}
	upload := &s3client.Upload{
		Key: item.Target.Key, Header: u.Header, Condition: s3client.Condition{Absent: u.IfAbsent}, Size: item.Size,
		Hash: d.hash, Data: d.send, Tries: s3client.AttemptsMax, Parallel: min(r.parallel(), partsParallelMax),
	}
	send := d.sendWhole
	if item.Size >= multipartBytesMin {
		send = d.sendParts
	}
	done, err := send(reading, f, upload)
	readFailed := reading.Err() != nil && ctx.Err() == nil
	if err != nil && readFailed {
		return "", context.Cause(reading)
	}
	if u.IfAbsent && s3client.Status(err) == http.StatusPreconditionFailed {
		return "", errExists
	}
	return done.ETag, err
}

func (d directUpload) sendWhole(ctx context.Context, f *steadyFile, u *s3client.Upload) (s3client.Uploaded, error) {
	d.sections[0] = f.section(0, u.Size)
	return d.bucket(d.item.Target.Bucket).Attempt(ctx, u)
}

func (d directUpload) sendParts(ctx context.Context, f *steadyFile, u *s3client.Upload) (done s3client.Uploaded, err error) {
	for offset, step := int64(0), partSize(u.Size); offset < u.Size; offset += step {
		part := s3client.Part{Offset: offset, Size: min(step, u.Size-offset)}
		u.Parts, d.sections[offset] = append(u.Parts, part), f.section(offset, part.Size)
	}
	if d.checksum {
		u.ChecksumAlgorithm, u.ChecksumType = syncChecksum, "COMPOSITE"
	}
	u.Check = func([]string) error { return f.verify(slices.Collect(maps.Values(d.sections))...) }
	to := d.item.Target
	bucket := d.bucket(to.Bucket)
	if u.ID, err = bucket.Begin(ctx, u); err != nil {
		return done, err
	}
	if done, err = bucket.Attempt(ctx, u); err == nil {
		return done, nil
	}
	if abortErr := bucket.Abort(ctx, u, u.ID); abortErr != nil && s3client.Code(abortErr) != "NoSuchUpload" {
		d.warnOnce(to.String(), "the unfinished upload to %q stays on the server, because it could not be aborted", to)
	}
	return done, err
}

// hash returns the digests of a section. Without TLS, only the signature protects the data.
func (d directUpload) hash(offset, size int64) (http.Header, error) {
	h, signs := http.Header{}, strings.HasPrefix(d.client.String(), "http:")
	if !signs && !d.checksum {
		return h, nil
	}
	s := d.sections[offset]
	sum, into := sha256.New(), io.Discard
	if signs {
		into = sum
	}
	if _, err := io.Copy(into, io.NewSectionReader(s, offset, size)); err != nil {
		return nil, err
	}
	if signs {
		h.Set(s3client.PayloadHashHeader, hex.EncodeToString(sum.Sum(nil)))
	}
	if d.checksum {
		h.Set("X-Amz-Checksum-"+syncChecksum, base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, s.sum)))
	}
	return h, nil
}

// send makes one attempt to send a section, and counts its bytes as progress.
func (d directUpload) send(_ context.Context, offset, size int64, request func(io.Reader) error) error {
	var sent atomic.Int64
	body := io.NewSectionReader(fatalReads{d.sections[offset], d.fail}, offset, size)
	err := request(meter{body, func(n int64) {
		sent.Add(n)
		d.count(d.item, n)
	}})
	if err != nil {
		d.count(d.item, -sent.Load())
	}
	return err
}

// fatalReads ends an upload after a failed read, which would else be repeated like a broken
// connection.
type fatalReads struct {
	io.ReaderAt
	fail context.CancelCauseFunc
}

func (f fatalReads) ReadAt(p []byte, offset int64) (int, error) {
	n, err := f.ReaderAt.ReadAt(p, offset)
	if err != nil {
		f.fail(err)
	}
	return n, err
}
