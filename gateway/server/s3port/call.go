package s3port

import (
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"minikv/gateway/payload"
	"minikv/gateway/s3"
	"minikv/gateway/server/httpserver"
	"minikv/gateway/server/request"
)

// Call is one request to the S3 port, and its http.ResponseWriter. It is not safe for concurrent
// use.
type Call struct {
	request.Request
	Port *Port

	cors    []s3.Field    // the CORS headers, which an error response keeps
	held    *payload.Held // memory reserved by Body.ReadAll or HoldListing, or nil
	listing bool          // held is for the response

	values   [20]string // storage for response header values, to avoid allocations
	nvalues  uint8
	unusable bool // the connection must be closed after the response
}

func (c *Call) call() *Call { return c }

// Finish implements request.Handler. It releases the memory that the request holds.
func (c *Call) Finish() {
	if c.held != nil {
		c.held.Release()
	}
}

// HoldListing reserves memory for a listing of at most the given number of entries, and waits if
// none is free. Once the response is built, the request holds only its size.
func (c *Call) HoldListing(entries int) (err error) {
	n := payload.ListingBytes(entries)
	if n == 0 || c.held != nil {
		return nil
	}
	if c.held, err = c.Port.Objects.Hold(c.HTTP.Context(), c.Account.ID(), c.InterruptResponse, n); err != nil {
		return err
	}
	c.listing = true
	c.held.Building()
	return nil
}

// Get returns the first value of a request header, given its canonical name.
func (c *Call) Get(name string) string {
	if v := c.Headers[name]; len(v) > 0 {
		return v[0]
	}
	return ""
}

// Set sets a response header with exactly this letter case, without allocating.
func (c *Call) Set(name, value string) {
	i := int(c.nvalues)
	if i == len(c.values) {
		c.Header()[name] = []string{value}
		return
	}
	c.values[i] = value
	c.Header()[name] = c.values[i : i+1 : i+1]
	c.nvalues++
}

// SetUint is Set for a number.
func (c *Call) SetUint(name string, n uint64) { c.Set(name, strconv.FormatUint(n, 10)) }

var serverValue = []string{"minikv"}

// WriteHeader implements http.ResponseWriter. It adds the headers that every response has, except
// Date, which net/http adds. Calls after the first are ignored.
func (c *Call) WriteHeader(status int) {
	if c.Status != 0 {
		return
	}
	if awaitsContinueForEmptyBody(c.HTTP) {
		c.sendContinue()
	}
	h := c.Header()
	c.Set("x-amz-request-id", c.ID)
	h["x-amz-id-2"] = c.Port.hostID
	h["Server"] = serverValue
	if status < http.StatusBadRequest && (c.Terms.Charged || c.SourceTerms.Charged) {
		c.Set("x-amz-request-charged", "requester")
	}
	if shares := c.Port.SharesConsoleOrigin; shares != nil && shares(c.HTTP) {
		// Without the sandbox, a stored HTML page could act as the console's user.
		c.Set("Content-Security-Policy", "sandbox")
	}
	if c.Port.AccessLog != nil {
		c.FirstByte = c.Age()
	}
	c.Call.WriteHeader(status)
}

// awaitsContinueForEmptyBody reports whether the client waits for 100 Continue although its body is
// empty. net/http sends no 100 in that case, and botocore, which gets the final response instead,
// then misreads the next response on the connection.
func awaitsContinueForEmptyBody(r *http.Request) bool {
	isHTTP11 := r.ProtoMajor == 1 && r.ProtoMinor == 1
	if r.ContentLength != 0 || !isHTTP11 {
		return false
	}
	expect := r.Header["Expect"]
	return len(expect) == 1 && strings.EqualFold(expect[0], "100-continue")
}

// sendContinue sends 100 Continue without headers. It clears the header map temporarily, because
// net/http would otherwise include the headers of the final response.
func (c *Call) sendContinue() {
	h := c.Header()
	final := maps.Clone(h)
	clear(h)
	c.Unwrap().WriteHeader(http.StatusContinue)
	maps.Copy(h, final)
}

// writePieceMax is the most bytes that one write deadline covers.
const writePieceMax = 64 << 10

// Write implements http.ResponseWriter.
func (c *Call) Write(p []byte) (n int, err error) {
	if c.Status == 0 {
		c.WriteHeader(http.StatusOK)
	}
	if httpserver.Guarded(c.HTTP.Context()) {
		return c.Request.Write(p)
	}
	control := http.NewResponseController(c.Unwrap())
	// The connection has no guard to renew the deadline, so each piece gets its own. A slow client
	// then still receives the whole response.
	for {
		_ = control.SetWriteDeadline(time.Now().Add(c.Port.IdleTimeout)) // not every ResponseWriter supports deadlines
		m, err := c.Request.Write(p[n:min(len(p), n+writePieceMax)])
		n += m
		if err != nil || n == len(p) {
			return n, err
		}
	}
}

// InterruptResponse makes a blocked write of the response time out.
func (c *Call) InterruptResponse() {
	_ = http.NewResponseController(c.Unwrap()).SetWriteDeadline(time.Unix(1, 0)) // not every ResponseWriter supports deadlines
}

// Unsent returns the number of response bytes that are still in the kernel's send queue.
func (c *Call) Unsent() int64 { return httpserver.Unsent(c.HTTP.Context()) }

// Values of Content-Type. They must not be modified.
var (
	XML  = []string{"application/xml"}
	JSON = []string{"application/json"}
)

// SendAs writes a complete response with the given content type. It aborts the connection if the
// write fails.
func (c *Call) SendAs(contentType []string, status int, body []byte) {
	c.Header()["Content-Type"] = contentType
	c.Set("Content-Length", strconv.Itoa(len(body)))
	c.WriteHeader(status)
	write := c.Write
	if c.listing {
		write = c.writeListing
	}
	if _, err := write(body); err != nil {
		panic(http.ErrAbortHandler)
	}
}

// listingPiece is how many bytes of a listing are written between two reports of progress.
const listingPiece = 128 << 10

// writeListing is like Write, but reports the client's progress to the memory budget.
func (c *Call) writeListing(body []byte) (n int, err error) {
	c.held.Sending(int64(cap(body)))
	for piece := range slices.Chunk(body, listingPiece) {
		m, err := c.Write(piece)
		n += m
		if err != nil {
			return n, err
		}
		c.held.Got(m)
	}
	return n, nil
}

// Send writes a whole XML response.
func (c *Call) Send(status int, body []byte) { c.SendAs(XML, status, body) }

// SendXML responds with status 200 and the XML body that appendBody appends to a pooled buffer.
func (c *Call) SendXML(appendBody func(dst []byte) []byte) {
	p := bufferPool.Get().(*[]byte)
	body := appendBody((*p)[:0])
	c.Send(http.StatusOK, body)
	releaseBuffer(p, body)
}

// SendEmpty responds without a body.
func (c *Call) SendEmpty(status int) {
	if status != http.StatusNoContent && c.HTTP.Method != http.MethodHead {
		c.Set("Content-Length", "0")
	}
	c.WriteHeader(status)
}

var bufferPool = sync.Pool{New: func() any { b := make([]byte, 0, 4<<10); return &b }}

// bufferKeptMax is the capacity, in bytes, of the largest buffer that is returned to the pool.
const bufferKeptMax = 1 << 20

func releaseBuffer(p *[]byte, b []byte) {
	if cap(b) <= bufferKeptMax {
		*p = b[:0]
		bufferPool.Put(p)
	}
}
