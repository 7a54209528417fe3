package linkprobe

import (
	"slices"
	"time"

	"minikv/proto/coordpb"
)

// commitMarksMax limits the marks that a coordinator keeps, and sends in reply to a survey.
const commitMarksMax = 64

// commitMark says that the Raft log was committed up to an index at some time.
type commitMark struct {
	index uint64
	at    time.Time
}

// commitMarks holds the history of the commit index, oldest first. Old marks are further apart.
type commitMarks []commitMark

func (c commitMarks) add(index uint64, now time.Time) commitMarks {
	if len(c) > 0 && index <= c[len(c)-1].index {
		return c
	}
	if len(c) == commitMarksMax {
		i := c.leastNeeded(now)
		c = slices.Delete(c, i, i+1)
	}
	return append(c, commitMark{index, now})
}

// leastNeeded returns the inner mark whose removal leaves the smallest gap for its age.
func (c commitMarks) leastNeeded(now time.Time) int {
	gap := func(i int) float64 { return c[i+1].at.Sub(c[i-1].at).Seconds() / now.Sub(c[i].at).Seconds() }
	least := 1
	for i := 2; i < len(c)-1; i++ {
		if gap(i) < gap(least) {
			least = i
		}
	}
	return least
}

// lag returns for how long, at least, an entry had been committed that a log lacked when it ended
// at lastIndex, at the time seen. It returns 0 if the log had all committed entries.
func (c commitMarks) lag(lastIndex uint64, seen time.Time) time.Duration {
	for _, m := range c {
		if m.index > lastIndex {
			return max(0, seen.Sub(m.at))
		}
	}
	return 0
}

func (c commitMarks) toProto(now time.Time) (all []*coordpb.CommitMark) {
	for _, m := range c {
		all = append(all, &coordpb.CommitMark{Index: m.index, AgeMs: uint64(now.Sub(m.at).Milliseconds())})
	}
	return all
}

func commitMarksOf(all []*coordpb.CommitMark, received time.Time) (c commitMarks) {
	for _, m := range all {
		c = append(c, commitMark{m.Index, received.Add(-time.Duration(m.AgeMs) * time.Millisecond)})
	}
	return c
}
