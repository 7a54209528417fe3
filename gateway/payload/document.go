package payload

import (
	"context"
	"io"
	"sync"
	"time"

	"minikv/internal/throttle"
)

// A document, such as a batch or its response, is in memory as a whole. It waits for a slow client
// in the spool (P11).

// Document describes the request that a document belongs to.
type Document struct {
	Account   string
	Interrupt func() // see WriteOptions.Interrupt
}

// Receive is called before heldBytes are reserved with Hold for a body of at most limit bytes. If
// that memory is in demand, it first receives the body into the spool, so that the reservation does
// not wait for the client. It returns a reader for the body. The caller must call done, also after
// an error.
func (s *Store) Receive(ctx context.Context, d Document, r io.Reader, limit, heldBytes int64) (body io.Reader, done func(), err error) {
	if s.spool == nil || limit <= spoolBufferBytes || !s.documents.inDemand(heldBytes) {
		return r, func() {}, nil
	}
	in := s.newIntake(r, d.Account, d.Interrupt)
	done = sync.OnceFunc(in.close)
	if !in.createQueue(limit) {
		done()
		return r, done, nil
	}
	return in, done, in.receive(ctx, limit)
}

// Send writes a response to w. If the client takes long, Send moves the rest to the spool, and
// calls moved from another goroutine. The caller can then give up body and its reservation.
func (s *Store) Send(w io.Writer, d Document, body []byte, moved func()) error {
	if s.spool == nil || len(body) <= chunkMiddle {
		_, err := w.Write(body)
		return err
	}
	out := &outgoing{s: s, account: d.Account, rest: body, moved: moved}
	defer out.close()
	defer time.AfterFunc(slowAfter, out.moveToSpool).Stop()
	c := s.forceChunk(classFor(chunkSmall))
	if _, err := io.CopyBuffer(struct{ io.Writer }{w}, out, c.buf); err != nil { // the struct hides ReadFrom
		c.abandon() // HTTP/2 may still use the buffer of a write that has failed
		return err
	}
	c.release()
	return nil
}

// outgoing is a reader for a response that may move to the spool while it is sent.
type outgoing struct {
	s       *Store
	account string
	moved   func()

	mu     throttle.Mutex
	rest   []byte
	slot   grant
	queue  *spoolQueue // if not nil, it has replaced rest
	closed bool
}

// Read implements io.Reader.
func (o *outgoing) Read(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.queue != nil {
		return o.queue.Read(p)
	}
	if len(o.rest) == 0 {
		return 0, io.EOF
	}
	n := copy(p, o.rest)
	o.rest = o.rest[n:]
	return n, nil
}

func (o *outgoing) moveToSpool() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.closed {
		return
	}
	if len(o.rest) == 0 || o.copyToSpool() {
		o.rest = nil
		o.moved()
	}
}

// copyToSpool reports whether the queue has taken the rest of the response.
func (o *outgoing) copyToSpool() bool {
	slots, who := o.s.spool.slots, &holder{account: o.account}
	slot, ok := slots.tryAcquire(who, spoolBufferBytes)
	if !ok {
		return false
	}
	slots.unregister(who)
	o.slot = slot
	q := o.s.spool.create(int64(len(o.rest)))
	if q == nil {
		return false
	}
	for rest := o.rest; len(rest) > 0; {
		n := copy(q.space(), rest)
		q.commit(n)
		if q.failed {
			q.close()
			return false
		}
		rest = rest[n:]
	}
	o.queue = q
	return true
}

func (o *outgoing) close() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.queue != nil {
		o.queue.close()
	}
	o.slot.release()
	o.closed = true
}
