package httpserver

import (
	"crypto/rand"
	"encoding/hex"
	"net/http"
)

// Refusal is the reason why the guard refused a request's line or headers.
type Refusal struct {
	// Code is an S3 error code: BadRequest, InvalidURI or RequestHeaderSectionTooLarge.
	Code    string
	Message string
}

// Refused returns the reason for the refusal if r is the placeholder that the guard substitutes for
// a malformed request. It returns nil for a real request.
func Refused(r *http.Request) *Refusal {
	if v := r.Header[refusedHeader]; len(v) != 1 || v[0] != refusedNonce {
		return nil
	}
	if g := guardOf(r.Context()); g != nil {
		return g.refusal
	}
	return nil
}

// refusedHeader marks the placeholder request that replaces a refused one. Its value is
// refusedNonce, which clients do not know and so cannot forge.
const refusedHeader = "X-Minikv-Refused-Head"

var refusedNonce = func() string {
	b := make([]byte, 16)
	rand.Read(b) // never fails
	return hex.EncodeToString(b)
}()

// refuse replaces the buffered input with the placeholder request. After that request, Read returns
// io.EOF.
func (g *guard) refuse(r *Refusal) {
	g.refusal = r
	g.buf = append(g.buf[:0], "GET / HTTP/1.1\r\nHost: refused\r\nConnection: close\r\n"+
		refusedHeader+": "+refusedNonce+"\r\n\r\n"...)
	g.ready = len(g.buf)
	g.state = guardEnd
	g.unread.Store(true)
}
