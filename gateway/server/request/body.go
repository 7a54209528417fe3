package request

import (
	"bytes"
	"io"
	"math"
	"net/http"

	"minikv/gateway/payload"
	"minikv/gateway/s3"
	"minikv/internal/errs"
	"minikv/internal/memlimit"
	"minikv/internal/textenc"
)

const (
	// freeBodyBytes is how much of a body is read without a reservation. The limit on connections
	// covers that much, and a client cannot reserve memory without sending data.
	freeBodyBytes = 16 << 10
	// decodedCopies counts the body, the decoder's growing buffer, the decoded text and an error
	// message that quotes it.
	decodedCopies = 8
	elementBytes  = 64 // the memory of a decoded element, apart from its text
	// elementTextMax limits one element, which error messages and logs may quote.
	elementTextMax = 256 << 10
)

// ReadHeld reads a whole body, but at most limit+1 bytes, so that the caller can detect a longer
// one. size is its declared length, or -1. Unless the body is short, ReadHeld calls hold with the
// number of bytes to expect, and reports its progress to that reservation.
func ReadHeld(body io.Reader, size, limit int64, hold func(size int64) (*payload.Held, error)) ([]byte, error) {
	body = io.LimitReader(body, limit+1)
	head, err := io.ReadAll(io.LimitReader(body, freeBodyBytes+1))
	if err != nil || len(head) <= freeBodyBytes {
		return head, err
	}
	if size < 0 || size > limit {
		size = limit + 1
	}
	held, err := hold(size)
	if err != nil {
		return nil, err
	}
	held.Sending(math.MaxInt64)
	defer held.Building()
	whole := bytes.NewBuffer(make([]byte, 0, size+bytes.MinRead)) // with less room, ReadFrom would double it
	whole.Write(head)
	_, err = whole.ReadFrom(progressReader{body, held})
	return whole.Bytes(), err
}

// progressReader reports the bytes that it reads, so that the client is not considered stalled.
type progressReader struct {
	io.Reader
	held *payload.Held
}

func (r progressReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	r.held.Got(n)
	return n, err
}

// ReadWhole is ReadHeld with the port's budget. It reserves the memory for decoding the body, and
// workBytes for handling the request.
func (r *Request) ReadWhole(body io.Reader, limit, workBytes int64) ([]byte, error) {
	text, err := ReadHeld(body, r.HTTP.ContentLength, limit, func(size int64) (*payload.Held, error) {
		err := r.Reserve(DecodedBytes(size) + workBytes)
		return r.reserved, err
	})
	if err == nil && r.reserved == nil {
		err = r.Reserve(workBytes)
	}
	return text, err
}

// DecodedBytes estimates the memory for decoding size bytes that pass CheckElements.
func DecodedBytes(size int64) int64 {
	return decodedCopies*size + elementBytes*min(size/2, elementsMax())
}

// elementsMax is more than the number of keys that fit into a zip archive, the longest list of any
// request.
func elementsMax() int64 { return memlimit.Cap(1<<18, 4<<10) }

// CheckElements refuses a JSON text with too many elements and fields, or a very long one. Call it
// before decoding, where three bytes can become a hundred.
func CheckElements(text []byte) error {
	if len(text) <= freeBodyBytes {
		return nil
	}
	text, err := textenc.Decode("the body", text)
	if err != nil {
		return errs.WrapKind("", errs.Invalid, err)
	}
	var commas, length int64
	var quoted, escaped bool
	for _, b := range text {
		switch {
		case escaped:
			escaped = false
		case b == '\\':
			escaped = true
		case b == '"':
			quoted = !quoted
		case b == ',' && !quoted:
			commas++
			length = 0
		}
		if quoted || b > ' ' {
			length++
		}
		if length > elementTextMax {
			return errTooLarge("An element of the request has more than %d bytes.", elementTextMax)
		}
	}
	if most := elementsMax(); commas >= most {
		return errTooLarge("The request has more than %d elements. Send it in parts.", most)
	}
	return nil
}

func errTooLarge(format string, limit int64) error {
	e := s3.Errorf(s3.CodeEntityTooLarge, format, limit)
	e.Status = http.StatusRequestEntityTooLarge
	return e
}
