package rpc

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"go.uber.org/zap"

	"minikv/internal/cluster/rpc/secure"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/telemetry/tracing"
)

// dataServerConns is the maximum number of data connections of a server. Clients whose connections
// are refused fall back to gRPC.
const dataServerConns = 4096

// A sender must deliver dataProgressMin bytes of a blob within each dataPieceTimeout. All senders
// share one memory budget, and a frozen sender must not hold its part for long.
const (
	dataPieceTimeout = 5 * time.Second
	dataProgressMin  = 16 << 10
)

// dataServer serves the data connections, which creds.ServerHandshake separates from gRPC's.
type dataServer struct {
	refusals     *Refusals
	log          *zap.Logger
	ctx          context.Context // parent of the contexts of all calls
	kill         context.CancelFunc
	idleTimeout  time.Duration  // dataServerIdle, except in tests
	pieceTimeout time.Duration  // dataPieceTimeout, except in tests
	wg           sync.WaitGroup // counts one goroutine per connection

	mu      sync.Mutex // guards the fields below
	volumes *volumeServer
	conns   map[net.Conn]bool // the value is true while a call is running
	closing bool
}

func newDataServer(log *zap.Logger, refusals *Refusals) *dataServer {
	d := &dataServer{log: log, refusals: refusals, idleTimeout: dataServerIdle, pieceTimeout: dataPieceTimeout, conns: map[net.Conn]bool{}}
	d.ctx, d.kill = context.WithCancel(context.Background())
	return d
}

// setVolumes sets the volumes to serve. Until it is called, data connections are refused.
func (d *dataServer) setVolumes(v *volumeServer) {
	d.mu.Lock()
	d.volumes = v
	d.mu.Unlock()
}

// serveConn takes ownership of conn and serves it in a new goroutine.
func (d *dataServer) serveConn(conn net.Conn, s *secure.Session) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closing || d.volumes == nil || len(d.conns) >= dataServerConns {
		closeNow(conn) // the client falls back to gRPC
		return
	}
	d.conns[conn] = false
	d.wg.Go(func() {
		defer d.forget(conn)
		end := func() { closeNow(conn) }
		stop := context.AfterFunc(d.ctx, end)
		defer stop()
		c := &dataServerConn{d: d, v: d.volumes, conn: conn, session: s, closeTimer: time.AfterFunc(d.idleTimeout, end)}
		defer c.closeTimer.Stop()
		for c.serveNext() {
		}
	})
}

func (d *dataServer) forget(conn net.Conn) {
	d.mu.Lock()
	delete(d.conns, conn)
	d.mu.Unlock()
	closeNow(conn)
}

// setBusy records whether a call is running on conn. It returns false if the server is stopping,
// and the connection must then be closed.
func (d *dataServer) setBusy(conn net.Conn, busy bool) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.conns[conn] = busy
	return !d.closing
}

// drain stops accepting calls and closes the idle connections. Call wait to wait for the running
// calls.
func (d *dataServer) drain() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.closing = true
	for conn, busy := range d.conns {
		if !busy {
			closeNow(conn)
		}
	}
}

func (d *dataServer) wait() { d.wg.Wait() }

// dataServerConn is the server's end of a data connection.
type dataServerConn struct {
	d       *dataServer
	v       *volumeServer
	conn    net.Conn
	session *secure.Session
	// closeTimer closes the connection on a timeout. A deadline on the connection would not work,
	// because gRPC clears it after handing the connection over.
	closeTimer *time.Timer
	deadline   time.Time // of the running call, plus a second for the response
	head       [dataRequestLen]byte
}

// serveNext reads and serves one call. It reports whether the connection can be used for another.
func (c *dataServerConn) serveNext() bool {
	c.closeTimer.Reset(c.d.idleTimeout)
	if _, err := io.ReadFull(c.conn, c.head[:]); err != nil {
		return false
	}
	if !c.d.setBusy(c.conn, true) {
		return false
	}
	var q dataRequest
	trace, err := c.acceptRequest(&q)
	if err != nil { // nothing more is read from the connection
		c.d.refusals.Warn("a call was refused",
			zap.Stringer("remote", c.conn.RemoteAddr()), zap.Stringer("caller", c.session.Peer), zap.Error(err))
		c.refuse(err)
		return false
	}
	return c.call(&q, trace) && c.d.setBusy(c.conn, false)
}

// acceptRequest decodes c.head into q and authorizes it. It then reads the trace, if one follows.
func (c *dataServerConn) acceptRequest(q *dataRequest) (trace tracing.Ref, err error) {
	*q, err = parseDataRequest(c.head[:])
	if err != nil {
		return trace, err
	}
	if err := c.authorize(q); err != nil {
		return trace, err
	}
	if !q.traced {
		return trace, nil
	}
	return readDataTrace(c.conn)
}

