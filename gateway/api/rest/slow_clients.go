package rest

import (
	"io"
	"net/http"

	"minikv/gateway/payload"
)

// receive is payload.Store.Receive for a body of at most size bytes.
func (c *call) receive(body io.Reader, size int64) (_ io.Reader, done func(), err error) {
	s := c.s.objects.Load()
	if s == nil {
		return body, func() {}, nil
	}
	return s.Receive(c.ctx(), payload.Document{Account: c.Account.ID(), Interrupt: c.body.interrupt}, body, size, size)
}

// reservations is the memory that a request holds until its response is sent, or has moved to the
// spool.
type reservations struct {
	releases []func()
	buffer   []byte // the response, if it came from responseBuffer
}

func (r *reservations) add(release func()) { r.releases = append(r.releases, release) }

// release may be called more than once.
func (r *reservations) release() {
	for _, release := range r.releases {
		release()
	}
	r.releases, r.buffer = nil, nil
}

// sendValues writes a successful JSON response that may be large. It does not keep the reservations
// for a slow client.
func (c *call) sendValues(b []byte, reserved *reservations) {
	s := c.s.objects.Load()
	if s == nil || c.HTTP.Method == http.MethodHead {
		c.sendJSON(http.StatusOK, b)
		return
	}
	c.writeJSONHeader(http.StatusOK, len(b))
	if err := s.Send(c.w, payload.Document{Account: c.Account.ID()}, b, reserved.release); err != nil {
		c.Cause = err
		return
	}
	recycleResponse(reserved.buffer) // not after a failure, when HTTP/2 may still use it
}
