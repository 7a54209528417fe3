package bench

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"time"

	"minikv/cmd/minikv/bench/wire"
	"minikv/sigv4"
)

// client sends one request at a time over a connection of its own.
type client struct {
	store      *store
	server     *wire.Server
	rest       *client // its connection to the REST API; nil: none
	conn       *wire.Conn
	stopCancel func() bool // of the context that ends the connection
	idleSince  time.Time   // since when
	rng        *rand.Rand
	overwrite  bool // put overwrites its objects instead of writing new ones

	next     uint64   // number of its next new object
	live     []uint64 // what it wrote and did not delete
	doubtful []uint64 // writes without an answer: they may have happened

	req      wire.Request
	key      []byte
	body     [][]byte
	verifier verifier
	keys     keyCount
}

func newClient(s *store, i int) *client {
	return &client{
		store: s, server: s.server, next: uint64(i), rng: rand.New(rand.NewPCG(s.cfg.Seed, uint64(i))), verifier: verifier{objects: s.objects},
	}
}

// idleMax is how long a connection may rest: servers close those that rest longer, which would be
// counted as an error.
const idleMax = 5 * time.Second

// connect has a connection ready before the clock starts.
func (c *client) connect(ctx context.Context) error {
	if c.rest != nil {
		if err := c.rest.connect(ctx); err != nil {
			return err
		}
	}
	if c.conn != nil && c.conn.Usable() && time.Since(c.idleSince) < idleMax {
		return nil
	}
	c.closeConn()
	conn, err := c.server.Dial(ctx)
	if err == nil {
		c.conn, c.idleSince, c.stopCancel = conn, time.Now(), context.AfterFunc(ctx, conn.Cancel)
	}
	return err
}

func (c *client) disconnect() {
	c.closeConn()
	if c.rest != nil {
		c.rest.closeConn()
	}
}

func (c *client) closeConn() {
	if c.conn != nil {
		c.stopCancel()
		_ = c.conn.Close()
	}
	c.conn = nil
}

// outcome is what came of a request.
type outcome struct {
	bytes     int64 // of the object; of a listing its keys
	keys      int64 // of a batch
	firstByte time.Time
	err       error
}

// do does one operation; connect comes first. set are objects that all clients read;
// nil: those of its own.
func (c *client) do(op Op, set []uint64) (d outcome) {
	switch op {
	case Put:
		d = c.put()
	case Get:
		d = c.get(c.pick(set))
	case Stat:
		d.firstByte, d.err = c.sendEmpty("stat", http.MethodHead, c.pick(set))
	case List:
		d = c.list(c.pick(set))
	case BatchPut:
		d = c.batchPut()
	case BatchGet:
		d = c.batchGet(set, c.store.cfg.BatchSize)
	case Delete:
		last := len(c.live) - 1
		n := c.live[last]
		c.live = c.live[:last]
		if d.firstByte, d.err = c.sendEmpty("delete", http.MethodDelete, n); d.err != nil {
			c.doubtful = append(c.doubtful, n)
		}
	}
	c.idleSince = time.Now()
	return d
}

func (c *client) pick(set []uint64) uint64 {
	if set == nil {
		set = c.live
	}
	return set[c.rng.IntN(len(set))]
}

// newRequest aims the request at an object.
func (c *client) newRequest(method string, n uint64) *wire.Request {
	c.key = c.store.objects.appendKey(append(c.key[:0], c.store.prefixPath...), n)
	c.req = wire.Request{Method: method, Path: string(c.key)}
	return &c.req
}

func (c *client) send(doing string, r *wire.Request, to wire.Sink) (wire.Answer, error) {
	a, err := c.conn.Do(r, to)
	if err == nil && !a.OK() {
		err = faultOf(doing, a)
	}
	return a, err
}

func (c *client) sendEmpty(doing, method string, n uint64) (time.Time, error) {
	a, err := c.send(doing, c.newRequest(method, n), nil)
	return a.First, err
}

