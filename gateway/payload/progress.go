package payload

import (
	"context"
	"errors"
	"sync"
	"time"

	"minikv/internal/errs"
	"minikv/internal/storage/layout"
)

// progressChecks is the number of consecutive checks that must find no progress before a volume is
// given up. Counting checks keeps a pause of this process from making a volume look silent.
const progressChecks = 12

// silenceCheckEvery is how often a write checks a volume that it awaits for its zone.
const silenceCheckEvery = layout.ZoneSilence / progressChecks

// progressVolume is a Volume behind a link, which shows progress before a Prepare returns.
type progressVolume interface {
	// Progress returns a number that keeps rising between calls while the volume responds and its disk
	// works. It must not block.
	Progress() uint64
}

var errNoProgress = errs.E("payload.place", errs.Timeout, "the volume makes no progress")

// whileProgressing returns a context for a prepare on v, which ends once v has made no progress for
// the time patience. The caller passes the call's error to end, and uses the result in its place.
func whileProgressing(parent context.Context, v Volume, patience time.Duration) (_ context.Context, end func(error) error) {
	remote, ok := v.(progressVolume)
	if !ok {
		ctx, cancel := context.WithTimeout(parent, patience)
		return ctx, func(err error) error {
			cancel()
			return err
		}
	}
	ctx, cancel := context.WithCancelCause(parent)
	every := patience / progressChecks
	watch := time.AfterFunc(every, func() {
		awaitStandstill(ctx, remote, every)
		cancel(errNoProgress)
	})
	return ctx, func(err error) error {
		watch.Stop()
		cancel(nil)
		if err != nil && errors.Is(context.Cause(ctx), errNoProgress) {
			return errNoProgress
		}
		return err
	}
}

// awaitStandstill returns when ctx is done, or when progressChecks checks in a row have found no
// progress. The first check is made at once.
func awaitStandstill(ctx context.Context, v progressVolume, every time.Duration) {
	tick := time.NewTicker(every)
	defer tick.Stop()
	seen := v.Progress()
	for quiet := 1; quiet < progressChecks; {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		quiet++
		if now := v.Progress(); now != seen {
			seen, quiet = now, 0
		}
	}
}

// standstill measures how long one volume has made no progress. It adds up the pauses between
// checks instead of measuring time, so that a pause of this process does not make it look hung.
type standstill struct {
	progress uint64 // the latest result of Progress
	lasted   time.Duration
}

// check returns the time for which v has made no progress. The next check follows after pause.
func (s *standstill) check(v Volume, pause time.Duration) time.Duration {
	if remote, ok := v.(progressVolume); ok {
		if now := remote.Progress(); now != s.progress {
			*s = standstill{progress: now}
		}
	}
	lasted := s.lasted
	s.lasted += pause
	return lasted
}

// silences measures how long awaited volumes have made no progress. All writes share it, so that
// they do not each wait for a volume that is known to be silent.
type silences struct {
	mu      sync.Mutex
	volumes map[uint32]silence
}

type silence struct {
	progress uint64 // the latest result of Progress
	checked  time.Time
	lasted   time.Duration
}

// check reports whether the volume of a lane has made no progress for layout.ZoneSilence. A write
// calls it every silenceCheckEvery while it awaits the volume.
func (s *silences) check(l *lane) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := silence{checked: time.Now()}
	if v, ok := l.volume.(progressVolume); ok {
		now.progress = v.Progress()
	}
	// After a long gap between two checks, the volume may have recovered unnoticed.
	was := s.volumes[l.number]
	if gap := now.checked.Sub(was.checked); now.progress == was.progress && gap < layout.ZoneSilence {
		now.lasted = was.lasted + min(gap, silenceCheckEvery)
	}
	if s.volumes == nil {
		s.volumes = map[uint32]silence{}
	}
	s.volumes[l.number] = now
	return now.lasted >= layout.ZoneSilence
}

func (s *silences) end(volume uint32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.volumes, volume)
}
