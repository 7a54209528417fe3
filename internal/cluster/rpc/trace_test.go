package rpc

import (
	"bytes"
	"context"
	"encoding/binary"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/trace/noop"
	"google.golang.org/grpc/metadata"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/telemetry/tracing"
)

// enableTracing turns on tracing for the whole process, so tests that call it must not be parallel.
func enableTracing(t *testing.T) {
	tracing.Enable(noop.Tracer{}, tracing.Sampling{})
	t.Cleanup(tracing.Disable)
}

func testRef(n byte) tracing.Ref { return tracing.Ref{0: n, 23: n} }

// Each member of a shared call keeps its own trace. A member that is not sampled gets none, even if
// a sampled member makes the call.
func TestEachMemberOfASharedCallKeepsItsTrace(t *testing.T) {
	enableTracing(t)
	forEachSharedCall(t, func(t *testing.T, c *sharedCallRig) {
		const members = 21
		var mu sync.Mutex
		var want, got []tracing.Ref
		c.observe = func(ctx context.Context) {
			mu.Lock()
			defer mu.Unlock()
			got = append(got, tracing.RefOf(ctx))
		}
		var wg sync.WaitGroup
		for i := range members {
			var ref tracing.Ref
			if i%2 == 0 {
				ref = testRef(byte(i + 1))
			}
			want = append(want, ref)
			wg.Go(func() {
				if err := c.call(tracing.WithRemote(t.Context(), ref), i); err != nil {
					t.Error(err)
				}
			})
			c.eventually("it runs or waits", func() bool { return int(c.ran.Load())+c.queued() == i+1 })
		}
		require.Greater(t, c.queued(), 1)
		close(c.gate)
		wg.Wait()
		require.ElementsMatch(t, want, got)
	})
}

// countingConn counts the bytes that are written.
type countingConn struct {
	net.Conn
	written *atomic.Int64
}

func (c countingConn) Write(b []byte) (int, error) {
	c.written.Add(int64(len(b)))
	return c.Conn.Write(b)
}

// A trace context is added to gRPC calls and data requests only for sampled requests (T3 in package
// tracing). On a data connection, the server must also have announced support for it.
func TestOnlySampledRequestsAddBytes(t *testing.T) {
	const size = smallMax + 1
	const plain = dataRequestLen + pieceHeaderLen + size
	for name, c := range map[string]struct {
		on, onLater bool // onLater enables tracing only after the handshake
		ref         tracing.Ref
		header      bool
		bytes       int
	}{
		"off":         {ref: testRef(1), bytes: plain},
		"not sampled": {on: true, bytes: plain},
		"sampled":     {on: true, ref: testRef(1), header: true, bytes: plain + dataTraceLen},
		"old server":  {onLater: true, ref: testRef(1), header: true, bytes: plain},
	} {
		t.Run(name, func(t *testing.T) {
			if c.on {
				enableTracing(t)
			}
			v, client := volumePair(t, nil)
			var last atomic.Pointer[context.Context]
			v.before = func(ctx context.Context) error { last.Store(&ctx); return nil }
			connectGRPC(t, client)
			_, err := client.Prepare(t.Context(), blobID(1), object.Epochs{}, splitUnevenly(randomBytes(size)))
			require.NoError(t, err)
			var written atomic.Int64
			conn := client.peer.data.free[0]
			conn.Conn = countingConn{conn.Conn, &written}
			if c.onLater {
				enableTracing(t)
			}
			ctx := tracing.WithRemote(t.Context(), c.ref)

			_, err = client.Prepare(ctx, blobID(2), object.Epochs{}, splitUnevenly(randomBytes(size)))
			require.NoError(t, err)
			require.EqualValues(t, c.bytes, written.Load())
			require.Equal(t, c.bytes > plain, tracing.RefOf(*last.Load()) == testRef(1))

			_, err = client.Prepare(ctx, blobID(3), object.Epochs{}, splitUnevenly(randomBytes(10)))
			require.NoError(t, err)
			require.Equal(t, c.header, tracing.RefOf(*last.Load()) == testRef(1))
			if !c.header {
				require.Empty(t, metadata.ValueFromIncomingContext(*last.Load(), headerTraces))
			}
		})
	}
}

func TestTraceContextCostsNothingWhenOff(t *testing.T) {
	ctx := t.Context()
	require.Zero(t, testing.AllocsPerRun(100, func() {
		if memberContext(withTrace(ctx), incomingTraces(ctx), wholeCall) != ctx {
			t.Error("the context was replaced")
		}
	}))
}

func FuzzTraceContext(f *testing.F) {
	ref := testRef(7)
	f.Add(appendTrace(appendTrace(nil, 0, ref), 3, ref), 3)
	f.Add(binary.LittleEndian.AppendUint32(ref[:], checksum(ref[:])), 0)
	tracing.Enable(noop.Tracer{}, tracing.Sampling{})
	defer tracing.Disable()
	f.Fuzz(func(t *testing.T, b []byte, position int) {
		if r := tracing.RefOf(memberContext(t.Context(), b, position)); r.Valid() {
			require.True(t, bytes.Contains(b, appendTrace(nil, position, r)))
		}
		if r, err := readDataTrace(bytes.NewReader(b)); err == nil {
			require.Equal(t, binary.LittleEndian.AppendUint32(r[:], checksum(r[:])), b[:dataTraceLen])
		} else {
			require.Equal(t, len(b) >= dataTraceLen, errs.Is(err, errs.Corrupt))
		}
	})
}
