package console

import (
	"maps"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"minikv/gateway/rates"
)

// A client address may have at most failuresMax failed sign-ins within failureWindow.
const (
	failuresMax   = 10
	failureWindow = time.Minute
	addressesMax  = 1 << 16 // limits the memory of the counters to a few MiB
)

// reserveAttempt returns an error if the client's address has had too many failed sign-ins.
// Otherwise it counts this attempt as a failure until release is called.
func (c *call) reserveAttempt() (release func(), err error) {
	address := c.client().Address()
	if wait := c.s.failures.reserve(address, time.Now()); wait > 0 {
		seconds := rates.RetryAfter(wait)
		c.Header().Set("Retry-After", seconds)
		return nil, fail(http.StatusTooManyRequests, "TooManyFailures", "Too many sign-ins from %s have failed. Try again in %s seconds.", address, seconds)
	}
	return func() { c.s.failures.release(address) }, nil
}

// failures counts failed sign-ins by client address. The zero value is ready to use, and it is safe
// for concurrent use.
type failures struct {
	mu     sync.Mutex
	counts map[string]failureCount
	swept  time.Time
}

type failureCount struct {
	n     int
	until time.Time // the end of the window
}

// reserve counts an attempt as failed before it is made, so that parallel attempts cannot exceed
// the limit. If the address has reached the limit, it returns how long the client must wait.
func (f *failures) reserve(address string, now time.Time) (wait time.Duration) {
	address = limitKey(address)
	f.mu.Lock()
	defer f.mu.Unlock()
	if now.Sub(f.swept) > failureWindow {
		maps.DeleteFunc(f.counts, func(_ string, c failureCount) bool { return !now.Before(c.until) })
		f.swept = now
	}
	if f.counts == nil || len(f.counts) >= addressesMax {
		f.counts = make(map[string]failureCount)
	}
	count := f.counts[address]
	if count.n == 0 || !now.Before(count.until) {
		count = failureCount{until: now.Add(failureWindow)}
	}
	if count.n >= failuresMax {
		return count.until.Sub(now)
	}
	count.n++
	f.counts[address] = count
	return 0
}

// release undoes reserve for an attempt that did not fail.
func (f *failures) release(address string) {
	address = limitKey(address)
	f.mu.Lock()
	defer f.mu.Unlock()
	if count := f.counts[address]; count.n > 0 {
		count.n--
		f.counts[address] = count
	}
}

// limitKey returns the key under which an address is counted. For IPv6 this is the /64 network,
// because one client usually controls all of it.
func limitKey(address string) string {
	ip, err := netip.ParseAddr(address)
	if err != nil || ip.Unmap().Is4() {
		return address
	}
	return netip.PrefixFrom(ip.WithZone(""), 64).Masked().String()
}
