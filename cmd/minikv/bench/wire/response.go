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

// Answer is what a server said.
type Answer struct {
	Status int
	First  time.Time // when its first byte came
	Length int64     // of the body, in bytes
	ETag   string    // of a part or an object that was written
	Fault  []byte    // the beginning of a body that says what went wrong; until the next request
}

// OK says that the request was done.
func (a Answer) OK() bool { return a.Status >= 200 && a.Status < 300 }

// Sink takes the body of an answer piece by piece.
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

// readResponse reads an answer, and gives the body to a sink when the request was done.
func (c *Conn) readResponse(method string, to Sink) (a Answer, err error) {
	if _, err = c.in.Peek(1); err != nil {
		return a, unexpectedEOF(err)
	}
	a.First = time.Now()
	h, err := c.readHead(method, &a)
	for err == nil && a.Status < 200 { // 100 Continue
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

// unexpectedEOF names an end that came too early.
func unexpectedEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

// framing is how the end of a body is known.
type framing struct {
	length  int64 // -1: by chunks, or by the end of the connection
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

// readBody reads to the end of an answer.
func (c *Conn) readBody(a *Answer, f framing, to Sink) error {
	var from io.Reader = c.in
	switch {
	case f.chunked:
		f.length, from = -1, httputil.NewChunkedReader(c.in)
	case f.length < 0:
		c.closing = true
	}
	size := bodyBytes
	if f.length >= 0 && f.length <= shortBytes { // thousands of clients need not have more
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

// readTrailer reads the lines behind the last chunk.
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
