package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"minikv/cmd/minikv/bench"
)

// growWindow is the minimum number of puts that are measured before each reported object count.
const growWindow = 100_000

// grow fills one process with objects of 1,000 bytes, in batches. marks is a comma-separated list
// of object counts. At each count, grow prints the cost of the most recent puts, the process's
// private memory, and the duration of a clean stop and of a start.
func grow(ctx context.Context, of spec, dir, marks string) error {
	s := &store{spec: of, dir: filepath.Join(dir, "grown")}
	defer s.stop(os.Kill)
	if err := s.start(ctx, 1); err != nil {
		return err
	}
	printHeader(os.Stdout, "Growth", "Objects", "Puts per second", "CPU µs", "Private memory, MiB", "Clean stop", "Start")
	done := 0
	for text := range strings.SplitSeq(marks, ",") {
		mark, err := strconv.Atoi(text)
		if err != nil || mark <= done || mark%batchSize != 0 {
			return fmt.Errorf("-grow: %q is not allowed; allowed: rising multiples of 1,000", text)
		}
		window := min(max(mark/10/batchSize*batchSize, growWindow), mark-done)
		if _, err := s.putBatches(ctx, mark-window-done, "1000"); err != nil {
			return err
		}
		t, err := s.putBatches(ctx, window, "1000")
		if err != nil {
			return err
		}
		done = mark
		memory, err := privateMiB(s.processes[0].Process.Pid)
		if err != nil {
			return err
		}
		begin := time.Now()
		s.stop(syscall.SIGTERM)
		stopped := time.Now()
		if err := s.start(ctx, 1); err != nil {
			return err
		}
		printRow(os.Stdout, formatNumber(float64(mark)), formatNumber(t.rate()), formatNumber(t.cpuMicros()), formatNumber(memory),
			stopped.Sub(begin).Round(10*time.Millisecond).String(), time.Since(stopped).Round(100*time.Millisecond).String())
	}
	return nil
}

func (s *store) putBatches(ctx context.Context, objects int, size string) (turn, error) {
	if objects == 0 {
		return turn{}, nil
	}
	session, err := s.session(ctx, row{op: bench.BatchPut, size: size, clients: 4}, 0)
	if err != nil {
		return turn{}, err
	}
	defer session.Close()
	before, err := s.cpu()
	if err != nil {
		return turn{}, err
	}
	got, err := session.Turn(ctx, bench.BatchPut, 0, int64(objects/batchSize))
	if err == nil {
		err = s.catchUp(ctx)
	}
	if err != nil {
		return turn{}, err
	}
	after, err := s.cpu()
	return turn{operations: float64(got.Keys), seconds: got.Seconds, cpu: (after - before).Seconds()}, err
}

// privateMiB returns the resident memory of a process in MiB, excluding mapped files.
func privateMiB(pid int) (float64, error) { return statusMiB(pid, "RssAnon") }

// statusMiB returns a size from the file /proc/PID/status, in MiB.
func statusMiB(pid int, field string) (float64, error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, err
	}
	var kib float64
	_, rest, _ := strings.Cut(string(status), field+":")
	_, err = fmt.Sscan(rest, &kib)
	return kib / 1024, err
}
