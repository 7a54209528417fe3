package wan

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// startForwarder returns a Forwarder and the hosts' ends of its three devices.
func startForwarder(t *testing.T) (f *Forwarder, hosts []net.Conn) {
	var devices []io.ReadWriter
	for range 3 {
		host, device := net.Pipe()
		t.Cleanup(func() { require.NoError(t, host.Close()) })
		hosts, devices = append(hosts, host), append(devices, device)
	}
	f = newForwarder(devices)
	go f.run(t.Context())
	return f, hosts
}

// send sends packets of 1,000 bytes, which take 1 ms at 8 Mbit/s.
func send(t *testing.T, from net.Conn, toNumber byte, packets int) {
	data := make([]byte, offloadHeaderBytes+1000)
	data[offloadHeaderBytes], data[offloadHeaderBytes+ipHeaderBytes-1] = 0x45, toNumber
	for range packets {
		_, err := from.Write(data)
		require.NoError(t, err)
	}
}

// arrivals returns the milliseconds after which packets arrive within the next second.
func arrivals(t *testing.T, at net.Conn) (times []int64) {
	began := time.Now()
	require.NoError(t, at.SetReadDeadline(began.Add(time.Second)))
	for {
		if _, err := at.Read(make([]byte, packetBytesMax)); err != nil {
			return times
		}
		times = append(times, time.Since(began).Milliseconds())
	}
}

func TestUplinkDelaysLimitsAndDrops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, hosts := startForwarder(t)
		f.SetRoundTrip(0, 1, 100*time.Millisecond)
		f.SetLine(0, Line{UpMbit: 8, Buffer: 3 * time.Millisecond})
		send(t, hosts[0], 2, 10)
		require.Equal(t, []int64{51, 52, 53, 54}, arrivals(t, hosts[1]))
		send(t, hosts[1], 1, 2)
		require.Equal(t, []int64{50, 50}, arrivals(t, hosts[0]))
		require.EqualValues(t, 6000, f.Bytes())
		require.Zero(t, f.TakeStall())
	})
}

func TestSendersShareADownlink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, hosts := startForwarder(t)
		f.SetLine(2, Line{DownMbit: 8, Buffer: 2 * time.Millisecond})
		send(t, hosts[0], 3, 2)
		send(t, hosts[1], 3, 2)
		require.Equal(t, []int64{1, 2, 3}, arrivals(t, hosts[2]))
	})
}

func TestPacketsForOtherHostsAreDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, hosts := startForwarder(t)
		send(t, hosts[0], 0, 1)
		send(t, hosts[0], 4, 1)
		send(t, hosts[0], 2, 1)
		require.Len(t, arrivals(t, hosts[1]), 1)
		require.EqualValues(t, 1000, f.Bytes())
	})
}
