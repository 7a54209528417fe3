package wan

import (
	"context"
	"io"
	"slices"
	"sync"
	"time"

	"minikv/internal/throttle"
)

const (
	// offloadHeaderBytes is the length of the virtio_net_hdr before each packet. It lets TCP pass
	// several segments as one packet, which saves most of the forwarder's CPU time.
	offloadHeaderBytes = 10
	ipHeaderBytes      = 20
	packetBytesMax     = offloadHeaderBytes + 64<<10
	// underWayMax is how many packets may be on their way to a host, from each other one. It is more
	// than TCP's largest windows need. Further packets are dropped.
	underWayMax = 8192
)

// Line is a host's connection to the network. The zero value has no limits.
type Line struct {
	UpMbit, DownMbit int
	// Buffer is the longest time that a packet waits in each direction. Others are dropped.
	Buffer time.Duration
}

// Forwarder passes IPv4 packets between devices. The last byte of a packet's destination is the
// number of its device, counted from 1. A Forwarder is safe for concurrent use.
type Forwarder struct {
	ports []*port

	mu    sync.Mutex // guards the fields below, and the lines and delays of the ports
	bytes int64
	stall time.Duration
}

// port is a device with its line. Its slices have an element for each sender.
type port struct {
	device    io.ReadWriter
	up, down  shaper
	delays    []time.Duration
	traveling []chan packet
	arriving  chan packet // the packets in the downlink
}

type packet struct {
	data []byte
	due  time.Time // when it reaches the end of its current stage
}

// shaper is one direction of a line: a rate with a drop-tail buffer.
type shaper struct {
	mbit   int
	buffer time.Duration
	idleAt time.Time
}

// pass makes p due when it has been sent, or returns false if the buffer is full.
func (s *shaper) pass(p *packet) bool {
	if s.mbit == 0 {
		return true
	}
	if s.idleAt.Before(p.due) {
		s.idleAt = p.due
	}
	if s.idleAt.Sub(p.due) > s.buffer {
		return false
	}
	bits := 8 * (len(p.data) - offloadHeaderBytes)
	s.idleAt = s.idleAt.Add(time.Duration(bits) * time.Microsecond / time.Duration(s.mbit))
	p.due = s.idleAt
	return true
}

// newForwarder returns a Forwarder without delays or limits. Each read or write of a device
// transfers one packet.
func newForwarder(devices []io.ReadWriter) *Forwarder {
	f := new(Forwarder)
	for _, device := range devices {
		p := &port{device: device, delays: make([]time.Duration, len(devices)), arriving: make(chan packet, underWayMax)}
		for range devices {
			p.traveling = append(p.traveling, make(chan packet, underWayMax))
		}
		f.ports = append(f.ports, p)
	}
	return f
}

// SetRoundTrip sets the delay between the hosts with the indexes a and b, half in each direction.
func (f *Forwarder) SetRoundTrip(a, b int, d time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.ports[a].delays[b], f.ports[b].delays[a] = d/2, d/2
}

// SetLine limits the host with the given index.
func (f *Forwarder) SetLine(host int, l Line) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.ports[host].up = shaper{mbit: l.UpMbit, buffer: l.Buffer}
	f.ports[host].down = shaper{mbit: l.DownMbit, buffer: l.Buffer}
}

// Bytes returns the size of all IP packets that were delivered so far.
func (f *Forwarder) Bytes() int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.bytes
}

// TakeStall returns the longest time by which a lack of CPU time has delayed a packet since the
// last call.
func (f *Forwarder) TakeStall() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	stall := f.stall
	f.stall = 0
	return stall
}

// run forwards packets until ctx is done and the devices are closed.
func (f *Forwarder) run(ctx context.Context) {
	var stages sync.WaitGroup
	for i, to := range f.ports {
		stages.Go(func() { f.receive(i) })
		for _, traveling := range to.traveling {
			stages.Go(func() { whenDue(ctx, traveling, func(p packet) { f.enterDownlink(to, p) }) })
		}
		stages.Go(func() { whenDue(ctx, to.arriving, func(p packet) { f.deliver(to, p) }) })
	}
	stages.Wait()
}

// receive reads the packets that a host sends, until its device is closed.
func (f *Forwarder) receive(from int) {
	buffer := make([]byte, packetBytesMax)
	for {
		n, err := f.ports[from].device.Read(buffer)
		if err != nil {
			return
		}
		if to := f.destination(buffer[:n]); to != nil {
			f.enterUplink(from, to, packet{slices.Clone(buffer[:n]), time.Now()})
		}
	}
}

// destination returns the port for a packet, or nil.
func (f *Forwarder) destination(data []byte) *port {
	if len(data) < offloadHeaderBytes+ipHeaderBytes {
		return nil
	}
	header := data[offloadHeaderBytes:]
	version, number := header[0]>>4, int(header[ipHeaderBytes-1])
	if version != 4 || number < 1 || number > len(f.ports) {
		return nil
	}
	return f.ports[number-1]
}

func (f *Forwarder) enterUplink(from int, to *port, p packet) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.ports[from].up.pass(&p) {
		p.due = p.due.Add(to.delays[from])
		offer(to.traveling[from], p)
	}
}

func (f *Forwarder) enterDownlink(to *port, p packet) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if to.down.pass(&p) {
		offer(to.arriving, p)
	}
}

func (f *Forwarder) deliver(to *port, p packet) {
	if _, err := to.device.Write(p.data); err != nil {
		return // the packet is lost, and TCP repeats it
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.bytes += int64(len(p.data) - offloadHeaderBytes)
	f.stall = max(f.stall, time.Since(p.due))
}

func offer(stage chan<- packet, p packet) {
	select {
	case stage <- p:
	default:
	}
}

// whenDue passes the packets of a stage to next in order, each at its time, until ctx is done.
func whenDue(ctx context.Context, stage <-chan packet, next func(packet)) {
	for {
		select {
		case p := <-stage:
			if wait := time.Until(p.due); wait > 0 && throttle.Sleep(ctx, wait) != nil {
				return
			}
			next(p)
		case <-ctx.Done():
			return
		}
	}
}
