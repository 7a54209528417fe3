package coordinator

import (
	"context"
	"time"

	"go.uber.org/zap"

	"minikv/internal/throttle"
	"minikv/internal/vfs"
)

const (
	// scrubFirst is the shortest time from a start to a regular scrub. It is also the shortest pause
	// between two attempts to repair the same damage.
	scrubFirst           = time.Minute
	scrubIntervalDefault = 30 * 24 * time.Hour
	scrubRate            = 32 << 20 // in bytes per second, for each copy of the metadata
	// scrubbedName is the file that holds, as RFC 3339 text, when the last scrub began that has left
	// no damage. If it is missing or invalid, a scrub is due.
	scrubbedName = "SCRUBBED"
	// entriesOfNewLog counts the entries that precede the founding of a store: Raft's configuration,
	// and the first leader's empty entry and barrier.
	entriesOfNewLog = 3
)

// scrubRegularly scrubs the metadata once in Config.ScrubInterval, and whenever damage is
// suspected. It retries a failed repair with exponential backoff. A new coordinator has nothing to
// verify, so it begins with a rest.
func (c *Coordinator) scrubRegularly(ctx context.Context, isNew bool) {
	if isNew {
		c.saveLastScrub(c.cfg.Clock.Now())
	}
	last := c.loadLastScrub()
	backoff := throttle.Backoff{First: scrubFirst, Max: time.Hour}
	failures := 0
	for failures > 0 || c.awaitScrub(ctx, last) {
		last = c.cfg.Clock.Now()
		found, err := c.Scrub(ctx, scrubRate, true)
		if err == nil && len(unrepaired(found)) == 0 {
			c.saveLastScrub(last)
			failures = 0
			continue
		}
		if err != nil && ctx.Err() == nil {
			c.cfg.Log.Warn("cannot scrub the metadata", zap.Error(err))
		}
		failures++
		select { // ignore Suspect for now, since it keeps reporting the same damage
		case <-c.cfg.Clock.After(backoff.After(failures)):
		case <-ctx.Done():
			return
		}
	}
}

// awaitScrub waits until a scrub is due, or damage is suspected or known. It returns false if ctx
// ends first.
func (c *Coordinator) awaitScrub(ctx context.Context, last time.Time) bool {
	var ofCopies <-chan struct{}
	if c.cfg.Copies != nil {
		ofCopies = c.cfg.Copies.Suspect()
	}
	for wait := min(scrubFirst, c.cfg.ScrubInterval); ; {
		select {
		case <-c.cfg.Clock.After(wait):
		case <-c.node.Suspect():
			return true
		case <-ofCopies:
			return true
		case <-ctx.Done():
			return false
		}
		wait = throttle.UntilDue(c.cfg.Clock.Now(), last, c.cfg.ScrubInterval)
		if wait == 0 || len(c.Damage().Findings) > 0 {
			return true
		}
	}
}

func (c *Coordinator) scrubbedPath() string { return c.cfg.FS.PathJoin(c.cfg.Dir, scrubbedName) }

func (c *Coordinator) loadLastScrub() time.Time {
	text, _ := vfs.ReadFile(c.cfg.FS, c.scrubbedPath(), 64)
	last, _ := time.Parse(time.RFC3339, string(text)) // zero after any error
	return last
}

func (c *Coordinator) saveLastScrub(began time.Time) {
	text := began.UTC().Format(time.RFC3339)
	_ = vfs.AtomicWriteFile(c.cfg.FS, c.scrubbedPath(), []byte(text), 0o600) // a failure only causes a scrub after the next start
}

// forgetLastScrub causes a scrub after the next start, which would not know of the damage.
func (c *Coordinator) forgetLastScrub() {
	_ = c.cfg.FS.Remove(c.scrubbedPath()) // the file may not exist
}
