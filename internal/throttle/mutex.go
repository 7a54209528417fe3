package throttle

import (
	"context"
	"sync"
)

// Mutex is a lock that may be held while its owner waits for the network, a disk or a timer. Under
// testing/synctest, the fake clock does not advance while a goroutine waits for a sync.Mutex, so
// the owner of one would wait forever. The zero value is unlocked.
type Mutex struct {
	once sync.Once
	held chan struct{}
}

func (m *Mutex) channel() chan struct{} {
	m.once.Do(func() { m.held = make(chan struct{}, 1) })
	return m.held
}

// Lock blocks until it has acquired the lock.
func (m *Mutex) Lock() { m.channel() <- struct{}{} }

// LockContext is like Lock, but gives up when ctx ends.
func (m *Mutex) LockContext(ctx context.Context) error {
	select {
	case m.channel() <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// TryLock acquires the lock if it is free, and reports whether it succeeded.
func (m *Mutex) TryLock() bool {
	select {
	case m.channel() <- struct{}{}:
		return true
	default:
		return false
	}
}

// Unlock releases the lock.
func (m *Mutex) Unlock() {
	select {
	case <-m.channel():
	default:
		panic("pace: unlock of an unlocked Mutex")
	}
}