// refuse responds with err to the request in c.head, which may be malformed.
func (c *dataServerConn) refuse(err error) {
	if c.head[1] == dataRead {
		c.endRead(object.BlobID(c.head[16:32]), binary.LittleEndian.Uint64(c.head[48:]), err)
		return
	}
	c.answer(false, err)
}

// authorize checks that the handshake proved the cluster secret and that the caller's role allows
// the request (R1).
func (c *dataServerConn) authorize(q *dataRequest) error {
	const op = "rpc.data"
	if !c.session.Proved {
		return errs.E(op, errs.AccessDenied, "no proof of the cluster secret")
	}
	if r := rules[q.method()].roles; !c.session.Peer.Roles.Any(r) {
		return errs.E(op, errs.AccessDenied, "only %s may call this method", r)
	}
	return nil
}

// call serves a request within its timeout. It reports whether the connection is still usable.
func (c *dataServerConn) call(q *dataRequest, trace tracing.Ref) bool {
	left := time.Duration(q.millis) * time.Millisecond // each step of the call has its own limit too
	ctx, cancel := context.WithTimeout(context.WithValue(c.d.ctx, callerKey{}, c.session.Peer), left)
	defer cancel()
	ctx = tracing.WithRemote(ctx, trace)
	c.deadline = time.Now().Add(left + time.Second) // leave time to send a timeout error
	c.closeTimer.Reset(left + time.Second)
	if q.kind == dataPrepare {
		return c.prepare(ctx, q)
	}
	return c.read(ctx, q)
}

func (c *dataServerConn) answer(durable bool, err error) bool {
	_, werr := c.conn.Write(appendAnswer(make([]byte, 0, 256), durable, encode(err, "")))
	return werr == nil
}

// errConnLost means that no response can be sent, and the connection must be closed.
var errConnLost = errors.New("the connection broke")

func (c *dataServerConn) prepare(ctx context.Context, q *dataRequest) bool {
	durable, rest, err := c.prepareFrom(ctx, q)
	if err == errConnLost {
		return false
	}
	c.closeTimer.Reset(min(timeoutOf(methodPrepare), time.Until(c.deadline)))
	if rest > 0 && !c.skip(rest) { // the client reads the response only after sending all data
		return false
	}
	return c.answer(durable, err)
}

// prepareFrom receives a blob and prepares it on the volume. rest is the number of the blob's bytes
// that were not read from the connection.
func (c *dataServerConn) prepareFrom(ctx context.Context, q *dataRequest) (durable bool, rest int, err error) {
	defer recoverPanic(c.d.log, methodPrepare, &err)
	rest = int(q.length)
	v, err := c.v.find(q.ref)
	if err != nil {
		return false, rest, err
	}
	if err := c.reserve(ctx, int64(q.length)); err != nil {
		return false, rest, err
	}
	defer c.v.budget.Release(int64(q.length))
	in := incomingBlob{dataServerConn: c, id: q.id}
	defer in.free()
	rest, err = in.receive(rest)
	c.closeTimer.Reset(time.Until(c.deadline))
	if err != nil {
		return false, rest, err
	}
	ctx, end := c.v.beginStoring(ctx, v)
	defer end()
	durable, err = v.Volume.Prepare(ctx, q.id, q.epochs, in.data)
	return durable, 0, err
}

// reserve takes memory for a blob from the receive budget. The server cannot see a client leave, so
// it waits only as long as one does, and then closes the connection.
func (c *dataServerConn) reserve(ctx context.Context, bytes int64) error {
	if c.v.budget.TryAcquire(bytes) {
		return nil
	}
	wait, cancel := context.WithTimeout(ctx, dataStallMax)
	defer cancel()
	err := c.v.budget.Acquire(wait, bytes)
	if err != nil && ctx.Err() == nil {
		return errConnLost
	}
	return errs.WrapKind("rpc.Prepare", errs.SlowDown, err)
}

// incomingBlob is a blob that is being received. Each of its buffers holds up to FrameMax bytes,
// and has room for the piece header that follows them.
type incomingBlob struct {
	*dataServerConn
	id   object.BlobID
	off  uint64
	bufs []*[]byte
	data [][]byte
}

func (in *incomingBlob) free() {
	for _, b := range in.bufs {
		buffers.Put(b)
	}
}

