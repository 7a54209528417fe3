package membership

import (
	"net"
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/config"
)

// TestOnlyNameResolutionErrorsAreRetried checks that a node waits only after listen errors that a
// DNS update could resolve.
func TestOnlyNameResolutionErrorsAreRetried(t *testing.T) {
	unknown := &net.OpError{Op: "listen", Err: &net.DNSError{Err: "no such host", Name: "n1.test"}}
	elsewhere := &net.OpError{Op: "listen", Addr: &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 1}, Err: os.NewSyscallError("bind", syscall.EADDRNOTAVAIL)}
	busy := &net.OpError{Op: "listen", Err: os.NewSyscallError("bind", syscall.EADDRINUSE)}
	require.Contains(t, ownNameProblem("n1.test:1", unknown), "n1.test does not resolve yet")
	require.Contains(t, ownNameProblem("n1.test:1", elsewhere), "resolves to another machine, 192.0.2.1:1")
	require.Empty(t, ownNameProblem("n1.test:1", busy))
	require.Empty(t, ownNameProblem("192.0.2.1:1", elsewhere), "an address stays wrong")
	require.Empty(t, ownNameProblem(":1", busy))
	require.Empty(t, ownNameProblem("n1.test:1", nil))
}

// Raft may listen on another address than RPC, and the advertised Raft host must reflect that.
func TestRaftHost(t *testing.T) {
	at := func(ip string) net.Addr { return &net.TCPAddr{IP: net.ParseIP(ip), Port: 1} }
	for _, c := range []struct{ raft, advertise, rpcAt, raftAt, want string }{
		{"127.0.0.31:1", "", "127.0.0.21", "127.0.0.31", "127.0.0.31"},
		{"raft.n1:1", "", "10.0.0.1", "10.1.0.1", "raft.n1"},
		{"", "", "10.0.0.1", "10.0.0.1", "n1"},
		{"10.0.0.1:2", "n1:1", "10.0.0.1", "10.0.0.1", "n1"},
		{"0.0.0.0:2", "", "10.0.0.1", "0.0.0.0", "n1"},
		{"10.0.0.1:2", "n1:1", "0.0.0.0", "10.0.0.1", "n1"}, // behind NAT
	} {
		require.Equal(t, c.want, raftHost(&config.Config{Raft: c.raft, RPCAdvertise: c.advertise}, "n1", at(c.rpcAt), at(c.raftAt)), c)
	}
}
