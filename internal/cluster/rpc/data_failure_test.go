package rpc

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/semaphore"

	"minikv/internal/certs"
	"minikv/internal/cluster/rpc/secure"
	"minikv/internal/errs"
	"minikv/internal/object"
)

// Closing a data connection to a peer that is not reading returns immediately, even with TLS, whose
// Close would try to send an alert.
func TestClosingDataConnToFrozenPeerDoesNotBlock(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T, ca *testCA) {
		synctest.Test(t, func(t *testing.T) {
			if ca != nil {
				ca = newTestCA(t) // valid at the fake time of the synctest bubble
			}
			near, far := net.Pipe() // writes block, as on a socket whose buffer is full
			defer near.Close()
			defer far.Close()
			frozen, p := node(t, ca, "v1", volume), newPool(t, node(t, ca, "g1", gateway))
			var wg sync.WaitGroup
			defer wg.Wait()
			wg.Go(func() { _, _, _ = frozen.Server(context.Background(), far, secure.Data, secure.Accept{}) })
			p.dial = func(context.Context, string) (net.Conn, error) { return near, nil }
			gone := make(chan struct{})
			defer close(gone)
			d := &dataConns{
				connect:         func(ctx context.Context) (net.Conn, error) { return p.connectData(ctx, "", secure.Expect{}) },
				ready:           func() bool { return true },
				awaitDisconnect: func() { <-gone },
				now:             time.Now,
			}
			c, ok := d.get(context.Background())
			require.True(t, ok)
			began := time.Now()
			d.discard(c, false)
			require.Zero(t, time.Since(began))
		})
	})
}

// countDials wraps the dialer of p, and returns a function that reports the number of dials.
func countDials(p *Pool) func() int {
	var mu sync.Mutex
	n, dial := 0, p.dial
	p.dial = func(ctx context.Context, addr string) (net.Conn, error) {
		mu.Lock()
		n++
		mu.Unlock()
		return dial(ctx, addr)
	}
	return func() int { mu.Lock(); defer mu.Unlock(); return n }
}

// A peer that refuses data connections, as it does when it has too many, is called over gRPC. No
// call fails or counts against the circuit breaker, and the client does not dial again for each
// call.
func TestRefusedDataConnFallsBackToGRPC(t *testing.T) {
	v := newMemVolume()
	vs := &volumeServer{volumes: fixedVolumes(v.local()), budget: semaphore.NewWeighted(receiveBudget())}
	addr := serve(t, ServerConfig{Security: node(t, nil, "v1", volume)}, func(s *Server) { s.register(&volumeDesc, vs) })
	p := newPool(t, node(t, nil, "g1", gateway))
	dials := countDials(p)
	c, err := NewVolumeClient(p, addr, "", VolumeRef{})
	require.NoError(t, err)
	at := time.Now()
	c.peer.data.now = func() time.Time { return at }
	connectGRPC(t, c)
	for range 10 {
		_, err := c.Prepare(context.Background(), blobID(1), object.Epochs{}, [][]byte{randomBytes(FrameMax)})
		require.NoError(t, err)
		c.peer.circuit.mu.Lock()
		require.Zero(t, c.peer.circuit.failures)
		c.peer.circuit.mu.Unlock()
	}
	require.Equal(t, 2, dials(), "one for calls, one that was refused")
}

