// Package wan connects network namespaces by links with a delay, a rate and a buffer. It works on
// IP packets, so TCP's slow start, congestion control and retransmissions are the kernel's own. It
// needs Linux, root and the program ip.
//
// Begin with New. The namespaces have no names and no route to anything else, and vanish with the
// process.
package wan

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

// Network is a set of hosts, and the Forwarder between them.
type Network struct {
	*Forwarder
	Hosts []*Host

	cancel  context.CancelFunc
	running sync.WaitGroup
}

// New creates a network with the given number of hosts. The caller must close it.
func New(hosts int) (*Network, error) {
	ctx, cancel := context.WithCancel(context.Background())
	n := &Network{cancel: cancel}
	var devices []io.ReadWriter
	for i := range hosts {
		h := &Host{Index: i, IP: fmt.Sprint("10.77.0.", i+1), calls: make(chan func()), closed: ctx.Done()}
		n.Hosts = append(n.Hosts, h)
		n.running.Go(h.serve)
		if err := h.Do(h.isolate); err != nil {
			return nil, errors.Join(err, n.Close())
		}
		devices = append(devices, h.device)
	}
	n.Forwarder = newForwarder(devices)
	n.running.Go(func() { n.run(ctx) })
	return n, nil
}

// Close removes the hosts. Their processes must have ended.
func (n *Network) Close() (err error) {
	n.cancel()
	for _, h := range n.Hosts {
		if h.device != nil {
			err = errors.Join(err, h.device.Close())
		}
	}
	n.running.Wait()
	return err
}

// Host is a network namespace with loopback and one TUN device.
type Host struct {
	Index int // in Network.Hosts
	IP    string

	device *os.File
	calls  chan func()
	closed <-chan struct{}
}

// serve runs the calls of Do on one thread, because a namespace is a property of a thread. The
// thread is never unlocked, so it ends with the goroutine and runs nothing else.
func (h *Host) serve() {
	runtime.LockOSThread()
	for {
		select {
		case call := <-h.calls:
			call()
		case <-h.closed:
			return
		}
	}
}

// Do calls f in the host's namespace, where the sockets and processes that it creates remain. The
// calls of one host run one at a time.
func (h *Host) Do(f func() error) error {
	done := make(chan error, 1)
	select {
	case h.calls <- func() { done <- f() }:
		return <-done
	case <-h.closed:
		return net.ErrClosed
	}
}

// Dial connects from the host to an address of the form IP:PORT.
func (h *Host) Dial(ctx context.Context, network, address string) (c net.Conn, err error) {
	err = h.Do(func() error {
		c, err = new(net.Dialer).DialContext(ctx, network, address)
		return err
	})
	return c, err
}

const deviceName = "wan"

// isolate moves the thread into a new namespace, and sets up its devices.
func (h *Host) isolate() (err error) {
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		return fmt.Errorf("creating a network namespace, which needs root: %w", err)
	}
	if h.device, err = openTUN(); err != nil {
		return fmt.Errorf("creating a TUN device: %w", err)
	}
	// The route names Linux's default congestion control, so that the machine's setting has no effect.
	ip := exec.Command("ip", "-batch", "-")
	ip.Stdin = strings.NewReader(fmt.Sprintf(`link set lo up
address add %[1]s/32 dev %[2]s
link set %[2]s up txqueuelen %[3]d
route add 10.77.0.0/24 dev %[2]s congctl cubic
`, h.IP, deviceName, underWayMax))
	if out, err := ip.CombinedOutput(); err != nil {
		return fmt.Errorf("setting up a namespace with ip: %w: %s", err, out)
	}
	return nil
}

func openTUN() (*os.File, error) {
	const path = "/dev/net/tun"
	fd, err := unix.Open(path, unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	if err := attach(fd); err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), path), nil
}

func attach(fd int) error {
	request, err := unix.NewIfreq(deviceName)
	if err != nil {
		return err
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI | unix.IFF_VNET_HDR)
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
		return err
	}
	return unix.IoctlSetInt(fd, unix.TUNSETOFFLOAD, unix.TUN_F_CSUM|unix.TUN_F_TSO4)
}
