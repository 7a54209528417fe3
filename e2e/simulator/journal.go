package simulator

import (
	"fmt"
	"io"
	"maps"
	"strings"
	"sync"
	"time"
)

// journal is the log of a run: its operations, faults and checks, and what the nodes have logged.
// It also counts what has happened.
type journal struct {
	began time.Time
	// end reports the result of the run, which is a failure or "". It does not return.
	end func(failure string, counts map[string]int)

	mu     sync.Mutex
	out    io.Writer
	lines  int
	counts map[string]int
}

// linesMax ends a run with a busy loop, which stops simulated time, before it exhausts the memory.
const linesMax = 200_000

// logf adds a line in the name of an actor.
func (j *journal) logf(actor, format string, args ...any) {
	text := strings.TrimSpace(fmt.Sprintf(format, args...))
	j.mu.Lock()
	defer j.mu.Unlock()
	fmt.Fprintf(j.out, "%9.3f %-9s %s\n", time.Since(j.began).Seconds(), actor, strings.ReplaceAll(text, "\n", "\n\t"))
	if j.lines++; j.lines > linesMax {
		j.end(fmt.Sprintf("more than %d lines of log: a loop does not pause", linesMax), maps.Clone(j.counts))
	}
}

// count notes that something has happened. A name is "group: what".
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
	j.mu.Lock() // for good: nothing is logged behind the result
	j.end(failure, maps.Clone(j.counts))
}

// eventually repeats a check until it passes, and fails the run with its error after limit.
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
