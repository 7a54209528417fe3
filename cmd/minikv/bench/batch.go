package bench

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"minikv/cmd/minikv/bench/wire"
)

// batchOp is one operation of a POST /batch, or its result.
type batchOp struct {
	Op     string  `json:"op"`
	Key    string  `json:"key"`
	Found  bool    `json:"found,omitempty"`
	Text   string  `json:"value,omitempty"` // the server returns valid UTF-8 as text
	Binary *[]byte `json:"value_base64,omitempty"`
}

// batchResponseMax limits the size of a batch response. It exceeds the JSON encoding of the 32 MiB
// of values that a batch can return.
const batchResponseMax = 256 << 20

// batchSink collects the body of a batch response.
type batchSink []byte

// Take implements wire.Sink.
func (b *batchSink) Take(p []byte) { *b = append(*b, p[:min(len(p), batchResponseMax-len(*b))]...) }

var errNotFound = errors.New("a batch did not find an object that was written")

// useREST gives the client a second connection, for batches, to the REST API at the URL origin.
func (c *client) useREST(origin string) {
	server := *c.server
	server.Origin = origin
	c.rest = &client{store: c.store, server: &server}
}

// checkREST verifies that an object written through S3 can be read through the REST API. If the two
// APIs served different buckets, the cleanup would miss the objects that batches write.
func (s *store) checkREST(ctx context.Context) error {
	c := s.clients[0]
	if c.rest == nil {
		return errors.New("batches need the endpoint of the REST API")
	}
	if err := c.connect(ctx); err != nil {
		return err
	}
	err := c.batchGet(s.liveObjects(), 1).err
	if errors.Is(err, errNotFound) {
		return fmt.Errorf("the REST API at %s does not serve the bucket %s: set --bucket to the server's rest-bucket", c.rest.server.Origin, s.bucketName)
	}
	return err
}

func (c *client) keyOf(n uint64) string {
	return string(c.store.objects.appendKey([]byte(c.store.prefix), n))
}

func (c *client) batchPut() (d outcome) {
	ops, numbers := make([]batchOp, c.store.cfg.BatchSize), make([]uint64, c.store.cfg.BatchSize)
	for i := range ops {
		n := c.next
		c.next += uint64(c.store.cfg.Clients)
		value := []byte{}
		for _, piece := range c.store.objects.pieces(c.body[:0], n, 0, c.store.objects.size(n)) {
			value = append(value, piece...)
		}
		ops[i], numbers[i] = batchOp{Op: "put", Key: c.keyOf(n), Binary: &value}, n
		d.bytes += int64(len(value))
	}
	if d.firstByte, d.err = c.batch(ops, nil); d.err != nil {
		c.doubtful = append(c.doubtful, numbers...)
		return d
	}
	c.live, d.keys = append(c.live, numbers...), int64(len(ops))
	return d
}

// batchGet reads count consecutive objects of set in one batch, starting at a random position, and
// verifies their contents.
func (c *client) batchGet(set []uint64, count int) (d outcome) {
	ops, from := make([]batchOp, count), c.rng.IntN(len(set))
	for i := range ops {
		ops[i] = batchOp{Op: "get", Key: c.keyOf(set[(from+i)%len(set)])}
	}
	var body batchSink
	if d.firstByte, d.err = c.batch(ops, &body); d.err != nil {
		return d
	}
	var response struct{ Results []batchOp }
	if err := json.Unmarshal(body, &response); err != nil || len(response.Results) != count {
		d.err = errWrongContents
		return d
	}
	for i, r := range response.Results {
		value := []byte(r.Text)
		if r.Binary != nil {
			value = *r.Binary
		}
		c.verifier.begin(set[(from+i)%len(set)])
		c.verifier.Take(value)
		if !r.Found {
			return outcome{err: errNotFound}
		}
		if !c.verifier.ok() {
			return outcome{err: errWrongContents}
		}
		d.bytes, d.keys = d.bytes+int64(len(value)), d.keys+1
	}
	return d
}

func (c *client) batch(ops []batchOp, to wire.Sink) (first time.Time, err error) {
	body, err := json.Marshal(ops)
	if err != nil {
		return first, err
	}
	a, err := c.rest.conn.Do(&wire.Request{Method: http.MethodPost, Path: "/batch", Body: [][]byte{body}}, to)
	c.rest.idleSince = time.Now()
	if err == nil && !a.OK() {
		f := faultOf("send a batch", a)
		var refusal struct{ Code, Message string }
		if json.Unmarshal(a.Fault, &refusal) == nil {
			f.Code, f.Message = refusal.Code, refusal.Message
		}
		err = f
	}
	return a.First, err
}
