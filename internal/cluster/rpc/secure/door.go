package secure

import (
	"container/list"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"minikv/internal/errs"
)

// Door limits the number and the lifetime of connections that have not proved the cluster secret
// (S5). When there are too many, it closes the oldest connection rather than the new one. A real
// peer's handshake takes milliseconds, so a flood of silent connections cannot lock it out. A Door
// is safe for concurrent use.
type Door struct {
	max     int
	timeout time.Duration

	mu     sync.Mutex // guards the fields below
	guests list.List  // of *Guest, oldest first
	closed bool
}

// NewDoor returns a Door that allows up to max unauthenticated connections, and closes each after
// the timeout patience.
func NewDoor(max int, patience time.Duration) *Door { return &Door{max: max, timeout: patience} }

// Guest is a connection whose peer has not proved the secret yet.
type Guest struct {
	door    *Door
	conn    net.Conn
	timer   *time.Timer
	elem    *list.Element
	removed atomic.Bool
}

// Enter registers a new connection, which is closed unless Leave is called in time. If the Door is
// closed, Enter closes conn and returns errs.Unavailable.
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

// Leave unregisters the connection without closing it. Call it when the peer has proved the secret
// or the handshake has failed.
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

// remove takes g off the Door's list and stops its timer. The caller must hold g.door.mu.
func (g *Guest) remove() {
	if !g.removed.Swap(true) {
		g.timer.Stop()
		g.door.guests.Remove(g.elem)
	}
}

// evict removes g and closes its connection. The caller must hold d.mu.
func (d *Door) evict(g *Guest) {
	g.remove()
	_ = g.conn.Close()
}

// Close closes all registered connections, and makes Enter refuse new ones. It may be called more
// than once.
func (d *Door) Close() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.closed = true
	for d.guests.Len() > 0 {
		d.evict(d.guests.Front().Value.(*Guest))
	}
}
