package rpc

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"minikv/internal/certs"
	"minikv/internal/cluster/rpc/secure"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/testutil/testenv"
)

// countDataConns returns the total number of the client's data connections, and the number of idle
// ones.
func countDataConns(c *VolumeClient) (all, free int) {
	d := c.peer.data
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.all), len(d.free)
}

// connectGRPC waits until the client's gRPC connection is ready, because no data connection is
// dialed before that.
func connectGRPC(t *testing.T, c *VolumeClient) {
	t.Helper()
	c.peer.data.dialMax = time.Minute
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	_, err := c.Stats(ctx)
	require.NoError(t, err)
	// gRPC lets calls through before it reports the connection as ready.
	require.Eventually(t, c.peer.data.ready, time.Minute, time.Millisecond)
}

// Sequential calls reuse one data connection, even after the volume has returned errors.
func TestLargeBlobsReuseOneDataConn(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T, ca *testCA) {
		v, c := volumePair(t, ca)
		ctx := context.Background()
		connectGRPC(t, c)
		data := randomBytes(3*FrameMax + 17)
		v.refuse = map[object.BlobID]error{blobID(2): errs.E("test", errs.StorageFull, "full")}
		_, err := c.Prepare(ctx, blobID(2), object.Epochs{}, splitUnevenly(data))
		require.True(t, errs.Is(err, errs.StorageFull), "%v", err)
		other := &VolumeClient{peer: c.peer, ref: VolumeRef{Number: 2}}
		_, err = other.Prepare(ctx, blobID(1), object.Epochs{}, splitUnevenly(data)) // refused before the server reads the data
		require.True(t, errs.Is(err, errs.Unavailable), "%v", err)
		_, err = c.Prepare(ctx, blobID(1), object.Epochs{}, splitUnevenly(data))
		require.NoError(t, err)
		_, err = c.ReadAt(ctx, blobID(3), make([]byte, FrameMax), 0)
		require.True(t, errs.Is(err, errs.BlobMissing), "%v", err)
		for _, off := range []int{0, 1, pieceMax - 1, pieceMax, len(data) - smallMax, len(data), len(data) + 1} {
			dst := make([]byte, FrameMax)
			n, err := c.ReadAt(ctx, blobID(1), dst, int64(off))
			require.NoError(t, err)
			want := data[min(off, len(data)):]
			require.True(t, bytes.Equal(want[:min(len(want), len(dst))], dst[:n]), "from %d", off)
		}
		all, free := countDataConns(c)
		require.Equal(t, []int{1, 1}, []int{all, free})
	})
}

// This is the counterpart of TestFailedPrepareReleasesReceiveBudget for data connections.
func TestDataConnReleasesReceiveBudget(t *testing.T) {
	v := newMemVolume()
	vs := &volumeServer{volumes: fixedVolumes(v.local()), budget: semaphore.NewWeighted(BlobMax)}
	addr := serve(t, ServerConfig{Security: node(t, nil, "v1", volume)}, func(s *Server) {
		s.register(&volumeDesc, vs)
		s.data.setVolumes(vs)
	})
	c, err := NewVolumeClient(newPool(t, node(t, nil, "g1", gateway)), addr, "", VolumeRef{})
	require.NoError(t, err)
	connectGRPC(t, c)
	for i, fail := range []func(context.Context) error{
		func(context.Context) error { return errs.E("test", errs.StorageFull, "full") },
		func(context.Context) error { panic("on purpose") },
		func(context.Context) error { return nil },
	} {
		// The lock is for the race detector, which does not see that writev orders this write before the
		// server's read.
		v.mu.Lock()
		v.before = fail
		v.mu.Unlock()
		_, err := c.Prepare(context.Background(), blobID(1), object.Epochs{}, [][]byte{randomBytes(BlobMax)})
		require.Equal(t, i == 2, err == nil, "%v", err)
		require.True(t, vs.budget.TryAcquire(BlobMax))
		vs.budget.Release(BlobMax)
	}
	all, _ := countDataConns(c)
	require.Equal(t, 1, all)
}

