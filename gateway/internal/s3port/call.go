package s3port

import (
	"maps"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"minikv/gateway/door"
	"minikv/gateway/internal/request"
	"minikv/gateway/payload"
	"minikv/gateway/s3"
)

// Call is one request to the S3 port, and its http.ResponseWriter. It is not safe for concurrent
// use.
type Call struct {
	request.Request
	Port *Port

	cors []s3.Field    // the CORS headers, which an error response keeps
	held *payload.Held // the memory of the document that was read, or nil

	values   [20]string // backs the values of response headers
	nvalues  uint8
	unusable bool // the connection cannot carry another request
}

func (c *Call) call() *Call { return c }

// Finish implements request.Handler. It releases the memory that the request holds.
func (c *Call) Finish() {
	if c.held != nil {
		c.held.Release()
	}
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

// WriteHeader implements http.ResponseWriter. It adds the headers that every response has; net/http
// adds Date. Only the first call counts.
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
		c.Set("Content-Security-Policy", "sandbox") // a stored page could act as the console's user
	}
	if c.Port.AccessLog != nil {
		c.FirstByte = c.Age()
	}
	c.Call.WriteHeader(status)
}

// awaitsContinueForEmptyBody says that a client waits for 100 before it sends an empty body.
// net/http sends none then, and botocore, which got the final answer instead, reads the next answer
// on the connection wrongly.
func awaitsContinueForEmptyBody(r *http.Request) bool {
	return r.ContentLength == 0 && r.ProtoMajor == 1 && r.ProtoMinor == 1 && len(r.Header["Expect"]) == 1 &&
		strings.EqualFold(r.Header["Expect"][0], "100-continue")
}

// sendContinue sends a bare 100: net/http would put the final response's header there too.
func (c *Call) sendContinue() {
	h := c.Header()
	final := maps.Clone(h)
	clear(h)
	c.Unwrap().WriteHeader(http.StatusContinue)
	maps.Copy(h, final)
}

// writePieceMax is how much one write deadline covers, in bytes.
const writePieceMax = 64 << 10

// Write implements http.ResponseWriter.
func (c *Call) Write(p []byte) (n int, err error) {
	if c.Status == 0 {
		c.WriteHeader(http.StatusOK)
	}
	if door.Guarded(c.HTTP.Context()) {
		return c.Call.Write(p)
	}
	control := http.NewResponseController(c.Unwrap())
	for { // without a guard each piece has its own deadline, so that slow clients get all of it
		_ = control.SetWriteDeadline(time.Now().Add(c.Port.IdleTimeout)) // not every writer has deadlines
		m, err := c.Call.Write(p[n:min(len(p), n+writePieceMax)])
		n += m
		if err != nil || n == len(p) {
			return n, err
		}
	}
}

// InterruptResponse makes a blocked write of the response time out.
func (c *Call) InterruptResponse() {
	_ = http.NewResponseController(c.Unwrap()).SetWriteDeadline(time.Unix(1, 0)) // not every writer has deadlines
}

// Unsent returns how many bytes of the response wait for the client.
func (c *Call) Unsent() int64 { return door.Unsent(c.HTTP.Context()) }

// Values of Content-Type. They must not be modified.
var (
	XML  = []string{"application/xml"}
	JSON = []string{"application/json"}
)

// SendAs writes a whole response.
func (c *Call) SendAs(contentType []string, status int, body []byte) {
	c.Header()["Content-Type"] = contentType
	c.Set("Content-Length", strconv.Itoa(len(body)))
	c.WriteHeader(status)
	if _, err := c.Write(body); err != nil {
		panic(http.ErrAbortHandler)
	}
}

// Send writes a whole XML response.
func (c *Call) Send(status int, body []byte) { c.SendAs(XML, status, body) }

// SendXML responds with status 200 and what appendBody appends.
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

// bufferKeptMax is the largest buffer that goes back to the pool, in bytes.
const bufferKeptMax = 1 << 20

func releaseBuffer(p *[]byte, b []byte) {
	if cap(b) <= bufferKeptMax {
		*p = b[:0]
		bufferPool.Put(p)
	}
}
