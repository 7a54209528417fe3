// Package attempts limits failed sign-ins by client address or user name. See [Limiter.Reserve].
package attempts

import (
	"crypto/sha256"
	"maps"
	"net/netip"
	"sync"
	"time"
)

// An address or name may have at most failuresMax failed sign-ins within failureWindow.
const (
	failuresMax   = 10
	failureWindow = time.Minute
	keysMax       = 1 << 16 // limits the memory of the counters to a few MiB
)

// Limiter counts failed sign-ins. The zero value is ready to use, and it is safe for concurrent
// use.
type Limiter struct {
	mu     sync.Mutex
	counts map[Key]failureCount
	swept  time.Time
}

type failureCount struct {
	n     int
	until time.Time // the end of the window
}

// Key identifies a counter. It is a hash, because clients choose the length of a name.
type Key [sha256.Size]byte

// Name returns the key of a user name, which the caller has normalized.
func Name(name string) Key { return sha256.Sum256([]byte("name " + name)) }

// Address returns the key of a client address. An IPv6 address shares it with its /64 network,
// because one client usually controls all of that.
func Address(address string) Key {
	if ip, err := netip.ParseAddr(address); err == nil && !ip.Unmap().Is4() {
		address = netip.PrefixFrom(ip.WithZone(""), 64).Masked().String()
	}
	return sha256.Sum256([]byte("address " + address))
}

// Reserve counts an attempt as failed for each key before it is made, so that parallel attempts
// cannot exceed the limit. If one of the keys has reached the limit, it counts nothing and returns
// how long the client must wait.
func (l *Limiter) Reserve(now time.Time, keys ...Key) (wait time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.swept) > failureWindow {
		maps.DeleteFunc(l.counts, func(_ Key, c failureCount) bool { return !now.Before(c.until) })
		l.swept = now
	}
	if l.counts == nil || len(l.counts) >= keysMax {
		l.counts = make(map[Key]failureCount)
	}
	for _, key := range keys {
		if count := l.counts[key]; count.n >= failuresMax {
			wait = max(wait, count.until.Sub(now))
		}
	}
	if wait > 0 {
		return wait
	}
	for _, key := range keys {
		count := l.counts[key]
		if !now.Before(count.until) {
			count = failureCount{until: now.Add(failureWindow)}
		}
		count.n++
		l.counts[key] = count
	}
	return 0
}

// Release undoes Reserve for an attempt that did not fail.
func (l *Limiter) Release(keys ...Key) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, key := range keys {
		if count := l.counts[key]; count.n > 1 {
			count.n--
			l.counts[key] = count
		} else {
			delete(l.counts, key)
		}
	}
}
