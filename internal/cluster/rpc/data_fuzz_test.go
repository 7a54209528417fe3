package rpc

import (
	"bytes"
	"encoding/binary"
	"net"
	"slices"
	"testing"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/semaphore"

	"minikv/internal/certs"
	"minikv/internal/cluster/rpc/secure"
	"minikv/internal/errs"
)

// readerConn is a net.Conn that reads from a byte slice.
type readerConn struct {
	net.Conn
	in *bytes.Reader
}

func (h readerConn) Read(p []byte) (int, error) { return h.in.Read(p) }

// FuzzDataAnswer checks that readAnswer never panics or reads beyond its limit, and that it reports
// success only for input that encodes a success.
func FuzzDataAnswer(f *testing.F) {
	f.Add(appendAnswer(nil, true, nil))
	f.Add(appendAnswer(nil, false, encode(errs.E("test", errs.StorageFull, "full"), "")))
	f.Fuzz(func(t *testing.T, b []byte) {
		var scratch [dataAnswerLen]byte
		in := bytes.NewReader(b)
		durable, err := readAnswer(readerConn{in: in}, &scratch)
		if taken := len(b) - in.Len(); taken > dataAnswerLen+failureMax {
			t.Fatalf("%d bytes", taken)
		}
		if err != nil && durable {
			t.Fatal("durable, and", err)
		}
		if err == nil && (len(b) < dataAnswerLen || b[0]|b[1]|b[2]|b[3] != 0 || durable != (b[8] == 1)) {
			t.Fatalf("%x is a success", b)
		}
	})
}

// discardingConn is a readerConn that discards writes.
type discardingConn struct {
	readerConn
	out int
}

func (a *discardingConn) Write(p []byte) (int, error) { a.out += len(p); return len(p), nil }
func (a *discardingConn) Close() error                { return nil }
func (a *discardingConn) RemoteAddr() net.Addr        { return &net.TCPAddr{} }

// FuzzDataServer sends arbitrary bytes after a successful handshake. The server must not panic,
// must store only intact blobs, and must release its whole receive budget.
func FuzzDataServer(f *testing.F) {
	request := func(what byte, length int) []byte {
		b := make([]byte, dataRequestLen)
		q := dataRequest{kind: what, millis: 1000, length: uint32(length), id: blobID(1)}
		q.put(b)
		return b
	}
	blob := []byte("a blob")
	head := make([]byte, pieceHeaderLen)
	newPieceHeader(blobID(1), 0, blob).put(head)
	whole := slices.Concat(request(dataPrepare, len(blob)), head, blob)
	f.Add(whole)
	f.Add(slices.Concat(whole, request(dataRead, 100), whole))
	f.Add(slices.Concat(request(dataPrepare, BlobMax), head, blob))
	f.Add(slices.Concat(request(7, 1), whole))
	f.Fuzz(func(t *testing.T, b []byte) {
		if b = bytes.Clone(b); len(b) >= dataRequestLen { // give the first request a valid checksum
			binary.LittleEndian.PutUint32(b[92:], checksum(b[:92]))
		}
		v := newMemVolume()
		vs := &volumeServer{volumes: fixedVolumes(v.local()), budget: semaphore.NewWeighted(BlobMax)}
		d := newDataServer(zap.NewNop(), NewRefusals(zap.NewNop()))
		defer d.kill()
		conn := &discardingConn{readerConn: readerConn{in: bytes.NewReader(b)}}
		session := &secure.Session{Proved: true, Peer: certs.Identity{Node: "g1", Roles: gateway}}
		c := &dataServerConn{d: d, v: vs, conn: conn, session: session, closeTimer: time.AfterFunc(time.Hour, func() {})}
		defer c.closeTimer.Stop()
		for c.serveNext() {
		}
		for id, data := range v.blobs {
			if !bytes.Contains(b, data) && len(data) <= pieceMax {
				t.Fatalf("%s has %x", id, data)
			}
		}
		if !vs.budget.TryAcquire(BlobMax) {
			t.Fatal("some of the budget is lost")
		}
	})
}