func (c *client) put() (d outcome) {
	n := c.next
	overwrites := c.overwrite && len(c.live) > 0
	if overwrites {
		n = c.pick(nil)
	} else {
		c.next += uint64(c.store.cfg.Clients)
	}
	d.bytes = c.store.objects.size(n)
	if part := c.store.cfg.PartSize; d.bytes > part {
		d.firstByte, d.err = c.upload(n, d.bytes, part)
	} else {
		var a wire.Answer
		a, d.err = c.send("put", c.withBody(c.newRequest(http.MethodPut, n), n, 0, d.bytes), nil)
		d.firstByte = a.First
	}
	if d.err != nil {
		c.doubtful = append(c.doubtful, n)
		return d
	}
	if !overwrites {
		c.live = append(c.live, n)
	}
	return d
}

// withBody adds a piece of an object.
func (c *client) withBody(r *wire.Request, n uint64, from, length int64) *wire.Request {
	c.body = c.store.objects.pieces(c.body[:0], n, from, length)
	r.Body = c.body
	if c.store.cfg.Sign {
		h := sha256.New()
		for _, b := range c.body {
			h.Write(b)
		}
		r.Payload = fmt.Sprintf("%x", h.Sum(nil))
	}
	return r
}

// upload sends an object in parts, one after another. first is that of the first answer.
func (c *client) upload(n uint64, size, part int64) (first time.Time, err error) {
	var text textSink
	r := c.newRequest(http.MethodPost, n)
	r.Query = "uploads="
	a, err := c.send("create a multipart upload", r, &text)
	id := xmlElement(text, "UploadId")
	if err == nil && id == "" {
		err = errors.New("create a multipart upload: the response has no UploadId")
	}
	if err != nil {
		return a.First, err
	}
	first = a.First
	query := "uploadId=" + sigv4.EncodeQuery(unescape(id))
	defer func() {
		if err != nil && c.conn.Usable() {
			r := c.newRequest(http.MethodDelete, n)
			r.Query = query
			_, _ = c.send("abort", r, nil)
		}
	}()
	var list strings.Builder
	list.WriteString("<CompleteMultipartUpload>")
	for i, from := 1, int64(0); from < size; i, from = i+1, from+part {
		r := c.withBody(c.newRequest(http.MethodPut, n), n, from, min(part, size-from))
		r.Query = "partNumber=" + strconv.Itoa(i) + "&" + query
		if a, err = c.send("upload a part", r, nil); err != nil {
			return first, err
		}
		fmt.Fprintf(&list, "<Part><PartNumber>%d</PartNumber><ETag>%s</ETag></Part>", i, a.ETag)
	}
	list.WriteString("</CompleteMultipartUpload>")
	r = c.newRequest(http.MethodPost, n)
	r.Query, r.Body, text = query, [][]byte{[]byte(list.String())}, text[:0]
	a, err = c.send("complete an upload", r, &text)
	if code := xmlElement(text, "Code"); err == nil && code != "" { // after a 200 that came early
		err = &Fault{Doing: "complete an upload", Status: a.Status, Code: code, Message: xmlElement(text, "Message")}
	}
	return first, err
}

func (c *client) get(n uint64) (d outcome) {
	c.verifier.begin(n)
	req := c.newRequest(http.MethodGet, n)
	if size := c.store.cfg.Range; size > 0 && size <= c.verifier.left {
		from := c.rng.Int64N(c.verifier.left/size) * size
		c.verifier.offset, c.verifier.left = int((int64(c.verifier.offset)+from)%ringBytes), size
		req.Range = "bytes=" + strconv.FormatInt(from, 10) + "-" + strconv.FormatInt(from+size-1, 10)
	}
	d.bytes = c.verifier.left
	a, err := c.send("get", req, &c.verifier)
	if err == nil && !c.verifier.ok() {
		err = errWrongContents
	}
	d.firstByte, d.err = a.First, err
	return d
}

// list asks for up to 1,000 keys from some object on.
func (c *client) list(n uint64) (d outcome) {
	c.keys = keyCount{tail: c.keys.tail[:0]}
	c.key = c.store.objects.appendKey(append(c.key[:0], c.store.prefix...), n)
	c.req = wire.Request{Method: http.MethodGet, Path: c.store.bucketPath}
	c.req.Query = "list-type=2&prefix=" + sigv4.EncodeQuery(c.store.prefix) + "&start-after=" + sigv4.EncodeQuery(string(c.key))
	a, err := c.send("list", &c.req, &c.keys)
	d.firstByte, d.err, d.bytes = a.First, err, c.keys.n
	return d
}
