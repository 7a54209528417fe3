// Package rates enforces rate limits: the requests and bytes per second of a caller or a bucket at
// this gateway, so that one client does not slow the others.
//
// A request past its rate is refused before its body is read. Bytes beyond theirs slow the transfer
// that moves them; new requests are refused once a caller or bucket is more than a second behind.
package rates

import (
	"context"
	"math"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"minikv/gateway/iam"
	"minikv/internal/pace"
	"minikv/internal/telemetry"
)

// Rate is a bound for each caller, for each bucket, or for one that is named.
type Rate struct {
	Bucket   bool   // else a caller
	Name     string // of the bucket; ARN or access key of the caller. "": each that has no rate of its own
	Requests int64  // in a second; 0: no bound
	Bytes    int64  // in a second, both ways together; 0: no bound
}

// RetryAfter is a wait as HTTP's header has it.
func RetryAfter(wait time.Duration) string {
	return strconv.FormatInt(int64((wait+time.Second-1)/time.Second), 10)
}

// PieceMax is how many bytes move at once of a transfer that has a rate. No rate of bytes is lower.
const PieceMax = 64 << 10

const (
	// waitMax is how long a piece waits at most: transfers that stand still longer are ended while
	// others wait for memory.
	waitMax = 4 * time.Second
	// metersMax bounds the callers and buckets that are remembered. One that has its whole rate left
	// is forgotten before.
	metersMax = 100000
)

// Limits are the rates of a gateway. A nil one has none. Safe for concurrent use.
type Limits struct {
	now     func() time.Time
	sleep   func(context.Context, time.Duration) error
	refused atomic.Uint64
	on      atomic.Bool // there are rates

	mu      sync.Mutex
	rates   map[subject]Rate
	meters  map[subject]*meter
	sweepAt int // size at which meters is looked through
}

type subject struct {
	bucket bool
	name   string
}

// meter is what one caller or bucket has used. A nil Limiter has no bound.
type meter struct{ requests, bytes *rate.Limiter }

// New makes Limits; Set may replace the rates.
func New(rates ...Rate) *Limits {
	l := &Limits{now: time.Now, sleep: pace.Sleep}
	l.Set(rates)
	return l
}

// Set puts other rates in the place of all. Everybody begins anew.
func (l *Limits) Set(rates []Rate) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rates, l.meters, l.sweepAt = make(map[subject]Rate, len(rates)), make(map[subject]*meter), 1000
	for _, r := range rates {
		l.rates[subject{r.Bucket, r.Name}] = r
	}
	l.on.Store(len(rates) > 0)
}

// On says that there are rates: else nobody has to ask.
func (l *Limits) On() bool { return l != nil && l.on.Load() }

// Pass is that of a request that was let in. The zero value is one without bounds.
type Pass struct {
	l              *Limits
	caller, bucket *meter
}

// Enter lets a request in, or says how long it should wait. Who has not signed is told from
// others by the address.
func (l *Limits) Enter(who *iam.Account, address, bucket string) (p Pass, wait time.Duration) {
	if !l.On() {
		return p, 0
	}
	id, names := who.ID(), []string{who.AccessKey, who.ARN()}
	if r := who.Rights(); r != nil && r.Role != "" {
		names = append(names, r.Role)
	}
	if who == iam.Anonymous {
		id, names = address, []string{"anonymous"}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.now()
	p = Pass{l, l.meter(now, subject{false, id}, names...), nil}
	if bucket != "" {
		p.bucket = l.meter(now, subject{true, bucket}, bucket)
	}
	if wait = max(p.caller.retryDelay(now), p.bucket.retryDelay(now)); wait > 0 {
		l.refused.Add(1)
		return Pass{}, wait
	}
	p.caller.countRequest(now)
	return p, 0
}

// meter finds that of a caller or bucket; nil: it has no bound. The caller holds mu.
func (l *Limits) meter(now time.Time, of subject, names ...string) *meter {
	if m := l.meters[of]; m != nil {
		return m
	}
	r, found := l.rates[subject{of.bucket, ""}]
	for _, name := range names {
		if own, ok := l.rates[subject{of.bucket, name}]; ok && name != "" {
			r, found = own, true
			break
		}
	}
	if !found || r.Requests == 0 && r.Bytes == 0 {
		return nil
	}
	if len(l.meters) >= l.sweepAt {
		l.dropIdleMeters(now)
	}
	m := new(meter)
	if r.Requests > 0 {
		m.requests = rate.NewLimiter(rate.Limit(r.Requests), int(r.Requests))
	}
	if r.Bytes > 0 {
		m.bytes = rate.NewLimiter(rate.Limit(r.Bytes), int(max(r.Bytes, PieceMax)))
	}
	l.meters[of] = m
	return m
}

// dropIdleMeters drops who has its whole rate left, as a new one has. The caller holds mu.
func (l *Limits) dropIdleMeters(now time.Time) {
	for s, m := range l.meters {
		if isFull(m.requests, now) && isFull(m.bytes, now) {
			delete(l.meters, s)
		}
	}
	if len(l.meters) >= metersMax {
		clear(l.meters)
	}
	l.sweepAt = min(metersMax, 2*len(l.meters)+1000)
}

func isFull(l *rate.Limiter, now time.Time) bool {
	return l == nil || l.TokensAt(now) >= float64(l.Burst())
}

// retryDelay is how long a request should wait: until one is free, and until the bytes that others
// have taken in advance are no more than those of a second.
func (m *meter) retryDelay(now time.Time) (wait time.Duration) {
	if m == nil {
		return 0
	}
	if m.requests != nil {
		wait = timeUntilTokens(m.requests, 1, now)
	}
	if m.bytes != nil {
		wait = max(wait, timeUntilTokens(m.bytes, -float64(m.bytes.Limit()), now))
	}
	return wait
}

func timeUntilTokens(l *rate.Limiter, tokens float64, now time.Time) time.Duration {
	lacks := tokens - l.TokensAt(now)
	if lacks <= 1e-6 { // of rounding
		return 0
	}
	return time.Duration(math.Ceil(lacks / float64(l.Limit()) * float64(time.Second)))
}

func (m *meter) countRequest(now time.Time) {
	if m != nil && m.requests != nil {
		m.requests.ReserveN(now, 1)
	}
}

func (m *meter) countBytes(now time.Time, n int) time.Duration {
	if m == nil || m.bytes == nil || n == 0 {
		return 0
	}
	return m.bytes.ReserveN(now, min(n, m.bytes.Burst())).DelayFrom(now)
}

// Paced says that bytes have a rate. They move in pieces of PieceMax then.
func (p *Pass) Paced() bool {
	return p.caller != nil && p.caller.bytes != nil || p.bucket != nil && p.bucket.bytes != nil
}

// Moved counts bytes, and waits until they were due.
func (p *Pass) Moved(ctx context.Context, n int) {
	if !p.Paced() {
		return
	}
	now := p.l.now()
	if wait := max(p.caller.countBytes(now, n), p.bucket.countBytes(now, n)); wait > 0 {
		_ = p.l.sleep(ctx, min(wait, waitMax)) // who left is found out by the next byte
	}
}

// Ended counts the request for its bucket, unless it was refused: who may do nothing there can't
// use up what others may.
func (p *Pass) Ended(status int) {
	if p.bucket != nil && status != http.StatusForbidden && status != http.StatusUnauthorized {
		p.bucket.countRequest(p.l.now())
	}
}

// Samples are the metrics.
func (l *Limits) Samples() []telemetry.Sample {
	return []telemetry.Sample{telemetry.GatewayRateRefused.Sample(float64(l.refused.Load()))}
}
