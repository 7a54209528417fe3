package linkprobe

import "time"

// These are the rates, in bytes per second, of the slowest link and the slowest disk that the
// store's own transfers are assumed to share with the probes and the Raft log.
const (
	slowLinkRate = 128 << 10
	slowDiskRate = 8 << 20
)

const (
	// loadedFrom is the backlog from which a link or disk counts as loaded.
	loadedFrom = time.Second
	// backlogMax limits how long a fast link or disk still counts as loaded after a transfer.
	backlogMax = time.Minute
)

// backlog estimates for how long a slow link or disk would be busy with the bytes that a node has
// moved. A blob is counted at once when a volume reads or writes it, but crosses a link later.
type backlog struct {
	rate  float64 // bytes per second
	until time.Time
}

func (b *backlog) add(bytes uint64, now time.Time) {
	added := min(float64(bytes)/b.rate, backlogMax.Seconds())
	left := max(0, b.until.Sub(now)) + time.Duration(added*float64(time.Second))
	b.until = now.Add(min(left, backlogMax))
}

func (b *backlog) loaded(now time.Time) bool { return b.until.Sub(now) > loadedFrom }
