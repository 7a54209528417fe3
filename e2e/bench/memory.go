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

// memorySample is the time between two readings of the process's memory.
const memorySample = 20 * time.Millisecond

// peakMemory fills one process with batches of puts, reads and lists the objects, and restarts the
// process. It prints the peak of the process's private memory in each phase. The argument what has
// the form OBJECTS:SIZE.
func peakMemory(ctx context.Context, of spec, dir, what string) error {
	count, size, _ := strings.Cut(what, ":")
	objects, err := strconv.Atoi(count)
	if err != nil || objects <= 0 || objects%(10*batchSize) != 0 || size == "" {
		return fmt.Errorf("-memory: %q is not allowed; allowed: OBJECTS:SIZE with a multiple of 10,000, such as 1000000:100", what)
	}
	s := &store{spec: of, dir: filepath.Join(dir, "filled")}
	defer s.stop(os.Kill)
	if err := s.start(ctx, 1); err != nil {
		return err
	}
	session, err := s.session(ctx, row{op: bench.BatchPut, size: size, clients: 4}, 0)
	if err != nil {
		return err
	}
	defer session.Close()
	requests := func(op bench.Op, n int) func() error {
		return func() error {
			session.Close() // The server may have closed idle connections.
			if _, err := session.Turn(ctx, op, 0, int64(n)); err != nil {
				return err
			}
			return s.catchUp(ctx)
		}
	}
	printHeader(os.Stdout, "Memory", "Phase", "Peak of private memory, MiB", "CPU seconds")
	for tenth := 1; tenth <= 10; tenth++ {
		if err := s.phase("fill to "+formatNumber(float64(objects/10*tenth)), requests(bench.BatchPut, objects/10/batchSize)); err != nil {
			return err
		}
	}
	for _, p := range []struct {
		name string
		stop os.Signal // if not nil, stops the store for a restart before the phase
		run  func() error
	}{
		{"20,000 GETs", nil, requests(bench.Get, 20_000)},
		{"100 batches of 1,000 gets", nil, requests(bench.BatchGet, 100)},
		{"500 listings of 1,000 keys", nil, requests(bench.List, 500)},
		{"start after kill -9, and 5,000 GETs", os.Kill, requests(bench.Get, 5000)},
		{"start after a clean stop, and 5,000 GETs", syscall.SIGTERM, requests(bench.Get, 5000)},
	} {
		run := p.run
		if p.stop != nil {
			s.stop(p.stop)
			if err := s.startMinikv(1); err != nil {
				return err
			}
			run = func() error {
				ready, cancel := context.WithTimeout(ctx, readyWithin)
				defer cancel()
				if err := retry(ready, func() error { return s.tryPut(ready) }); err != nil {
					return err
				}
				return p.run()
			}
		}
		if err := s.phase(p.name, run); err != nil {
			return err
		}
	}
	return nil
}

// phase samples the memory of the store's process while run executes, and prints a table row.
func (s *store) phase(name string, run func() error) error {
	before, err := s.cpu()
	if err != nil {
		return err
	}
	done := make(chan error, 1)
	go func() { done <- run() }()
	tick := time.NewTicker(memorySample)
	defer tick.Stop()
	for peak := 0.0; ; {
		now, err := privateMiB(s.processes[0].Process.Pid)
		if err != nil {
			return fmt.Errorf("%s: the process has ended: %w", name, err)
		}
		peak = max(peak, now)
		select {
		case <-tick.C:
		case err := <-done:
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			after, err := s.cpu()
			printRow(os.Stdout, name, formatNumber(peak), formatNumber((after - before).Seconds()))
			return err
		}
	}
}