// A peer of an older release closes data connections during the handshake and logs each one. The
// client dials at growing intervals until the peer restarts. After the first failure, only one of
// several concurrent calls dials.
func TestDataDialsToOldPeerBackOff(t *testing.T) {
	at := time.Now()
	var asked atomic.Int64
	up, lost := make(chan struct{}), make(chan struct{})
	d := &dataConns{
		connect: func(context.Context) (net.Conn, error) {
			if asked.Add(1) == 2 {
				<-up
			}
			return nil, errs.E("test", errs.Unavailable, "EOF")
		},
		ready:           func() bool { return true },
		awaitDisconnect: func() { <-lost },
		now:             func() time.Time { return at },
	}
	_, ok := d.get(context.Background())
	require.False(t, ok)
	at = at.Add(dataPauseMin)
	trial := make(chan bool, 1)
	go func() {
		_, ok := d.get(context.Background())
		trial <- ok
	}()
	require.Eventually(t, func() bool { return asked.Load() == 2 }, time.Minute, time.Millisecond)
	_, ok = d.get(context.Background())
	require.False(t, ok)
	require.EqualValues(t, 2, asked.Load(), "another call is asking")
	close(up)
	require.False(t, <-trial)
	for range 3600 {
		at = at.Add(time.Second)
		_, ok := d.get(context.Background())
		require.False(t, ok)
	}
	require.InDelta(t, 15, asked.Load(), 2, "in an hour")

	before := asked.Load()
	close(lost)
	d.watches.Wait()
	lost = make(chan struct{})
	defer close(lost)
	_, ok = d.get(context.Background())
	require.False(t, ok)
	require.Equal(t, before+1, asked.Load(), "a peer that was started anew is asked at once")
}

// A sender that stalls within a blob is disconnected long before its call's deadline, so that other
// senders can use the receive budget.
func TestStalledSenderLosesReceiveBudget(t *testing.T) {
	v := newMemVolume()
	vs := &volumeServer{volumes: fixedVolumes(v.local()), budget: semaphore.NewWeighted(BlobMax)}
	addr := serve(t, ServerConfig{Security: node(t, nil, "v1", volume)}, func(s *Server) {
		s.data.pieceTimeout = 100 * time.Millisecond
		s.data.setVolumes(vs)
		s.register(&volumeDesc, vs)
	})
	frozen, err := rawData(t, node(t, nil, "g1", gateway), addr)
	require.NoError(t, err)
	b := make([]byte, dataRequestLen+pieceHeaderLen+1000)
	q := dataRequest{kind: dataPrepare, millis: 600_000, length: BlobMax, id: blobID(1)}
	q.put(b)
	pieceHeader{pieceMax, 0}.put(b[dataRequestLen:])
	_, err = frozen.Write(b)
	require.NoError(t, err)
	ended := make(chan struct{})
	go func() {
		_, _ = frozen.Read(make([]byte, 1))
		close(ended)
	}()
	require.Eventually(t, func() bool {
		select {
		// On a busy machine, the sender may already have acquired and lost the budget.
		case <-ended:
			return true
		default:
		}
		if vs.budget.TryAcquire(1) {
			vs.budget.Release(1)
			return false
		}
		return true
	}, time.Minute, time.Millisecond, "it has the budget")
	// The second sender shares the budget, but not the short timeout, which it could miss too.
	patient := serve(t, ServerConfig{Security: node(t, nil, "v1", volume)}, func(s *Server) {
		s.data.setVolumes(vs)
		s.register(&volumeDesc, vs)
	})
	c, err := NewVolumeClient(newPool(t, node(t, nil, "g2", gateway)), patient, "", VolumeRef{})
	require.NoError(t, err)
	connectGRPC(t, c)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	_, err = c.Prepare(ctx, blobID(2), object.Epochs{}, [][]byte{randomBytes(BlobMax)})
	require.NoError(t, err)
	<-ended
	require.Zero(t, len(v.blobs[blobID(1)]))
}

// A prepare outlasts dataStallMax while the peer reads pieces, and fails once the peer stops.
func TestPrepareEndsWhenItsConnectionStalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const pieces, pause = 3, dataStallMax - time.Second
		near, far := net.Pipe()
		go func() {
			_, _ = io.CopyN(io.Discard, far, dataRequestLen) // a failure changes the elapsed time
			for range pieces {
				time.Sleep(pause)
				_, _ = io.CopyN(io.Discard, far, pieceHeaderLen+pieceMax)
			}
		}()
		blob := randomBytes((pieces + 1) * pieceMax)
		h := frameHeader{id: blobID(1), total: uint32(len(blob))}
		k := &dataCall{call: &call{ctx: t.Context()}, conn: &dataConn{Conn: near}}
		began := time.Now()
		_, err := k.prepare(&dataRequest{kind: dataPrepare, length: h.total, id: h.id}, h, [][]byte{blob})
		require.Error(t, err)
		require.Equal(t, pieces*pause+dataStallMax, time.Since(began))
	})
}

