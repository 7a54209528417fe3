package rpc

import (
	"context"
	"io"
	"math"
	"net"
	"time"

	"minikv/internal/cluster/rpc/secure"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/throttle"
)

// dataCall is a call over a data connection.
type dataCall struct {
	*call
	conn *dataConn
	stop func() bool // unregisters the context.AfterFunc that interrupts the call
}

// startData begins a call over a data connection. It returns false, and has sent nothing, if no
// data connection can be used.
func (p *Peer) startData(ctx context.Context, q *dataRequest) (*dataCall, bool) {
	if ctx.Err() != nil || len(q.ref.Incarnation) > incarnationLen || p.circuit.isOpen() {
		return nil, false // the fallback to gRPC reports the error, if any
	}
	d, ok := p.data.get(ctx)
	if !ok {
		return nil, false
	}
	if !p.allow(q.method()) {
		p.data.put(d)
		return nil, false
	}
	k := &dataCall{call: p.begin(ctx, q.method()), conn: d}
	end, _ := k.ctx.Deadline()
	_ = d.SetDeadline(end) // if the connection is closed, its next use fails
	k.stop = context.AfterFunc(k.ctx, func() { _ = d.SetDeadline(time.Unix(1, 0)) })
	q.millis = uint32(min(max(1, time.Until(end).Milliseconds()), math.MaxUint32))
	return k, true
}

// end finishes the call with the error err, and returns the connection to the pool if it is still
// usable. It returns the call's status and the decoded error.
func (k *dataCall) end(err error) (callStatus, error) {
	notCanceled := k.stop() // must precede recordResult, which cancels the context
	stale := false
	r, out := decode(k.ctx, k.method, k.p.addr, err)
	if clean := err == nil || r.ran; clean && notCanceled {
		_ = k.conn.SetDeadline(time.Time{})
		k.p.data.put(k.conn)
	} else {
		// A broken data connection does not count against the peer. The retry over gRPC shows whether the
		// peer is alive.
		stale = notCanceled && r.kind == errs.Unavailable
		k.p.data.discard(k.conn, stale)
	}
	k.recordResult(r, out, stale)
	return r, out
}

// prepareData prepares a blob over a data connection. ok is false if no such connection can be
// used.
func (c *VolumeClient) prepareData(ctx context.Context, h frameHeader, data [][]byte) (durable bool, r callStatus, err error, ok bool) {
	q := &dataRequest{kind: dataPrepare, ref: c.ref, length: h.total, id: h.id, epochs: h.epochs}
	k, ok := c.peer.startData(ctx, q)
	if !ok {
		return false, r, nil, false
	}
	durable, err = k.prepare(q, h, data)
	r, err = k.end(err)
	return durable && err == nil, r, err, true
}

// prepare sends the request and the blob in checksummed pieces, and reads the answer.
func (k *dataCall) prepare(q *dataRequest, h frameHeader, data [][]byte) (durable bool, err error) {
	// The deadline may be hours away, so a connection that stands still is closed. The blob is then
	// sent again over gRPC.
	stalled := time.AfterFunc(dataStallMax, func() { closeNow(k.conn.Conn) })
	defer stalled.Stop()
	var b dataHead
	head := b[:len(k.head(&b, q))+pieceHeaderLen]
	in := sliceReader{data: data}
	for off, total := 0, int(h.total); off < total; head = b[:pieceHeaderLen] {
		n := min(total-off, pieceMax)
		out := net.Buffers(append(make([][]byte, 0, 8), head))
		out, crc := in.appendNext(out, n, pieceCRCSeed(h.id, uint64(off), n))
		off += n
		pieceHeader{uint32(n), crc}.put(head[len(head)-pieceHeaderLen:])
		if err := k.conn.write(out); err != nil {
			return false, brokenConn(err)
		}
		stalled.Reset(dataStallMax)
	}
	var scratch [dataAnswerLen]byte
	return readAnswer(k.conn, &scratch)
}

// appendNext appends the next n bytes to out without copying them. It also returns crc updated with
// those bytes.
func (p *sliceReader) appendNext(out net.Buffers, n int, crc uint32) (net.Buffers, uint32) {
	for n > 0 {
		from := p.data[0][p.off:]
		if len(from) > n {
			from = from[:n]
		}
		if len(from) > 0 {
			crc = updateCRC(crc, from)
			out = append(out, from)
		}
		n -= len(from)
		if p.off += len(from); p.off == len(p.data[0]) {
			p.data, p.off = p.data[1:], 0
		}
	}
	return out, crc
}

// write sends all buffers, with a single system call if possible.
func (d *dataConn) write(out net.Buffers) error {
	if t, ok := d.Conn.(secure.TLSConn); ok {
		return t.WriteBuffers(out...)
	}
	_, err := out.WriteTo(d.Conn)
	return err
}

// readData reads from a blob over a data connection. ok is false if no such connection can be used.
func (c *VolumeClient) readData(ctx context.Context, id object.BlobID, dst []byte, off int64) (got int, r callStatus, err error, ok bool) {
	// Data connections need the gRPC connection. Without this wait, the first reads from a peer would
	// all share that one, and each would look silent while the others arrive.
	if !c.peer.circuit.isOpen() && c.peer.awaitConnected(ctx) {
		connected(ctx)
	}
	q := &dataRequest{kind: dataRead, ref: c.ref, length: uint32(len(dst)), id: id, offset: uint64(off), end: uint64(object.ReadEnd(ctx))}
	k, ok := c.peer.startData(ctx, q)
	if !ok {
		return 0, r, nil, false
	}
	var b dataHead
	if _, err = k.conn.Write(k.head(&b, q)); err != nil {
		r, err = k.end(brokenConn(err))
		return 0, r, err, true
	}
	got, err = k.receive(id, uint64(off), dst)
	if r, err = k.end(err); err != nil {
		return 0, r, err, true
	}
	return got, r, nil, true
}

// receive reads the pieces and the response of a read into dst, and returns the number of bytes.
func (k *dataCall) receive(id object.BlobID, off uint64, dst []byte) (int, error) {
	in := progressReader{k.conn, connected(k.ctx)}
	for got := 0; ; {
		n, err := receivePiece(&in, id, off+uint64(got), dst[got:])
		if err != nil {
			return 0, err
		}
		if n == 0 {
			var scratch [dataAnswerLen]byte
			_, err = readAnswer(k.conn, &scratch)
			return got, err
		}
		got += n
	}
}

// connected returns the Progress of a read that has got its connection. That counts as progress,
// because a dial takes several round trips, in which the peer was not silent.
func connected(ctx context.Context) *throttle.Progress {
	progress := throttle.ProgressOf(ctx)
	progress.Add(1)
	return progress
}

// progressReader reports the bytes that it reads.
type progressReader struct {
	io.Reader
	progress *throttle.Progress // may be nil
}

func (r *progressReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	r.progress.Add(n)
	return n, err
}

// receivePiece reads and verifies one piece of blob data. It returns 0 after the last piece.
func receivePiece(in io.Reader, id object.BlobID, off uint64, dst []byte) (int, error) {
	var b [pieceHeaderLen]byte
	if _, err := io.ReadFull(in, b[:]); err != nil {
		return 0, brokenConn(err)
	}
	h := parsePieceHeader(b[:])
	if h.length > pieceMax || int(h.length) > len(dst) {
		return 0, errs.E(opOf(methodReadAt), errs.Other, "the response does not match the request")
	}
	if _, err := io.ReadFull(in, dst[:h.length]); err != nil {
		return 0, brokenConn(err)
	}
	return int(h.length), h.check(id, off, dst[:h.length])
}