// Data connections from before a peer's restart do not make calls to the restarted peer fail.
func TestPrepareSucceedsAfterPeerRestart(t *testing.T) {
	v := newMemVolume()
	addr := testenv.ReservedAddress(t)
	begin := func() (stop func()) {
		l, err := net.Listen("tcp", addr)
		require.NoError(t, err)
		s, err := NewServer(ServerConfig{Security: node(t, nil, "v1", volume)})
		require.NoError(t, err)
		RegisterVolumes(s, v.local())
		served := make(chan error, 1)
		go func() { served <- s.Serve(l) }()
		return func() {
			require.NoError(t, s.Stop(context.Background()))
			require.NoError(t, <-served)
		}
	}
	stop := begin()
	c, err := NewVolumeClient(newPool(t, node(t, nil, "g1", gateway)), addr, "", VolumeRef{})
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	data := [][]byte{randomBytes(FrameMax)}
	connectGRPC(t, c)
	_, err = c.Prepare(ctx, blobID(1), object.Epochs{}, data)
	require.NoError(t, err)
	all, _ := countDataConns(c)
	require.Equal(t, 1, all)
	stop()
	defer begin()()
	require.Eventually(t, func() bool { // gRPC reconnects after its own backoff
		_, err = c.Stats(ctx)
		return err == nil
	}, time.Minute, 5*time.Millisecond)
	for i := range 3 {
		_, err = c.Prepare(ctx, blobID(byte(i)), object.Epochs{}, data)
		require.NoError(t, err)
	}
}

// rawData dials a data connection with the given security configuration and performs the handshake.
func rawData(t *testing.T, cfg *secure.Config, addr string) (net.Conn, error) {
	t.Helper()
	c, err := newPool(t, cfg).connectData(context.Background(), addr, secure.Expect{})
	if err == nil {
		t.Cleanup(func() { c.Close() })
		_ = c.SetDeadline(time.Now().Add(time.Minute))
	}
	return c, err
}

// Data connections require the cluster secret and a trusted certificate, as gRPC methods do (R1).
func TestDataConnsRequireAuthentication(t *testing.T) {
	withAndWithoutTLS(t, func(t *testing.T, ca *testCA) {
		g := newCountingServer(t, ca)
		right := node(t, ca, "x", certs.AllRoles)
		wrong := map[string]*secure.Config{"another secret": {Self: right.Self, TLS: right.TLS, Secret: secretOf(t, "another secret, long enough")}}
		if ca != nil {
			wrong["another CA"] = &secure.Config{Self: right.Self, TLS: newTestCA(t).source(t, right.Self, ca), Secret: right.Secret}
			wrong["no TLS"] = &secure.Config{Self: right.Self, Secret: right.Secret}
		}
		for name, cfg := range wrong {
			_, err := rawData(t, cfg, g.addr)
			require.Error(t, err, name)
		}
		// This client sends a request without a valid proof, and ignores the server's verdict.
		conn, err := net.Dial("tcp", g.addr)
		require.NoError(t, err)
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(time.Minute))
		var out net.Conn = conn
		if ca != nil {
			out, err = rawTLS(t, ca, conn)
			require.NoError(t, err)
		}
		hello := append([]byte("mkvhello\x01\x04\x07\x01\x00\x00\x00\x00"), make([]byte, 32)...)
		_, _ = out.Write(append(hello, 'x'))
		_, _ = out.Write(make([]byte, 32)) // an invalid proof
		var b [dataRequestLen]byte
		q := dataRequest{kind: dataRead, millis: 1000, length: 1, id: blobID(1)}
		q.put(b[:])
		_, _ = out.Write(b[:])
		answer, _ := io.ReadAll(out)
		require.LessOrEqual(t, len(answer), 81, "the hello and a verdict, no answer")
		require.Zero(t, g.ran())
	})
}

// rawTLS performs a TLS handshake with a valid certificate, and negotiates the protocol of data
// connections.
func rawTLS(t *testing.T, ca *testCA, conn net.Conn) (net.Conn, error) {
	t.Helper()
	cfg := clientTLS(t, ca)
	cfg.NextProtos = []string{"minikv-blobs"}
	c := tls.Client(conn, cfg)
	return c, c.HandshakeContext(context.Background())
}

