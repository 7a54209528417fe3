package httpserver

import (
	"io"
	"net"
	"sync/atomic"
	"time"
)

// A connection with unread request bytes is drained before it is closed. Closing it at once would
// send a TCP reset, and the client might lose the response (D3). Clients such as wget send a whole
// body before they read that they must authenticate. net/http drains too, but only 256 KiB.
const (
	// Every connection is drained for a short time, and of twice the largest REST batch.
	lingerTime     = 2 * time.Second
	lingerBytesMax = 64 << 20

	// Up to longLingersMax connections of the process are drained further, for as long as the client
	// sends lingerStep bytes in every lingerStepTime. The limit on bytes is above the largest upload.
	longLingersMax     = 32
	longLingerTime     = 15 * time.Minute
	longLingerBytesMax = 6 << 30
	lingerStep         = 32 << 10
	lingerStepTime     = 5 * time.Second
)

var longLingers atomic.Int32

// linger discards the bytes that a client still sends, and then closes the connection.
func linger(c net.Conn) {
	defer c.Close()
	isLong := longLingers.Add(1) <= longLingersMax
	if !isLong {
		longLingers.Add(-1)
		discard(c, lingerBytesMax, lingerTime)
		return
	}
	defer longLingers.Add(-1)
	leaveSlot(c) // so that no other client waits for it
	end := time.Now().Add(longLingerTime)
	for left := int64(longLingerBytesMax); left > 0 && time.Now().Before(end); left -= lingerStep {
		if !discard(c, lingerStep, lingerStepTime) {
			return
		}
	}
}

// discard reports whether it has read n bytes within the given time.
func discard(c net.Conn, n int64, within time.Duration) bool {
	if c.SetReadDeadline(time.Now().Add(within)) != nil {
		return false
	}
	_, err := io.CopyN(io.Discard, c, n)
	return err == nil
}
