package secure

import (
	"container/list"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"minikv/internal/errs"
)

// Door bounds what those may hold who have not proved the secret (S5): so many connections,
// and each for so long. When there are too many, the one that came first ends, not the one
// that comes: a peer's handshake takes milliseconds, and a crowd that is silent keeps nobody
// out. For concurrent use.
type Door struct {
	max     int
	timeout time.Duration

	mu     sync.Mutex // guards what follows
	guests list.List  // of *Guest, in the order in which they came
	closed bool
}

// NewDoor makes a door for at most max connections.
func NewDoor(max int, patience time.Duration) *Door { return &Door{max: max, timeout: patience} }

// Guest is a connection whose peer has not proved the secret yet.
type Guest struct {
	door    *Door
	conn    net.Conn
	timer   *time.Timer
	elem    *list.Element
	removed atomic.Bool
}

// Enter books a connection, which is closed unless Leave follows in time. errs.Unavailable: the
// door is closed, and conn too.
func (d *Door) Enter(conn net.Conn) (*Guest, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		_ = conn.Close()
		return nil, errs.E("secure.Enter", errs.Unavailable, "closed")
	}
	if d.guests.Len() >= d.max {
		d.evict(d.guests.Front().Value.(*Guest))
	}
	g := &Guest{door: d, conn: conn}
	g.elem = d.guests.PushBack(g)
	g.timer = time.AfterFunc(d.timeout, g.expire)
	return g, nil
}

// Leave says that the peer has proved the secret, or is gone.
func (g *Guest) Leave() {
	if g.removed.Load() {
		return
	}
	g.door.mu.Lock()
	defer g.door.mu.Unlock()
	g.remove()
}

func (g *Guest) expire() {
	g.door.mu.Lock()
	defer g.door.mu.Unlock()
	if !g.removed.Load() {
		g.door.evict(g)
	}
}

// remove takes a guest off the list. The caller holds mu.
func (g *Guest) remove() {
	if !g.removed.Swap(true) {
		g.timer.Stop()
		g.door.guests.Remove(g.elem)
	}
}

// evict closes a guest's connection. The caller holds mu.
func (d *Door) evict(g *Guest) {
	g.remove()
	_ = g.conn.Close()
}

// Close turns out all who are there, and who comes later; it is safe to call again.
func (d *Door) Close() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.closed = true
	for d.guests.Len() > 0 {
		d.evict(d.guests.Front().Value.(*Guest))
	}
}