// A blob is not stored if its request or its data is corrupted or malformed.
func TestCorruptDataRequestIsRefused(t *testing.T) {
	g := newCountingServer(t, nil)
	data := randomBytes(1000)
	good := func() []byte {
		b := make([]byte, dataRequestLen+pieceHeaderLen)
		q := dataRequest{kind: dataPrepare, millis: 60_000, length: 1000, id: blobID(1)}
		q.put(b)
		newPieceHeader(q.id, 0, data).put(b[dataRequestLen:])
		return append(b, data...)
	}
	for name, breaks := range map[string]func([]byte){
		"a bit of the request": func(b []byte) { b[20] ^= 1 },
		"a newer version":      func(b []byte) { b[0] = 3 },
		"a bit of the data":    func(b []byte) { b[len(b)-1] ^= 1 },
		"a bit of the sum":     func(b []byte) { b[dataRequestLen+4] ^= 1 },
		"a longer piece":       func(b []byte) { b[dataRequestLen]++ },
	} {
		t.Run(name, func(t *testing.T) {
			c, err := rawData(t, node(t, nil, "g1", gateway), g.addr)
			require.NoError(t, err)
			b := good()
			breaks(b)
			_, _ = c.Write(b)
			var scratch [dataAnswerLen]byte
			_, err = readAnswer(c, &scratch)
			require.Error(t, err)
			require.Zero(t, g.ran())
		})
	}
	c, err := rawData(t, node(t, nil, "g1", gateway), g.addr)
	require.NoError(t, err)
	_, err = c.Write(good())
	require.NoError(t, err)
	var scratch [dataAnswerLen]byte
	durable, err := readAnswer(c, &scratch)
	require.NoError(t, err)
	require.True(t, durable)
	require.Equal(t, data, g.vol.blobs[blobID(1)])
}

// An error with a message of any length arrives as a gRPC status.
func TestDataResponseRoundTrip(t *testing.T) {
	server, client := tcpPair(t)
	defer server.Close()
	defer client.Close()
	var scratch [dataAnswerLen]byte
	for _, message := range []string{"", "why", string(bytes.Repeat([]byte("long "), failureMax))} {
		_, err := server.Write(appendAnswer(nil, true, status.Error(codes.Aborted, message)))
		require.NoError(t, err)
		_, err = readAnswer(client, &scratch)
		require.Equal(t, codes.Aborted, status.Code(err))
	}
	_, err := server.Write(appendAnswer(nil, true, nil))
	require.NoError(t, err)
	durable, err := readAnswer(client, &scratch)
	require.NoError(t, err)
	require.True(t, durable)
}

func FuzzDataRequest(f *testing.F) {
	var b [dataRequestLen]byte
	q := dataRequest{kind: dataPrepare, millis: 7, ref: VolumeRef{3, "0123456789abcdef0123456789abcdef"}, length: BlobMax, id: blobID(9), epochs: object.Epochs{Cluster: 1, Shard: 2}}
	q.put(b[:])
	f.Add(b[:])
	f.Fuzz(func(t *testing.T, b []byte) {
		q, err := parseDataRequest(b)
		if err != nil {
			if len(b) == dataRequestLen { // try again with a valid checksum
				b = bytes.Clone(b)
				le := checksum(b[:92])
				b[92], b[93], b[94], b[95] = byte(le), byte(le>>8), byte(le>>16), byte(le>>24)
				q, err = parseDataRequest(b)
			}
			if err != nil {
				return
			}
		}
		var again [dataRequestLen]byte
		q.put(again[:])
		if !bytes.Equal(b, again[:]) {
			t.Fatalf("%x\n%x", b, again)
		}
	})
}