// The server waits for its receive budget only as long as a client waits for the server.
func TestWaitForReceiveBudgetEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &dataServerConn{v: &volumeServer{budget: semaphore.NewWeighted(BlobMax)}}
		require.NoError(t, c.reserve(t.Context(), BlobMax))

		began := time.Now()
		require.ErrorIs(t, c.reserve(t.Context(), 1), errConnLost)
		require.Equal(t, dataStallMax, time.Since(began))

		brief, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.True(t, errs.Is(c.reserve(brief, 1), errs.SlowDown))

		time.AfterFunc(time.Second, func() { c.v.budget.Release(BlobMax) })
		require.NoError(t, c.reserve(t.Context(), 1))
	})
}

// No single-bit error in a response may turn a refusal into a success, or mark a blob as durable.
func TestBitFlipInDataResponseIsDetected(t *testing.T) {
	for _, answer := range [][]byte{
		appendAnswer(nil, false, nil), appendAnswer(nil, true, nil),
		appendAnswer(nil, false, encode(errs.E("test", errs.StorageFull, "full"), "")),
	} {
		for i := range len(answer) * 8 {
			b := append([]byte(nil), answer...)
			b[i/8] ^= 1 << (i % 8)
			var scratch [dataAnswerLen]byte
			durable, err := readAnswer(readerConn{in: bytes.NewReader(b)}, &scratch)
			require.False(t, durable, "bit %d", i)
			require.Error(t, err, "bit %d", i)
			r, _ := decode(context.Background(), methodPrepare, "", err)
			require.False(t, r.ran, "bit %d", i)
		}
	}
}

// parseReadResponse runs the client's parser on b, as the response to a read of n bytes at offset
// off of blob id.
func parseReadResponse(b []byte, id object.BlobID, off uint64, n int) ([]byte, error) {
	k := &dataCall{call: &call{method: methodReadAt, ctx: context.Background()}, conn: &dataConn{Conn: readerConn{in: bytes.NewReader(b)}}}
	dst := make([]byte, n)
	got, err := k.receive(id, off, dst)
	return dst[:got], err
}

// A read fails if it receives pieces of another blob or from another offset, or if the data ends
// too early (I10).
func TestReadRejectsMisplacedPieces(t *testing.T) {
	id, data := blobID(1), randomBytes(2*pieceMax)
	piece := func(id object.BlobID, off uint64, b []byte) []byte {
		out := make([]byte, pieceHeaderLen)
		newPieceHeader(id, off, b).put(out)
		return append(out, b...)
	}
	answer := func(pieces ...[]byte) []byte {
		var out []byte
		for _, p := range pieces {
			out = append(out, p...)
		}
		return appendAnswer(out, false, nil)
	}
	first, second := data[:pieceMax], data[pieceMax:]
	end := piece(id, 2*pieceMax, nil)
	got, err := parseReadResponse(answer(piece(id, 0, first), piece(id, pieceMax, second), end), id, 0, len(data))
	require.NoError(t, err)
	require.Equal(t, data, got)
	for name, b := range map[string][]byte{
		"another blob":    answer(piece(blobID(2), 0, first), piece(blobID(2), pieceMax, second), piece(blobID(2), 2*pieceMax, nil)),
		"turned round":    answer(piece(id, pieceMax, second), piece(id, 0, first), end),
		"twice":           answer(piece(id, 0, first), piece(id, 0, first), end),
		"one is missing":  answer(piece(id, 0, first), end),
		"another's end":   answer(piece(id, 0, first), piece(blobID(2), pieceMax, nil)),
		"no end":          append(piece(id, 0, first), piece(id, pieceMax, second)...),
		"the end is cut":  answer(piece(id, 0, first), piece(id, pieceMax, second), end)[:2*(pieceMax+pieceHeaderLen)+pieceHeaderLen+3],
		"another request": answer(piece(id, pieceMax, second), end),
	} {
		_, err := parseReadResponse(b, id, 0, len(data))
		require.Error(t, err, name)
	}
	binary.LittleEndian.PutUint32(end, 1)
	_, err = parseReadResponse(answer(piece(id, 0, first), piece(id, pieceMax, second), end), id, 0, 3*pieceMax)
	require.Error(t, err)
}

