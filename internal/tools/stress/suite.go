package main

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// suite is the selected tests of one directory and tier.
type suite struct {
	dir   string
	tags  []string // nil if no tier builds the tests
	tests []string
}

var skippedTest = regexp.MustCompile(`(?m)^ *--- SKIP: (\S+)`)

// repeat builds the suite and runs it until a run fails. A test that was left out is an error too,
// because it was not stressed.
func (s suite) repeat(ctx context.Context, o options, out io.Writer) error {
	if s.tags == nil {
		return fmt.Errorf("no tier builds these tests on this system: %s", strings.Join(s.tests, " "))
	}
	work, err := os.MkdirTemp("", "minikv-stress")
	if err != nil {
		return err
	}
	defer os.RemoveAll(work)
	binary := filepath.Join(work, "stress.test")
	if err := s.build(ctx, binary); err != nil {
		return err
	}
	var skipped []string
	for run := 1; run <= o.runs; run++ {
		seed := cmp.Or(o.seed, 1+rand.Uint64N(1e9)) // rapid takes 0 for no seed
		var stall time.Duration
		if run%2 == 1 {
			stall = o.stall
		}
		began := time.Now()
		output, stalls, err := s.runOnce(ctx, binary, seed, stall)
		if err != nil {
			fmt.Fprintf(out, "%s", output)
			return fmt.Errorf("run %d failed after %d stalls, with MINIKV_TEST_SEED=%d: %w", run, stalls, seed, err)
		}
		fmt.Fprintf(out, "  run %d of %d: ok, %.1f s, %d stalls\n", run, o.runs, time.Since(began).Seconds(), stalls)
		skipped = append(skipped, s.leftOut(string(output))...)
	}
	if len(skipped) > 0 {
		slices.Sort(skipped)
		return fmt.Errorf("these tests were skipped or did not start: %s", strings.Join(slices.Compact(skipped), " "))
	}
	return nil
}

// leftOut returns the tests and subtests that a run has skipped or not started.
func (s suite) leftOut(output string) (names []string) {
	for _, m := range skippedTest.FindAllStringSubmatch(output, -1) {
		names = append(names, m[1])
	}
	for _, test := range s.tests {
		if !strings.Contains(output, "--- PASS: "+test+" ") {
			names = append(names, test)
		}
	}
	return names
}

func (s suite) build(ctx context.Context, binary string) error {
	cmd := exec.CommandContext(ctx, cmp.Or(os.Getenv("GO"), "go"), "test", "-c", "-vet=off", "-tags", strings.Join(s.tags, ","), "-o", binary)
	cmd.Dir = s.dir
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("the tests do not compile: %w\n%s", err, output)
	}
	return nil
}

func (s suite) runOnce(ctx context.Context, binary string, seed uint64, stall time.Duration) (output []byte, stalls int, err error) {
	var buffer bytes.Buffer
	pattern := "^(" + strings.Join(s.tests, "|") + ")$"
	cmd := exec.CommandContext(ctx, binary, "-test.v", "-test.paniconexit0", "-test.timeout=40m", "-test.run="+pattern)
	cmd.Dir = s.dir
	cmd.Env = append(cmd.Environ(), fmt.Sprint("MINIKV_TEST_SEED=", seed), fmt.Sprint("RAPID_SEED=", seed))
	cmd.Stdout, cmd.Stderr = &buffer, &buffer
	stalls, err = runStalled(cmd, stall)
	return buffer.Bytes(), stalls, err
}
