package wire

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httputil"
	"strconv"
	"time"
)

// Answer is an HTTP response, without the body that was passed to the Sink.
type Answer struct {
	Status int
	First  time.Time // when the first byte arrived
	Length int64     // length of the body in bytes
	ETag   string    // set only for the response to a PUT
	Fault  []byte    // the start of the body, if Status is 300 or above
}

// OK reports whether the status is 2xx.
func (a Answer) OK() bool { return a.Status >= 200 && a.Status < 300 }

// Sink receives the body of a successful response in pieces. Take must not retain a piece, because
// the buffer is reused.
type Sink interface{ Take(piece []byte) }

const faultMax = 16 << 10

var (
	errHead      = errors.New("the response is not HTTP/1.1")
	nameLength   = []byte("content-length")
	nameETag     = []byte("etag")
	nameEncoding = []byte("transfer-encoding")
	nameClose    = []byte("connection")
	valueChunked = []byte("chunked")
	valueClose   = []byte("close")
)

// readResponse reads one response. If its status is 2xx and to is not nil, the body is passed to
// to.
func (c *Conn) readResponse(method string, to Sink) (a Answer, err error) {
	if _, err = c.in.Peek(1); err != nil {
		return a, unexpectedEOF(err)
	}
	a.First = time.Now()
	h, err := c.readHead(method, &a)
	for err == nil && a.Status < 200 { // skip interim responses such as 100 Continue
		h, err = c.readHead(method, &a)
	}
	if err != nil {
		return a, unexpectedEOF(err)
	}
	if method == http.MethodHead || a.Status == http.StatusNoContent || a.Status == http.StatusNotModified {
		return a, nil
	}
	return a, c.readBody(&a, h, to)
}

// unexpectedEOF converts io.EOF to io.ErrUnexpectedEOF.
func unexpectedEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

// framing describes how the end of a response body is determined.
type framing struct {
	length  int64 // Content-Length, or -1 if the header is absent
	chunked bool
}

func (c *Conn) readHead(method string, a *Answer) (f framing, err error) {
	line, err := c.in.ReadSlice('\n')
	if err != nil {
		return f, err
	}
	if len(line) < 12 || !bytes.HasPrefix(line, []byte("HTTP/1.")) {
		return f, errHead
	}
	if a.Status, err = strconv.Atoi(string(line[9:12])); err != nil {
		return f, errHead
	}
	f.length = -1
	for {
		if line, err = c.in.ReadSlice('\n'); err != nil {
			return f, err
		}
		name, value, ok := bytes.Cut(line, []byte(":"))
		if !ok {
			return f, nil
		}
		value = bytes.TrimSpace(value)
		switch {
		case bytes.EqualFold(name, nameLength):
			if f.length, err = strconv.ParseInt(string(value), 10, 64); err != nil {
				return f, errHead
			}
		case bytes.EqualFold(name, nameETag) && method == http.MethodPut:
			a.ETag = string(value)
		case bytes.EqualFold(name, nameEncoding):
			f.chunked = bytes.EqualFold(value, valueChunked)
		case bytes.EqualFold(name, nameClose) && bytes.EqualFold(value, valueClose):
			c.closing = true
		}
	}
}

// readBody reads a response body to its end. It passes the body to the sink to, or keeps its start
// in a.Fault if the status is 300 or above.
func (c *Conn) readBody(a *Answer, f framing, to Sink) error {
	var from io.Reader = c.in
	switch {
	case f.chunked:
		f.length, from = -1, httputil.NewChunkedReader(c.in)
	case f.length < 0:
		c.closing = true
	}
	size := bodyBytes
	// Use a small buffer for short bodies, to save memory with thousands of clients.
	if f.length >= 0 && f.length <= shortBytes {
		size = shortBytes
	}
	if len(c.buf) < size {
		c.buf = make([]byte, size)
	}
	for f.length < 0 || a.Length < f.length {
		into := c.buf
		if f.length >= 0 {
			into = into[:min(int64(len(into)), f.length-a.Length)]
		}
		n, err := from.Read(into)
		a.Length += int64(n)
		switch {
		case a.Status >= 300:
			a.Fault = append(a.Fault, into[:min(n, faultMax-len(a.Fault))]...)
		case to != nil:
			to.Take(into[:n])
		}
		if errors.Is(err, io.EOF) && f.length < 0 {
			break
		}
		if err != nil && a.Length != f.length {
			return fmt.Errorf("after %d bytes of the body: %w", a.Length, unexpectedEOF(err))
		}
	}
	if f.chunked {
		return c.readTrailer()
	}
	return nil
}

// readTrailer reads and discards the trailer that follows the last chunk of a chunked body.
func (c *Conn) readTrailer() error {
	for {
		line, err := c.in.ReadSlice('\n')
		if err != nil {
			return unexpectedEOF(err)
		}
		if len(bytes.TrimSpace(line)) == 0 {
			return nil
		}
	}
}
