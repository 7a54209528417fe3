// Command stress repeats the tests that are new or changed since a commit. Each run has another
// seed, and every second run is stalled again and again, as on an overloaded machine. `make stress`
// runs it, and docs/testing.md describes it.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"regexp"
	"strings"
	"syscall"
	"time"
)

// options are the flags of the command.
type options struct {
	base    string
	pattern string
	runs    int
	seed    uint64
	stall   time.Duration
}

func main() {
	var o options
	flag.StringVar(&o.base, "base", "HEAD", "repeat the tests that differ from this commit")
	flag.StringVar(&o.pattern, "run", "", "repeat the tests whose names match this pattern instead")
	flag.IntVar(&o.runs, "runs", 20, "how often each test runs")
	flag.Uint64Var(&o.seed, "seed", 0, "the seed of all runs; 0 for a new one in each")
	flag.DurationVar(&o.stall, "stall", 800*time.Millisecond, "the length of a stall; 0 for none")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	err := run(ctx, o, os.Stdout)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "stress:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options, out io.Writer) error {
	if o.runs < 1 || o.stall < 0 {
		return errors.New("the number of runs must be positive, and a stall must not be negative")
	}
	suites, err := o.selectSuites()
	if err != nil {
		return err
	}
	if len(suites) == 0 {
		fmt.Fprintf(out, "No test is new or changed since %s, so none was run.\n", o.base)
		return nil
	}
	var failures []error
	for i, s := range suites {
		fmt.Fprintf(out, "[%d/%d] %s: %s\n", i+1, len(suites), s.dir, strings.Join(s.tests, " "))
		if err := s.repeat(ctx, o, out); err != nil {
			failures = append(failures, fmt.Errorf("%s: %w", s.dir, err))
		}
		if ctx.Err() != nil {
			return errors.New("interrupted")
		}
	}
	return errors.Join(failures...)
}

func (o options) selectSuites() ([]suite, error) {
	if o.pattern == "" {
		return changedSuites(o.base)
	}
	pattern, err := regexp.Compile(o.pattern)
	if err != nil {
		return nil, err
	}
	suites, err := matchingSuites(pattern)
	if err == nil && len(suites) == 0 {
		return nil, fmt.Errorf("no test matches %q", o.pattern)
	}
	return suites, err
}
