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

	"minikv/gateway/objects"
	"minikv/gateway/payload"
	"minikv/gateway/s3"
	"minikv/gateway/server/httpserver"
	"minikv/gateway/server/request"
	"minikv/internal/digest"
	"minikv/proto/metapb"
	"minikv/sigv4"
)

// WireReader reads a request body as it arrives on the connection, before any aws-chunked decoding.
// It counts the bytes, renews the read deadline if the connection has no guard, and converts read
// errors to S3 errors.
type WireReader struct {
	c       *Call
	body    io.Reader
	control *http.ResponseController // nil if the guard enforces the idle timeout

	deadline time.Time // for the whole body; zero means no limit
}

// Wire returns a reader for the raw request body. If the caller is not yet authenticated, the body
// must arrive within headTimeout, so that it cannot hold a connection longer than slow headers
// could.
func (c *Call) Wire() *WireReader {
	r := &WireReader{c: c, body: c.HTTP.Body}
	if c.Account == nil {
		r.deadline = time.Now().Add(headTimeout)
	}
	if !httpserver.Guarded(c.HTTP.Context()) {
		r.control = http.NewResponseController(c.Unwrap())
	}
	return r
}

// LiftTimeLimit removes the time limit that Wire set. The rest of the body may take any time, as
// long as it makes progress.
func (r *WireReader) LiftTimeLimit() { r.deadline = time.Time{} }

func (r *WireReader) Read(p []byte) (int, error) {
	if !r.deadline.IsZero() && time.Now().After(r.deadline) {
		r.c.unusable = true
		return 0, s3.NewError(s3.CodeRequestTimeout, "")
	}
	if r.control != nil {
		_ = r.control.SetReadDeadline(time.Now().Add(r.c.Port.IdleTimeout)) // not every ResponseWriter supports deadlines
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
	case errors.Is(err, httpserver.ErrChunkFraming):
		return s3.NewError(s3.CodeInvalidRequest, "The chunked transfer coding of the body is malformed.")
	}
	if r.c.HTTP.ContentLength < 0 {
		return s3.NewError(s3.CodeIncompleteBody, "The connection closed before the whole body was received.")
	}
	return s3.NewError(s3.CodeIncompleteBody, "")
}

// Body is a request body with any aws-chunked framing removed. Its Reader verifies the payload's
// signature or hash, if the request has one.
type Body struct {
	Reader  io.Reader
	Size    int64 // in bytes; -1 if unknown until the body ends
	SizeMax int64 // an upper bound if Size is unknown; 0 or less if there is none
	Sums    s3.Checksums
	chunked *sigv4.ChunkedReader // nil unless the body is aws-chunked
}

// OpenBody validates the length and checksum headers of the request, and returns its body without
// reading from it. op is nil for protocols other than S3.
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
	if b.Reader, err = c.verifyingReader(b.Size); err != nil {
		return nil, err
	}
	b.chunked, _ = b.Reader.(*sigv4.ChunkedReader)
	return b, nil
}

// lanesBytesMin is the size up to which a signed body has too little data to fill lanes.
const lanesBytesMin = 64 << 10

// verifyingReader returns the reader that checks the signature of a body of the given size.
func (c *Call) verifyingReader(size int64) (io.Reader, error) {
	short := size >= 0 && size <= lanesBytesMin
	if c.Port.sha256 == nil || short {
		return c.Auth.BodyReader(c.Wire())
	}
	return c.Auth.BodyReaderWith(c.Wire(), c.Port.sha256)
}

// Checksums parses the request's Content-MD5 and checksum headers. op is nil for protocols other
// than S3.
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

// bodySize returns the length of the body without aws-chunked framing. It returns -1 if the length
// is not known in advance, which is possible with chunked transfer coding and with HTTP/2. net/http
// reports a length of 0 for a missing Content-Length, so bodySize checks the header itself.
func (c *Call) bodySize() (int64, error) {
	if p := &c.Auth.Payload; p.Mode.Framed() {
		return p.DecodedLength, nil
	}
	if c.HTTP.ContentLength >= 0 && len(c.HTTP.Header["Content-Length"]) == 0 {
		return 0, s3.NewError(s3.CodeMissingContentLength, "")
	}
	return c.HTTP.ContentLength, nil
}

// digests returns the checksum algorithms, other than MD5, that must be computed for check.
func (b *Body) digests() []uint32 {
	if b.Sums.Algorithm == digest.None {
		return nil
	}
	return []uint32{uint32(b.Sums.Algorithm)}
}

// declared returns the checksum that the client sent for the body, in a header or a trailer. It
// returns the zero Checksum if the client sent none.
func (b *Body) declared() (digest.Checksum, error) {
	if b.Sums.Trailer == digest.None {
		return b.Sums.Value, nil
	}
	value, _ := b.chunked.Trailer(b.Sums.Trailer.Header()) // the reader has already refused a missing trailer
	sum, err := digest.Parse(b.Sums.Trailer, value)
	if err != nil || sum.Type != digest.FullObject {
		return sum, s3.Errorf(s3.CodeInvalidRequest, "Value for %s trailing header is invalid.", b.Sums.Trailer.Header())
	}
	return sum, nil
}

// check compares the computed digests d with the MD5 and the checksum that the client sent.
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

// ObjectBody converts b to the body of a write in package objects.
func (b *Body) ObjectBody(c *Call) objects.Body {
	return objects.Body{Reader: b.Reader, Size: b.Size, SizeMax: uint64(max(0, b.SizeMax)), Want: b.digests(), Check: b.check,
		Account: c.Account.ID(), Interrupt: c.interruptBody}
}

// interruptBody makes a blocked read of the request body time out.
func (c *Call) interruptBody() {
	_ = http.NewResponseController(c.Unwrap()).SetReadDeadline(time.Unix(1, 0)) // not every ResponseWriter supports deadlines
}

// A body that is read into memory as a whole, such as an XML document, counts against the gateway's
// body memory budget until the request ends. It reserves budgetFactor times its size, to cover the
// parser's buffer and the parsed result.
const budgetFactor = 4

func errBodyTooLong(limit int) error {
	return s3.NewError(s3.CodeMaxMessageLengthExceeded, "").With("MaxMessageLengthBytes", strconv.Itoa(limit))
}

// ReadAll reads a whole body of at most limit bytes and verifies its digests.
func (b *Body) ReadAll(c *Call, limit int) ([]byte, error) {
	if b.Size > int64(limit) {
		return nil, errBodyTooLong(limit)
	}
	expected := b.Size
	if expected < 0 {
		expected = int64(limit)
	}
	document := payload.Document{Account: c.Account.ID(), Interrupt: c.interruptBody}
	received, done, err := c.Port.Objects.Receive(c.HTTP.Context(), document, b.Reader, expected, budgetFactor*expected)
	defer done()
	if err != nil {
		return nil, err
	}
	body, err := request.ReadHeld(received, b.Size, int64(limit), func(size int64) (_ *payload.Held, err error) {
		if c.held == nil {
			c.held, err = c.Port.Objects.Hold(c.HTTP.Context(), c.Account.ID(), c.interruptBody, budgetFactor*size)
		}
		return c.held, err
	})
	if err != nil {
		return nil, err
	}
	if len(body) > limit {
		return nil, errBodyTooLong(limit)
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
