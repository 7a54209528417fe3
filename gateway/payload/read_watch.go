package payload

import (
	"context"
	"sync"
	"time"

	"minikv/internal/throttle"
)

// A read that still receives data is not repeated elsewhere, because on a slow link the second copy
// would only slow the first. It has stalled if it is silent for too long, or if another
// volume shows that this gateway's own link is not the cause of its slowness.

const (
	// outpacedFactor is how many times faster another read must have been. It is high because TCP
	// shares a full link unevenly.
	outpacedFactor = 16
	// sampleBytesMin is the size from which a read's time says more about a link's rate than its
	// delay.
	sampleBytesMin = chunkMiddle
	// On a full link, TCP pauses single connections for seconds. A read may therefore be silent
	// silenceFactor times as long as the latest one took, and at most as many times hedgeAfter.
	silenceFactor = 4
	// sampleAgeMax is how long the time of a read says something about the link.
	sampleAgeMax = 10 * time.Second
	// remoteReadMax is the deadline of a read over a link. Its caller gives up sooner, after
	// Options.VolumeTimeout of silence.
	remoteReadMax = time.Hour
)

// readSample is the speed of a completed read over a link.
type readSample struct {
	began time.Time
	took  time.Duration
	rate  float64 // in bytes per second
}

func (s *Store) readTimeout(v Volume) time.Duration {
	if mayHang(v) {
		return s.opt.VolumeTimeout
	}
	return remoteReadMax
}

// sampleRead calls read, which fetches much data over a link, and records its speed.
func (s *Store) sampleRead(ctx context.Context, read func(context.Context) error) error {
	if err := read(ctx); err != nil {
		return err
	}
	if p := throttle.ProgressOf(ctx); p != nil {
		s.lastRead.Store(&readSample{began: p.Began, took: time.Since(p.Began), rate: p.Rate()})
	}
	return nil
}

// silenceMax returns how long a read may be silent before it is repeated elsewhere.
func (s *Store) silenceMax() time.Duration {
	latest := s.lastRead.Load()
	if latest == nil || time.Since(latest.began)-latest.took > sampleAgeMax {
		return s.hedge
	}
	return max(s.hedge, silenceFactor*min(latest.took, s.hedge))
}

// isOutpaced reports whether another read was far quicker at the same time.
func (s *Store) isOutpaced(p *throttle.Progress) bool {
	other := s.lastRead.Load()
	if other == nil || time.Since(p.Began) < 2*s.hedge { // a new connection is slow at first
		return false
	}
	concurrent := p.Began.Sub(other.began) < s.hedge/4
	return concurrent && other.rate > outpacedFactor*p.Rate()
}

// watchedRead is a running read whose caller looks for stalls.
type watchedRead struct {
	mu       sync.Mutex
	progress *throttle.Progress
	line     *readLine // not nil while the read waits
	volume   uint32    // the volume of line
}

type watchedReadKey struct{}

// watchRead returns the context for a read that reports to the returned watchedRead. A far read
// waits in the line of its volume.
func watchRead(ctx context.Context, far bool) (context.Context, *watchedRead) {
	w := new(watchedRead)
	ctx, w.progress = throttle.WithProgress(ctx)
	if far {
		ctx = context.WithValue(ctx, watchedReadKey{}, w)
	}
	return ctx, w
}

// watchedReadOf returns the far read of a context, or nil.
func watchedReadOf(ctx context.Context) *watchedRead {
	w, _ := ctx.Value(watchedReadKey{}).(*watchedRead)
	return w
}

func (w *watchedRead) wait(line *readLine, volume uint32) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.line, w.volume = line, volume
}

func (w *watchedRead) run(progress *throttle.Progress) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.line, w.progress = nil, progress
}

// state returns how long the read has been silent, and whether it should be repeated elsewhere
// even so. A read that waits in line shares the fate of those ahead of it.
func (w *watchedRead) state(s *Store) (silence time.Duration, tooSlow bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.line != nil {
		return w.line.silence(), s.suspected(w.volume)
	}
	return w.progress.Silence(), s.isOutpaced(w.progress)
}

// readsState sums up the state of several running reads at one moment.
type readsState struct {
	s        *Store
	patience time.Duration // the time until the next check; 0 if all have stalled
	timedOut bool          // all have been silent for Options.VolumeTimeout
}

func (s *Store) newReadsState() readsState { return readsState{s: s, timedOut: true} }

func (r *readsState) add(w *watchedRead) {
	silence, tooSlow := w.state(r.s)
	r.timedOut = r.timedOut && silence > r.s.opt.VolumeTimeout
	if !tooSlow {
		r.patience = max(r.patience, min(r.s.silenceMax()-silence, r.s.hedge))
	}
}