// Data connections close when the gRPC connection is lost: idle ones immediately, and busy ones
// after dataDrain. A connection that was being dialed at that time is not used.
func TestDataConnsCloseWithGRPCConn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lost chan struct{}
		up := true
		var dialing func()
		d := &dataConns{
			connect: func(context.Context) (net.Conn, error) {
				if dialing != nil {
					dialing()
				}
				near, far := net.Pipe()
				t.Cleanup(func() { _ = far.Close() })
				return near, nil
			},
			now: time.Now,
			ready: func() bool {
				lost = make(chan struct{})
				return up
			},
			awaitDisconnect: func() { <-lost },
		}
		closed := func(c *dataConn) bool {
			_ = c.SetReadDeadline(time.Now())
			_, err := c.Read(make([]byte, 1))
			return errors.Is(err, io.ErrClosedPipe)
		}
		get := func() *dataConn {
			c, ok := d.get(t.Context())
			require.True(t, ok)
			return c
		}
		free, used, answered := get(), get(), get()
		d.put(free)
		close(lost)
		synctest.Wait()
		require.True(t, closed(free))
		require.False(t, closed(used))
		d.put(answered)
		require.True(t, closed(answered), "put back too late")
		up = false
		_, ok := d.get(t.Context())
		require.False(t, ok, "gRPC has no connection")
		up = true
		next := get()
		time.Sleep(dataDrain)
		synctest.Wait()
		require.True(t, closed(used))
		require.False(t, closed(next))

		dialing = func() {
			close(lost)
			synctest.Wait()
		}
		_, ok = d.get(t.Context())
		require.False(t, ok, "the peer was lost meanwhile")
		d.close()
		require.True(t, closed(next))
		require.Empty(t, d.all)
	})
}

// The server closes an idle data connection, although gRPC clears the connection's deadline after
// handing it over.
func TestAnIdleDataConnectionIsClosed(t *testing.T) {
	v := newMemVolume()
	vs := &volumeServer{volumes: fixedVolumes(v.local()), budget: semaphore.NewWeighted(BlobMax)}
	addr := serve(t, ServerConfig{Security: node(t, nil, "v1", volume)}, func(s *Server) {
		s.data.idleTimeout = time.Millisecond
		s.data.setVolumes(vs)
	})
	for range 50 {
		c, err := rawData(t, node(t, nil, "g1", gateway), addr)
		require.NoError(t, err)
		_, err = c.Read(make([]byte, 1))
		require.Error(t, err)
		require.False(t, errors.Is(err, os.ErrDeadlineExceeded), "%v", err)
	}
}

func TestVolumeLearnsWhereAReadEnds(t *testing.T) {
	v, c := volumePair(t, nil)
	connectGRPC(t, c)
	_, err := c.Prepare(t.Context(), blobID(1), object.Epochs{}, [][]byte{randomBytes(2 << 20)})
	require.NoError(t, err)
	var got atomic.Int64
	v.mu.Lock()
	v.before = func(ctx context.Context) error {
		got.Store(object.ReadEnd(ctx))
		return nil
	}
	v.mu.Unlock()
	for _, length := range []int64{smallMax, 1 << 20} { // over gRPC, and over a data connection
		for end, want := range map[int64]int64{0: 100 + length, 2 << 20: 2 << 20} {
			_, err := c.ReadAt(object.WithReadEnd(t.Context(), end), blobID(1), make([]byte, length), 100)
			require.NoError(t, err)
			require.Equal(t, want, got.Load())
		}
	}
}

// Reads that share the gRPC connection of a slow link look silent, and are repeated elsewhere.
func TestFirstReadsFromAPeerUseDataConnections(t *testing.T) {
	const reads = 4
	v := newMemVolume()
	v.blobs[blobID(1)] = randomBytes(FrameMax)
	var arrived atomic.Int64
	allArrived := make(chan struct{})
	v.before = func(context.Context) error {
		if arrived.Add(1) == reads {
			close(allArrived)
		}
		<-allArrived
		return nil
	}
	vs := &volumeServer{volumes: fixedVolumes(v.local()), budget: semaphore.NewWeighted(BlobMax)}
	addr := serve(t, ServerConfig{Security: node(t, nil, "v1", volume)}, func(s *Server) {
		s.data.setVolumes(vs)
		s.register(&volumeDesc, vs)
	})
	c, err := NewVolumeClient(newPool(t, node(t, nil, "g1", gateway)), addr, "", VolumeRef{})
	require.NoError(t, err)
	c.peer.data.dialMax = time.Minute

	results := make(chan error, reads)
	for range reads {
		go func() {
			_, err := c.ReadAt(t.Context(), blobID(1), make([]byte, FrameMax), 0)
			results <- err
		}()
	}
	for range reads {
		require.NoError(t, <-results)
	}
	all, _ := countDataConns(c)
	require.Equal(t, reads, all)
}
