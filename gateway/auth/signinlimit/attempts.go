// Package signinlimit limits failed sign-ins by client address or user name. See [Limiter.Begin].
package signinlimit

import (
	"context"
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
	mu      sync.Mutex
	counts  map[Key]failureCount
	swept   time.Time
	running map[Key]*runningCount
}

// runningCount counts the attempts of a key that have begun and not ended.
type runningCount struct {
	n     int
	ended chan struct{} // closed and replaced whenever one of them ends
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

// Attempt is a sign-in in progress. It is not safe for concurrent use.
type Attempt struct {
	limiter *Limiter
	keys    []Key // nil after the end
}

// Begin starts an attempt, which the caller must End. If one of the keys has reached the limit, it
// returns how long the client must wait instead. It blocks while the attempts in progress could use
// up the limit, so that parallel attempts neither exceed it nor count as failures.
func (l *Limiter) Begin(ctx context.Context, keys ...Key) (attempt *Attempt, wait time.Duration, err error) {
	for {
		wait, busy := l.tryBegin(keys)
		if wait > 0 {
			return nil, wait, nil
		}
		if busy == nil {
			return &Attempt{l, keys}, 0, nil
		}
		select {
		case <-busy:
		case <-ctx.Done():
			return nil, 0, ctx.Err()
		}
	}
}

// tryBegin counts an attempt as running, unless it returns a time or a channel to wait for.
func (l *Limiter) tryBegin(keys []Key) (wait time.Duration, busy <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	for _, key := range keys {
		failed, running := l.failures(now, key), l.running[key]
		if failed.n >= failuresMax {
			wait = max(wait, failed.until.Sub(now))
		} else if running != nil && failed.n+running.n >= failuresMax {
			busy = running.ended
		}
	}
	if wait > 0 || busy != nil {
		return wait, busy
	}
	if l.running == nil {
		l.running = make(map[Key]*runningCount)
	}
	for _, key := range keys {
		if l.running[key] == nil {
			l.running[key] = &runningCount{ended: make(chan struct{})}
		}
		l.running[key].n++
	}
	return 0, nil
}

// End counts the attempt as failed, unless it has already ended.
func (a *Attempt) End() { a.end(true) }

// Excuse ends an attempt that did not fail.
func (a *Attempt) Excuse() { a.end(false) }

func (a *Attempt) end(failed bool) {
	l := a.limiter
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, key := range a.keys {
		if failed {
			l.countFailure(time.Now(), key)
		}
		running := l.running[key]
		close(running.ended)
		running.ended = make(chan struct{})
		running.n--
		if running.n == 0 {
			delete(l.running, key)
		}
	}
	a.keys = nil
}

// failures returns the count of a key's current window, or that of a new one.
func (l *Limiter) failures(now time.Time, key Key) failureCount {
	if count := l.counts[key]; now.Before(count.until) {
		return count
	}
	return failureCount{until: now.Add(failureWindow)}
}

func (l *Limiter) countFailure(now time.Time, key Key) {
	if now.Sub(l.swept) > failureWindow {
		maps.DeleteFunc(l.counts, func(_ Key, c failureCount) bool { return !now.Before(c.until) })
		l.swept = now
	}
	if l.counts == nil || len(l.counts) >= keysMax {
		l.counts = make(map[Key]failureCount)
	}
	count := l.failures(now, key)
	count.n++
	l.counts[key] = count
}
