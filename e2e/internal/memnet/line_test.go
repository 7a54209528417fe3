package memnet

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func dial(t *testing.T, from, to *Host) (client, server net.Conn) {
	l, err := to.Listen(t.Context(), "tcp", to.Address(0))
	require.NoError(t, err)
	client, err = from.Dial(t.Context(), "tcp", l.Addr().String())
	require.NoError(t, err)
	server, err = l.Accept()
	require.NoError(t, err)
	return client, server
}

// transfer sends random bytes over a new connection. It returns after how many seconds the write
// ended, and after how many the last byte arrived.
func transfer(t *testing.T, from, to *Host, size int) (written, arrived float64) {
	client, server := dial(t, from, to)
	data := make([]byte, size)
	for i := range data {
		data[i] = byte(rand.Uint32())
	}
	began := time.Now()
	var writer sync.WaitGroup
	writer.Go(func() {
		_, err := client.Write(data)
		assert.NoError(t, err)
		written = time.Since(began).Seconds()
		assert.NoError(t, client.Close())
	})
	got, err := io.ReadAll(server)
	assert.NoError(t, err)
	assert.True(t, bytes.Equal(data, got), "the bytes changed on their way")
	writer.Wait()
	return written, time.Since(began).Seconds()
}

func TestConnectionsShareALine(t *testing.T) {
	for name, line := range map[string]Line{"up": {Up: 8 * Mbit}, "down": {Down: 8 * Mbit}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				network := new(Network)
				from, to := network.NewHost(), network.NewHost()
				line.Buffer = 50 * time.Millisecond
				network.Limit(line, map[string]netip.Addr{"up": from.IP, "down": to.IP}[name])
				var bulk sync.WaitGroup
				for range 20 {
					bulk.Go(func() {
						written, arrived := transfer(t, from, to, 500_000)
						assert.InDelta(t, 9.4, arrived, 0.61) // the first one finds the buffer empty
						assert.Greater(t, written, 7.0, "the line did not slow the writer")
					})
				}
				time.Sleep(time.Second)
				_, small := transfer(t, from, to, 100)
				assert.InDelta(t, 0.05, small, 0.005)
				_, back := transfer(t, to, from, 100_000)
				assert.Zero(t, back)
				bulk.Wait()
				assert.EqualValues(t, 10_000_100, network.Sent(from.IP, to.IP))
				assert.EqualValues(t, 100_000, network.Sent(to.IP, from.IP))
			})
		})
	}
}

func TestOneConnectionFillsALongPath(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := new(Network)
		a, b := network.NewHost(), network.NewHost()
		for _, h := range []*Host{a, b} {
			network.Limit(Line{Up: 100 * Mbit, Down: 100 * Mbit, Buffer: 50 * time.Millisecond}, h.IP)
		}
		network.Disturb(func(_, _ netip.Addr) Link { return Link{Latency: 100 * time.Millisecond} })
		_, arrived := transfer(t, a, b, 12_500_000)
		require.InDelta(t, 1.1, arrived, 0.01)
	})
}

func TestLineLimitsOnlyTrafficThatCrossesIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := new(Network)
		a, neighbor, peer, client := network.NewHost(), network.NewHost(), network.NewHost(), network.NewHost()
		undo := network.Limit(Line{Up: 8 * Mbit, Peers: []netip.Addr{neighbor.IP, peer.IP}}, a.IP, neighbor.IP)
		for to, want := range map[*Host]float64{neighbor: 0, client: 0, peer: 1} {
			_, arrived := transfer(t, a, to, 1_000_000)
			require.InDelta(t, want, arrived, 0.001)
		}
		time.AfterFunc(500*time.Millisecond, undo)
		_, arrived := transfer(t, a, peer, 1_000_000)
		require.InDelta(t, 0.5, arrived, 0.01)
	})
}
