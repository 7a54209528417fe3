// Package election derives time limits from Raft's election timeout. The limits on calls to
// coordinators, and on waits for a leader, are written for [DefaultTimeout]. [Timeout.Scale]
// lengthens them for a cluster that needs a longer one.
package election

import "time"

// DefaultTimeout is the default of the setting election-timeout.
const DefaultTimeout = time.Second

// Timeout is how long a follower hears nothing from the leader before it starts an election. The
// zero value stands for DefaultTimeout.
type Timeout time.Duration

// Scale lengthens limit by the ratio of t to DefaultTimeout. It never shortens a limit.
func (t Timeout) Scale(limit time.Duration) time.Duration {
	ratio := float64(t) / float64(DefaultTimeout)
	return max(limit, time.Duration(float64(limit)*ratio))
}

// ScaleStatus is like Scale, for the requests that a status is collected from. It at most triples a
// limit, so that a status names a silent node before its client gives up after 10 s.
func (t Timeout) ScaleStatus(limit time.Duration) time.Duration {
	return min(t.Scale(limit), 3*limit)
}
