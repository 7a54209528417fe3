// Package ratelimit enforces rate limits: the requests and bytes per second of a caller or a bucket
// at this gateway, so that one client does not slow down the others.
//
// A request over the request limit is refused before its body is read. A transfer over the byte
// limit is slowed down, and new requests are refused once the caller or bucket has exceeded that
// limit by more than one second's worth of bytes.
//
// [Limits] holds the configured [Rate] values and their token buckets. Start reading at
// [Limits.Enter], which admits a request and returns its [Pass].
package ratelimit

import (
	"context"
	"math"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"minikv/gateway/auth/iam"
	"minikv/internal/telemetry"
	"minikv/internal/throttle"
)

// Rate is a rate limit for one named caller or bucket, or the default limit for each caller or each
// bucket.
type Rate struct {
	Bucket bool // the limit is for buckets rather than callers
	// Name is the name of a bucket, or the ARN or access key of a caller. If it is empty, the limit
	// applies to each bucket or caller that has no limit of its own.
	Name     string
	Requests int64 // requests per second; 0 means no limit
	Bytes    int64 // bytes per second, sent plus received; 0 means no limit
}

// RetryAfter formats wait for the Retry-After header, in seconds rounded up.
func RetryAfter(wait time.Duration) string {
	return strconv.FormatInt(int64((wait+time.Second-1)/time.Second), 10)
}

// PieceMax is the most bytes that a rate-limited transfer moves in one step. The configuration
// allows no byte limit below PieceMax per second.
const PieceMax = 64 << 10

const (
	// waitMax is the longest that a transfer is paused for one piece. A transfer that stalls for
	// longer may be aborted when other requests are waiting for memory.
	waitMax = 4 * time.Second
	// metersMax bounds the number of callers and buckets whose usage is tracked. Meters with full
	// token buckets are dropped first.
	metersMax = 100000
)

// Limits enforces the rate limits of a gateway. A nil *Limits has no limits. It is safe for
// concurrent use.
type Limits struct {
	now     func() time.Time
	sleep   func(context.Context, time.Duration) error
	refused atomic.Uint64
	on      atomic.Bool // at least one rate is configured

	mu      sync.Mutex
	rates   map[subject]Rate
	meters  map[subject]*meter
	sweepAt int // the size of meters at which idle ones are dropped
}

type subject struct {
	bucket bool
	name   string
}

// meter holds the token buckets of one caller or bucket. A nil Limiter means no limit.
type meter struct{ requests, bytes *rate.Limiter }

// New returns Limits that enforce the given rates. Set can replace them later.
func New(rates ...Rate) *Limits {
	l := &Limits{now: time.Now, sleep: throttle.Sleep}
	l.Set(rates)
	return l
}

// Set replaces all rates, and resets the recorded usage of every caller and bucket.
func (l *Limits) Set(rates []Rate) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.meters = make(map[subject]*meter)
	l.sweepAt = 1000
	l.rates = make(map[subject]Rate, len(rates))
	for _, r := range rates {
		l.rates[subject{r.Bucket, r.Name}] = r
	}
	l.on.Store(len(rates) > 0)
}

// On reports whether any rate is configured. If none is, callers can skip Enter.
func (l *Limits) On() bool { return l != nil && l.on.Load() }

// Pass applies the rate limits to one admitted request. The zero value has no limits.
type Pass struct {
	l              *Limits
	caller, bucket *meter
}

// Enter admits a request and returns its Pass, or refuses it by returning a positive wait, the time
// after which the client should retry. Anonymous callers are distinguished by address.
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

// meter returns the meter of a caller or bucket, and creates it if necessary with the rate of the
// first of names that has one, or the default rate. It returns nil if no limit applies. The caller
// must hold mu.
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
	unlimited := r.Requests == 0 && r.Bytes == 0
	if !found || unlimited {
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

// dropIdleMeters removes the meters whose token buckets are full, since a new meter would be
// identical. If too many remain, it removes all. The caller must hold mu.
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

// retryDelay returns how long a new request must wait until a request token is available, and until
// running transfers have overdrawn the byte limit by at most one second's worth.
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
	if lacks <= 1e-6 { // tolerate floating-point rounding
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

// Paced reports whether a byte limit applies to the request. If so, its bodies must be transferred
// in pieces of at most PieceMax bytes.
func (p *Pass) Paced() bool {
	byCaller := p.caller != nil && p.caller.bytes != nil
	byBucket := p.bucket != nil && p.bucket.bytes != nil
	return byCaller || byBucket
}

// Moved records that n bytes were transferred, and sleeps as long as the byte limit requires, up to
// waitMax.
func (p *Pass) Moved(ctx context.Context, n int) {
	if !p.Paced() {
		return
	}
	now := p.l.now()
	if wait := max(p.caller.countBytes(now, n), p.bucket.countBytes(now, n)); wait > 0 {
		// If the context is canceled, the next read or write reports the disconnect.
		_ = p.l.sleep(ctx, min(wait, waitMax))
	}
}

// Ended counts a finished request against the request limit of its bucket. Requests that got 401 or
// 403 are not counted, so that unauthorized clients cannot use up the limit of authorized ones.
func (p *Pass) Ended(status int) {
	if p.bucket != nil && status != http.StatusForbidden && status != http.StatusUnauthorized {
		p.bucket.countRequest(p.l.now())
	}
}

// Samples returns the metric of requests that were refused for exceeding a limit.
func (l *Limits) Samples() []telemetry.Sample {
	return []telemetry.Sample{telemetry.GatewayRateRefused.Sample(float64(l.refused.Load()))}
}
