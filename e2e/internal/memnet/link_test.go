package memnet

import (
	"context"
	"io"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestDisturbedLinks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := new(Network)
		a, b := network.NewHost(), network.NewHost()
		l, err := b.Listen(t.Context(), "tcp", b.Address(0))
		require.NoError(t, err)
		client, err := a.Dial(t.Context(), "tcp", l.Addr().String())
		require.NoError(t, err)
		server, err := l.Accept()
		require.NoError(t, err)
		travel := func(from io.Writer, to io.Reader) time.Duration {
			began, got := time.Now(), make([]byte, 2)
			_, err := from.Write([]byte("ab"))
			require.NoError(t, err)
			_, err = io.ReadFull(to, got)
			require.NoError(t, err)
			require.Equal(t, "ab", string(got))
			return time.Since(began)
		}

		undo := network.Disturb(func(_, _ netip.Addr) Link { return Link{Delay: time.Second} })
		require.InDelta(t, 750*time.Millisecond, travel(client, server), float64(250*time.Millisecond))
		undo()

		time.AfterFunc(time.Minute, network.Disturb(func(from, _ netip.Addr) Link { return Link{Blocked: from == a.IP} }))
		require.Zero(t, travel(server, client))
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		_, err = a.Dial(ctx, "tcp", l.Addr().String())
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, 50*time.Second, travel(client, server))

		a.Reset()
		_, err = server.Read(make([]byte, 1))
		require.Error(t, err)
	})
}
