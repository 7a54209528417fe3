package s3port

import (
	"crypto/md5"
	"encoding/base64"
	"errors"
	"io"
	"net/http"
	"os"
	"strconv"
	"time"

	"minikv/gateway/door"
	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/internal/digest"
	"minikv/proto/metapb"
	"minikv/sigv4"
)

// WireReader is a request's body as it comes from the connection. It counts, keeps the deadline
// rolling where no guard does, and says in S3's words why it ended early.
type WireReader struct {
	c       *Call
	body    io.Reader
	control *http.ResponseController // nil: the guard keeps time

	deadline time.Time // after which no more is read; zero: a body may take for ever
}

// Wire returns the raw body. Of a caller who is not known yet it takes no longer than a head.
func (c *Call) Wire() *WireReader {
	r := &WireReader{c: c, body: c.HTTP.Body}
	if c.Account == nil {
		r.deadline = time.Now().Add(headTimeout)
	}
	if !door.Guarded(c.HTTP.Context()) {
		r.control = http.NewResponseController(c.Unwrap())
	}
	return r
}

// LiftTimeLimit lets the rest of the body take as long as it makes progress.
func (r *WireReader) LiftTimeLimit() { r.deadline = time.Time{} }

func (r *WireReader) Read(p []byte) (int, error) {
	if !r.deadline.IsZero() && time.Now().After(r.deadline) {
		r.c.unusable = true
		return 0, s3.NewError(s3.CodeRequestTimeout, "")
	}
	if r.control != nil {
		_ = r.control.SetReadDeadline(time.Now().Add(r.c.Port.IdleTimeout)) // not every writer has deadlines
	}
	n, err := r.c.Read(r.body, p)
	if err == nil || err == io.EOF {
		return n, err
	}
	r.c.unusable = true
	r.c.Cause = err
	return n, r.wireError(err)
}

func (r *WireReader) wireError(err error) error {
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return s3.NewError(s3.CodeRequestTimeout, "")
	case errors.Is(err, door.ErrChunkFraming):
		return s3.NewError(s3.CodeInvalidRequest, "The chunked transfer coding of the body is malformed.")
	}
	if r.c.HTTP.ContentLength < 0 {
		return s3.NewError(s3.CodeIncompleteBody, "The connection closed before the whole body was received.")
	}
	return s3.NewError(s3.CodeIncompleteBody, "")
}

// Body is a request's body, checked and without framing.
type Body struct {
	Reader  io.Reader
	Size    int64 // in bytes; -1: unknown until it ends
	SizeMax int64 // it is not longer, if Size is unknown; 0 or less: neither is this known
	Sums    s3.Checksums
	chunked *sigv4.ChunkedReader // nil: not framed
}

// OpenBody checks what the headers say of the body, and gives its reader; no byte is read yet.
// op is nil outside of S3.
func (c *Call) OpenBody(op *s3.Operation, sizeMax int64) (*Body, error) {
	b := &Body{}
	var err error
	if b.Size, err = c.bodySize(); err != nil {
		return nil, err
	}
	if b.Size > sizeMax {
		return nil, s3.NewError(s3.CodeEntityTooLarge, "").With("ProposedSize", strconv.FormatInt(b.Size, 10)).
			With("MaxSizeAllowed", strconv.FormatInt(sizeMax, 10))
	}
	if b.Sums, err = c.Checksums(op); err != nil {
		return nil, err
	}
	if b.Reader, err = c.Auth.BodyReader(c.Wire()); err != nil {
		return nil, err
	}
	b.chunked, _ = b.Reader.(*sigv4.ChunkedReader)
	return b, nil
}

// Checksums reads what the headers say of the body's digests. op is nil outside of S3.
func (c *Call) Checksums(op *s3.Operation) (s3.Checksums, error) {
	if op == nil {
		op = new(s3.Operation)
	}
	sums, err := s3.ParseChecksums(op, c.Headers)
	if err == nil && sums.Trailer != digest.None && !c.Auth.Payload.Mode.Framed() {
		err = s3.NewError(s3.CodeInvalidRequest, "x-amz-trailer needs a body with trailers.")
	}
	return sums, err
}

// bodySize is the length of the body without framing, or -1 when only its end tells: in
// chunked transfer coding, and over HTTP/2. net/http says 0 for a missing Content-Length,
// so the header decides.
func (c *Call) bodySize() (int64, error) {
	if p := &c.Auth.Payload; p.Mode.Framed() {
		return p.DecodedLength, nil
	}
	if c.HTTP.ContentLength >= 0 && len(c.HTTP.Header["Content-Length"]) == 0 {
		return 0, s3.NewError(s3.CodeMissingContentLength, "")
	}
	return c.HTTP.ContentLength, nil
}

