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
	"strings"
	"time"
)

// suite is the selected tests of one directory and tier.
type suite struct {
	dir   string
	tags  []string
	tests []string
}

// skippedTest matches the result of a skipped test, but not of a subtest.
var skippedTest = regexp.MustCompile(`(?m)^--- SKIP: (\S+)`)

// repeat builds the suite and runs it until a run fails. A skipped test is an error too, because it
// was not stressed.
func (s suite) repeat(ctx context.Context, o options, out io.Writer) error {
	work, err := os.MkdirTemp("", "minikv-stress")
	if err != nil {
		return err
	}
	defer os.RemoveAll(work)
	binary := filepath.Join(work, "stress.test")
	if err := s.build(ctx, binary); err != nil {
		return err
	}
	var output []byte
	for run := 1; run <= o.runs; run++ {
		seed := 1 + rand.Uint64N(1e9) // rapid takes 0 for no seed
		var stall time.Duration
		if run%2 == 1 {
			stall = o.stall
		}
		began := time.Now()
		var stalls int
		output, stalls, err = s.runOnce(ctx, binary, seed, stall)
		if err != nil {
			fmt.Fprintf(out, "%s", output)
			return fmt.Errorf("run %d failed after %d stalls, with MINIKV_TEST_SEED=%d RAPID_SEED=%[3]d: %w", run, stalls, seed, err)
		}
		fmt.Fprintf(out, "  run %d of %d: ok, %.1f s, %d stalls\n", run, o.runs, time.Since(began).Seconds(), stalls)
	}
	var skipped []string
	for _, m := range skippedTest.FindAllSubmatch(output, -1) {
		skipped = append(skipped, string(m[1]))
	}
	if len(skipped) > 0 {
		return fmt.Errorf("these tests were skipped, and go test -v says why: %s", strings.Join(skipped, " "))
	}
	return nil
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
