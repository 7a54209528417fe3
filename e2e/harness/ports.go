package harness

import (
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"testing"
)

// Servers use ports below the kernel's ephemeral range, so that no outgoing connection takes the
// port of a server while it restarts. Each test process allocates from its own blocks of ports,
// because concurrent processes could otherwise pick the same port. A process claims a block by
// listening on its first port until it exits.
const portFirst, portBlock, portBlocks = 10240, 200, 112

var ports struct {
	mu        sync.Mutex // guards the fields below
	claims    []net.Listener
	next, end int // the unused ports of the most recently claimed block
}

func freePort(t testing.TB) string {
	t.Helper()
	ports.mu.Lock()
	defer ports.mu.Unlock()
	for {
		if ports.next == ports.end && !claimPorts() {
			t.Fatal("no free port")
		}
		l, err := listenAt(ports.next)
		ports.next++
		if err == nil {
			_ = l.Close()
			return l.Addr().String()
		}
	}
}

// claimPorts claims a block of ports that no other process holds, and reports whether it found one.
func claimPorts() bool {
	for _, b := range rand.Perm(portBlocks) {
		first := portFirst + b*portBlock
		if l, err := listenAt(first); err == nil {
			ports.claims = append(ports.claims, l)
			ports.next, ports.end = first+1, first+portBlock
			return true
		}
	}
	return false
}

func listenAt(port int) (net.Listener, error) {
	return net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
}

// FreePort returns a loopback address whose port was free at the time of the call.
func FreePort(t testing.TB) string { return freePort(t) }