// digests lists what Check needs beyond MD5.
func (b *Body) digests() []uint32 {
	if b.Sums.Algorithm == digest.None {
		return nil
	}
	return []uint32{uint32(b.Sums.Algorithm)}
}

// declared is the checksum that the body must have: from a header, or from the trailer that came
// after it. Zero: none.
func (b *Body) declared() (digest.Checksum, error) {
	if b.Sums.Trailer == digest.None {
		return b.Sums.Value, nil
	}
	value, _ := b.chunked.Trailer(b.Sums.Trailer.Header()) // a missing one was refused by the reader
	sum, err := digest.Parse(b.Sums.Trailer, value)
	if err != nil || sum.Type != digest.FullObject {
		return sum, s3.Errorf(s3.CodeInvalidRequest, "Value for %s trailing header is invalid.", b.Sums.Trailer.Header())
	}
	return sum, nil
}

// check compares the body's digests with what was declared.
func (b *Body) check(d objects.Digests) error {
	if b.Sums.HasMD5 && b.Sums.MD5 != d.MD5 {
		return s3.NewError(s3.CodeBadDigest, "The Content-MD5 you specified did not match what we received.").
			With("ExpectedDigest", base64.StdEncoding.EncodeToString(b.Sums.MD5[:])).
			With("CalculatedDigest", base64.StdEncoding.EncodeToString(d.MD5[:]))
	}
	want, err := b.declared()
	if err != nil || want.IsZero() {
		return err
	}
	for _, sum := range d.Checksums {
		if sum.Algorithm == uint32(want.Algorithm) {
			return compareChecksum(want, sum.Value)
		}
	}
	return errors.New("the body's " + want.Algorithm.String() + " was not computed")
}

func compareChecksum(want digest.Checksum, got []byte) error {
	if string(want.Bytes()) == string(got) {
		return nil
	}
	return s3.Errorf(s3.CodeBadDigest, "The %s you specified did not match the calculated checksum.", want.Algorithm)
}

// ObjectBody is the body of a write, for gateway/objects.
func (b *Body) ObjectBody(c *Call) objects.Body {
	return objects.Body{Reader: b.Reader, Size: b.Size, SizeMax: uint64(max(0, b.SizeMax)), Want: b.digests(), Check: b.check,
		Account: c.Account.ID(), Interrupt: c.interruptBody}
}

// interruptBody makes a read of the body that waits time out.
func (c *Call) interruptBody() {
	_ = http.NewResponseController(c.Unwrap()).SetReadDeadline(time.Unix(1, 0)) // not every writer has deadlines
}

// Documents beyond budgetedBodyMin take memory from the budget of bodies, since many clients may
// send large ones at once: budgetFactor times their size, for the buffer grows, and what is made of
// them takes some too. It is given back when the request ends.
const (
	budgetedBodyMin = 64 << 10
	budgetFactor    = 2
)

// budgetedReader is a document's body, which pays for its memory once its client has shown that it
// sends.
type budgetedReader struct {
	c        *Call
	r        io.Reader
	size     int64
	received int
}

func (h *budgetedReader) Read(p []byte) (int, error) {
	if h.c.held == nil && h.size > budgetedBodyMin && h.received > budgetedBodyMin/2 {
		held, err := h.c.Port.Objects.Hold(h.c.HTTP.Context(), h.c.Account.ID(), h.c.interruptBody, budgetFactor*h.size)
		if err != nil {
			return 0, err
		}
		h.c.held = held
	}
	n, err := h.r.Read(p)
	h.received += n
	if h.c.held != nil {
		h.c.held.Got(n)
	}
	return n, err
}

func (h *budgetedReader) markComplete() {
	if h.c.held != nil {
		h.c.held.Whole()
	}
}

// ReadAll reads a whole body of at most limit bytes and verifies its digests.
func (b *Body) ReadAll(c *Call, limit int) ([]byte, error) {
	if b.Size > int64(limit) {
		return nil, s3.NewError(s3.CodeMaxMessageLengthExceeded, "").With("MaxMessageLengthBytes", strconv.Itoa(limit))
	}
	r := &budgetedReader{c: c, r: b.Reader, size: b.Size}
	if b.Size < 0 {
		r.size = int64(limit)
	}
	body, err := s3.ReadBody(r, limit)
	r.markComplete()
	if err != nil {
		return nil, err
	}
	d := objects.Digests{Size: uint64(len(body)), MD5: md5.Sum(body)}
	if a := b.Sums.Algorithm; a != digest.None {
		h := digest.NewHasher(digest.Options{Checksums: digest.SetOf(a)})
		h.Write(body)
		sums := h.Sums()
		h.Release()
		d.Checksums = []*metapb.Checksum{objects.ProtoChecksum(sums.Checksum(a))}
	}
	return body, b.check(d)
}