// receive reads left bytes of the blob, and returns the number of bytes that it did not read. It
// verifies each piece while the piece is still in the CPU cache. Each read includes the header of
// the next piece, which that piece's data then overwrites.
func (in *incomingBlob) receive(left int) (int, error) {
	var first [pieceHeaderLen]byte
	if !in.fill(first[:]) {
		return left, errConnLost
	}
	h := parsePieceHeader(first[:])
	for {
		buf := buffers.Get(min(left, FrameMax) + pieceHeaderLen)
		in.bufs = append(in.bufs, buf)
		used := 0
		for used < FrameMax && left > 0 {
			n := min(left, pieceMax)
			if int(h.length) != n {
				return left, errConnLost // the rest of the stream cannot be parsed
			}
			want := (*buf)[used : used+n]
			if left > n {
				want = want[:n+pieceHeaderLen]
			}
			if !in.fill(want) {
				return left, errConnLost
			}
			left -= n
			err := h.check(in.id, in.off, want[:n])
			in.off += uint64(n)
			if err != nil {
				if left > 0 {
					return left, errConnLost
				}
				return 0, err
			}
			if left > 0 {
				h = parsePieceHeader(want[n:])
			}
			used += n
		}
		in.data = append(in.data, (*buf)[:used])
		if left == 0 {
			return 0, nil
		}
	}
}

// fill reads exactly len(b) bytes, and reports whether it succeeded. It fails if the sender stalls.
func (in *incomingBlob) fill(b []byte) bool {
	for len(b) > 0 {
		in.closeTimer.Reset(min(in.d.pieceTimeout, time.Until(in.deadline)))
		n, err := io.ReadAtLeast(in.conn, b, min(len(b), dataProgressMin))
		if err != nil {
			return false
		}
		b = b[n:]
	}
	return true
}

// skip discards the left bytes of a refused blob and their piece headers. No part of the blob may
// have been read yet.
func (c *dataServerConn) skip(left int) bool {
	n := left + (left+pieceMax-1)/pieceMax*pieceHeaderLen
	_, err := io.CopyN(io.Discard, c.conn, int64(n))
	return err == nil
}

func (c *dataServerConn) read(ctx context.Context, q *dataRequest) bool {
	off := q.offset
	ctx, span := tracing.Start(ctx, "volume.read") // one span for the whole read, not one for each piece
	err := c.readTo(withReadEnd(tracing.Detach(ctx), q.offset+uint64(q.length), q.end), q, &off)
	span.Int("minikv.bytes", int64(off-q.offset)).End(err)
	switch {
	case err == nil:
		return true
	case err == errConnLost:
		return false
	}
	return c.endRead(q.id, off, err)
}

// endRead sends the final empty piece and the error response for a read that failed at offset off.
func (c *dataServerConn) endRead(id object.BlobID, off uint64, err error) bool {
	b := make([]byte, pieceHeaderLen, 256)
	newPieceHeader(id, off, nil).put(b)
	_, werr := c.conn.Write(appendAnswer(b, false, encode(err, "")))
	return werr == nil
}

// The buffer of an outgoing piece has pieceRoom bytes before the data, for the piece header, and
// endRoom bytes after it, for the final empty piece and the response.
const (
	pieceRoom = 64
	endRoom   = pieceHeaderLen + dataAnswerLen
)

// readTo sends the requested data from *off on, and advances *off. It sends the response in the
// same write as the last piece.
func (c *dataServerConn) readTo(ctx context.Context, q *dataRequest, off *uint64) (err error) {
	defer recoverPanic(c.d.log, methodReadAt, &err)
	v, err := c.v.find(q.ref)
	if err != nil {
		return err
	}
	b := buffers.Get(pieceRoom + min(int(q.length), pieceMax) + endRoom)
	defer buffers.Put(b)
	for left := int(q.length); ; {
		c.closeTimer.Reset(min(timeoutOf(methodReadAt), time.Until(c.deadline)))
		n := pieceLen(*off, left)
		data := (*b)[pieceRoom : pieceRoom+n]
		got, err := v.Volume.ReadAt(ctx, q.id, data, int64(*off))
		if err != nil {
			return err
		}
		out := (*b)[pieceRoom-pieceHeaderLen : pieceRoom+got]
		newPieceHeader(q.id, *off, data[:got]).put(out)
		*off, left = *off+uint64(got), left-got
		last := got < n || left == 0
		if last {
			if got > 0 {
				var end [pieceHeaderLen]byte
				newPieceHeader(q.id, *off, nil).put(end[:])
				out = append(out, end[:]...)
			}
			out = appendAnswer(out, false, nil)
		}
		if _, err := c.conn.Write(out); err != nil {
			return errConnLost
		}
		if last {
			return nil
		}
	}
}
