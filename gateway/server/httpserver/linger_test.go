package httpserver

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// lingerWhile sends a piece after each pause until the server has closed the connection, and
// returns how long that took.
func lingerWhile(piece int, pause time.Duration) time.Duration {
	client, server := net.Pipe()
	began := time.Now()
	go linger(server)
	for data := make([]byte, piece); ; time.Sleep(pause) { // on synctest's clock
		if _, err := client.Write(data); err != nil {
			return time.Since(began)
		}
	}
}

func TestLingeringIsBoundedInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		require.InDelta(t, longLingerTime, lingerWhile(lingerStep, time.Second), float64(2*time.Second), "a slow client")
		require.InDelta(t, lingerStepTime, lingerWhile(1, time.Second), float64(time.Second), "a client that trickles")

		longLingers.Add(longLingersMax)
		defer longLingers.Add(-longLingersMax)
		require.InDelta(t, lingerTime, lingerWhile(lingerStep, time.Second), float64(time.Second), "too many clients")
	})
}

func TestALingeringConnectionKeepsNoOtherWaiting(t *testing.T) {
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	l := newLimitListener(inner, Limits{Total: 1})
	defer l.Close()
	refused := dialFrom(t, "127.0.0.1", inner.Addr().String())
	first, err := l.Accept()
	require.NoError(t, err)
	ended := make(chan struct{})
	go func() {
		linger(first)
		close(ended)
	}()
	dialFrom(t, "127.0.0.1", inner.Addr().String())
	second, err := l.Accept()
	require.NoError(t, err)
	defer second.Close()

	_, err = io.CopyN(refused, zeros{}, 2*lingerBytesMax)
	require.NoError(t, err, "the first connection is still drained")
	require.NoError(t, refused.Close())
	<-ended
}

type zeros struct{}

func (zeros) Read(p []byte) (int, error) { return len(p), nil }
