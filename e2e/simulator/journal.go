package simulator

import (
	"fmt"
	"io"
	"maps"
	"strings"
	"sync"
	"time"
)

// journal is the log of a run. It holds the run's operations, faults and checks, and the log lines
// of the nodes. It also counts events by name.
type journal struct {
	began time.Time
	// end reports the result of the run, with an empty failure for success. It does not return.
	end func(failure string, counts map[string]int)

	mu     sync.Mutex
	out    io.Writer
	lines  int
	counts map[string]int
}

// linesMax limits the length of the log. It ends a run that is in a busy loop, where simulated time
// stands still, before the log exhausts the memory.
const linesMax = 200_000

// logf adds a line to the log. actor names the source of the line, such as a node or the operator.
func (j *journal) logf(actor, format string, args ...any) {
	text := strings.TrimSpace(fmt.Sprintf(format, args...))
	j.mu.Lock()
	defer j.mu.Unlock()
	fmt.Fprintf(j.out, "%9.3f %-9s %s\n", time.Since(j.began).Seconds(), actor, strings.ReplaceAll(text, "\n", "\n\t"))
	if j.lines++; j.lines > linesMax {
		j.end(fmt.Sprintf("more than %d lines of log: a loop does not pause", linesMax), maps.Clone(j.counts))
	}
}

// count increments a counter. Names have the form "group: event".
func (j *journal) count(name string) { j.add(name, 1) }

func (j *journal) add(name string, n int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.counts[name] += n
}

// failf ends the run with a failure.
func (j *journal) failf(format string, args ...any) {
	j.logf("FAILURE", format, args...)
	j.finish(fmt.Sprintf(format, args...))
}

func (j *journal) must(err error, what string) {
	if err != nil {
		j.failf("%s: %v", what, err)
	}
}

func (j *journal) finish(failure string) {
	j.add("total: simulated seconds", int(time.Since(j.began).Seconds()))
	// The lock is never released, so that nothing is logged after the result.
	j.mu.Lock()
	j.end(failure, maps.Clone(j.counts))
}

// eventually repeats check until it returns nil. After limit, it fails the run with the last error.
func (j *journal) eventually(limit time.Duration, check func() error) {
	for deadline := time.Now().Add(limit); ; time.Sleep(2 * time.Second) {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			j.failf("after %v: %v", limit, err)
		}
	}
}