// This is the counterpart of TestEveryMethodIsGuarded for data connections. No kind of request runs
// for a caller that lacks the required role.
func TestEveryDataRequestChecksRole(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T, ca *testCA) {
		g := newCountingServer(t, ca)
		ask := func(what byte, roles certs.Roles) (errs.Kind, int64) {
			before := g.ran()
			c, err := rawData(t, node(t, ca, "x", roles), g.addr)
			require.NoError(t, err)
			defer c.Close()
			b := make([]byte, dataRequestLen)
			q := dataRequest{kind: what, millis: 60_000, length: 1, id: blobID(1)}
			q.put(b)
			if what == dataPrepare {
				b = append(b, make([]byte, pieceHeaderLen+1)...)
				newPieceHeader(q.id, 0, []byte{0}).put(b[dataRequestLen:])
			}
			_, err = c.Write(b)
			require.NoError(t, err)
			k := &dataCall{call: &call{method: methodReadAt, ctx: context.Background()}, conn: &dataConn{Conn: c}}
			if what == dataRead {
				_, err = k.receive(q.id, 0, make([]byte, 1))
			} else {
				var scratch [dataAnswerLen]byte
				_, err = readAnswer(c, &scratch)
			}
			_, err = decode(context.Background(), methodReadAt, "", err)
			return errs.KindOf(err), g.ran() - before
		}
		asked := 0
		for what := range 256 {
			method, known := dataMethods[byte(what)]
			if !known {
				if what < 8 || what > 250 {
					kind, ran := ask(byte(what), certs.AllRoles)
					require.Equal(t, errs.Unsupported, kind, what)
					require.Zero(t, ran)
				}
				continue
			}
			asked++
			_, ran := ask(byte(what), certs.AllRoles)
			require.EqualValues(t, 1, ran, method)
			was, ok := rules[method]
			require.True(t, ok, "%s has no rule", method)
			defer func() { rules[method] = was }()
			for _, role := range []certs.Role{certs.Gateway, certs.Coordinator, certs.Volume} {
				is := was
				is.roles &^= certs.RolesOf(role)
				rules[method] = is
				kind, ran := ask(byte(what), certs.RolesOf(role))
				require.Equal(t, errs.AccessDenied, kind, method)
				require.Zero(t, ran, method)
			}
			rules[method] = was
		}
		require.Equal(t, len(dataMethods), asked)
	})
}

// A request for another incarnation of the volume is refused, even if the volume number matches.
func TestDataRequestForOldIncarnationIsRefused(t *testing.T) {
	v, c := volumePair(t, nil)
	connectGRPC(t, c)
	old := &VolumeClient{peer: c.peer, ref: VolumeRef{Number: 1, Incarnation: "bb"}}
	_, err := old.Prepare(context.Background(), blobID(1), object.Epochs{}, [][]byte{randomBytes(FrameMax)})
	require.True(t, errs.Is(err, errs.Unavailable), "%v", err)
	_, err = old.ReadAt(context.Background(), blobID(1), make([]byte, FrameMax), 0)
	require.True(t, errs.Is(err, errs.Unavailable), "%v", err)
	all, _ := countDataConns(c)
	require.Equal(t, 1, all, "they went over it")
	require.EqualValues(t, 1, v.calls.Load(), "the one that tells how it is")
}
