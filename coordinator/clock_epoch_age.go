package coordinator

import (
	"context"
	"encoding/binary"
	"sync"
	"time"

	"minikv/internal/vfs"
)

// epochAge measures how long the current epoch has lasted while this coordinator was running. It
// uses the monotonic clock, so a jump of the wall clock neither causes nor delays a tick. The age
// is saved in a file, so that frequent restarts do not postpone the next tick forever. The file
// matters only for liveness: if it is lost or wrong, the next tick comes early or late. Its format
// is:
//
//	| epoch, 8 bytes BE | milliseconds, 8 bytes BE |
type epochAge struct {
	fs   vfs.FS
	name string
	// savesAfterWrites leaves the saving to saveEpochAgeAfterWrites, so that idle disks can sleep.
	savesAfterWrites bool

	mu          sync.Mutex // guards the following fields
	epoch       uint64
	known       bool
	carriedOver time.Duration // the epoch's age at the time since, as read from the file
	since       time.Duration // monotonic time at which this process first saw the epoch
}

const tickFileName = "TICK"

// observe returns the age of the given epoch at the monotonic time now, and saves it. An epoch that
// was not seen before begins at now.
func (a *epochAge) observe(epoch uint64, now time.Duration) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.known || a.epoch != epoch {
		a.epoch, a.known = epoch, true
		a.since = now
		a.carriedOver = a.load(epoch)
	}
	age := a.carriedOver + now - a.since
	if !a.savesAfterWrites {
		a.save(age)
	}
	return age
}

// current returns the age of the epoch that was last passed to observe, or 0 if there is none.
func (a *epochAge) current(now time.Duration) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.known {
		return 0
	}
	return a.carriedOver + now - a.since
}

// persist saves the epoch's age.
func (a *epochAge) persist(now time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.known {
		a.save(a.carriedOver + now - a.since)
	}
}

// saveEpochAgeAfterWrites saves the epoch's age while the log grows, until ctx ends. If the process
// is killed, the idle time since the last write counts as downtime. That is less than one epoch.
func (c *Coordinator) saveEpochAgeAfterWrites(ctx context.Context) {
	every := c.epochCheckEvery()
	applied := c.node.Applied()
	var next time.Duration
	for {
		select {
		case <-c.cfg.Clock.After(min(every, time.Second)):
		case <-ctx.Done():
			return
		}
		before := applied
		applied = c.node.Applied()
		if now := c.cfg.Clock.Elapsed(); applied != before && now >= next {
			c.epochAge.persist(now)
			next = now + every
		}
	}
}

func (a *epochAge) load(epoch uint64) time.Duration {
	b, err := vfs.ReadFile(a.fs, a.name, 16)
	if err != nil || len(b) != 16 || binary.BigEndian.Uint64(b) != epoch {
		return 0
	}
	return time.Duration(min(binary.BigEndian.Uint64(b[8:]), uint64(epochAgeMax/time.Millisecond))) * time.Millisecond
}

// epochAgeMax caps the age that is read from the file, so that a damaged file cannot cause an
// overflow.
const epochAgeMax = 1000 * time.Hour

func (a *epochAge) save(age time.Duration) {
	b := binary.BigEndian.AppendUint64(nil, a.epoch)
	b = binary.BigEndian.AppendUint64(b, uint64(age.Milliseconds()))
	_ = vfs.AtomicWriteFile(a.fs, a.name, b, 0o600) // a failed write only delays the next tick
}
