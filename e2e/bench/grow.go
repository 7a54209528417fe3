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
	"minikv/internal/throttle"
)

// These constants set what is measured at each reported object count. The puts are the last tenth
// of the objects, which includes their share of the compactions, but at least growPutsMin.
const (
	growPutsMin  = 100_000
	growGets     = 20_000
	growListings = 500
)

// memorySample is the time between two readings of a process's memory.
const memorySample = 20 * time.Millisecond

// growth is one process that is being filled with objects.
type growth struct {
	*store
	load    *bench.Session
	objects int     // how many have been written
	peakMiB float64 // the highest private memory since the previous row
}

// measureGrowth fills one process with objects in batches, and prints a row of costs at each of the
// object counts of -grow.
func (o *options) measureGrowth(ctx context.Context, of spec) error {
	marks, err := parseCounts(o.grow)
	if err != nil {
		return err
	}
	g := &growth{store: &store{spec: of, dir: filepath.Join(o.dir, "grown")}}
	defer g.stop(os.Kill)
	if err := g.start(ctx, 1); err != nil {
		return err
	}
	if g.load, err = g.session(ctx, row{op: bench.BatchPut, size: o.growSize, clients: 4, randomKeys: o.randomKeys}, 0); err != nil {
		return err
	}
	defer g.load.Close()
	printHeader(os.Stdout, "Growth", "Objects", "Puts per second", "CPU µs: put", "GET", "Listing", "Peak of private memory, MiB",
		"Start after a kill", "After a clean stop")
	for _, mark := range marks {
		if err := g.measureAt(ctx, mark); err != nil {
			return fmt.Errorf("at %s objects: %w", formatNumber(float64(mark)), err)
		}
	}
	return nil
}

func parseCounts(list string) (counts []int, err error) {
	last := 0
	for text := range strings.SplitSeq(list, ",") {
		n, err := strconv.Atoi(text)
		if err != nil || n <= last || n%batchSize != 0 {
			return nil, fmt.Errorf("-grow: %q is not allowed; allowed: rising multiples of 1,000", text)
		}
		counts, last = append(counts, n), n
	}
	return counts, nil
}

// measureAt fills the store up to mark objects, reads and lists at random keys, restarts the store
// twice, and prints a row.
func (g *growth) measureAt(ctx context.Context, mark int) error {
	batches := (mark - g.objects) / batchSize
	measured := min(max(mark/10, growPutsMin)/batchSize, batches)
	g.objects, g.peakMiB = mark, 0
	var turns []turn
	for _, step := range []struct {
		op       bench.Op
		requests int
	}{{bench.BatchPut, batches - measured}, {bench.BatchPut, measured}, {bench.Get, growGets}, {bench.List, growListings}} {
		t, err := g.run(ctx, step.op, step.requests)
		if err != nil {
			return err
		}
		turns = append(turns, t)
	}
	puts, gets, listings := turns[1], turns[2], turns[3]
	afterKill, err := g.restart(ctx, os.Kill)
	if err != nil {
		return err
	}
	afterStop, err := g.restart(ctx, syscall.SIGTERM)
	if err != nil {
		return err
	}
	printRow(os.Stdout, formatNumber(float64(mark)), formatNumber(puts.rate()), formatNumber(puts.cpuMicros()), formatNumber(gets.cpuMicros()),
		formatNumber(listings.cpuMicros()), formatNumber(g.peakMiB), fmt.Sprintf("%.1f s", afterKill.Seconds()), fmt.Sprintf("%.1f s", afterStop.Seconds()))
	return nil
}

// run sends the requests, and meanwhile samples the memory of the process.
func (g *growth) run(ctx context.Context, op bench.Op, requests int) (t turn, err error) {
	g.load.Close() // The server may have closed idle connections.
	done := make(chan struct{})
	go func() {
		defer close(done)
		t, err = g.requests(ctx, g.load, op, requests)
	}()
	tick := time.NewTicker(memorySample)
	defer tick.Stop()
	for {
		now, _ := privateMiB(g.processes[0].Process.Pid) // The requests fail if the process has ended.
		g.peakMiB = max(g.peakMiB, now)
		select {
		case <-tick.C:
		case <-done:
			return t, err
		}
	}
}

// restart ends the process with a signal, and returns the time from its next start to the first
// successful PUT.
func (g *growth) restart(ctx context.Context, signal os.Signal) (time.Duration, error) {
	g.stop(signal)
	begin := time.Now()
	err := g.start(ctx, 1)
	return time.Since(begin), err
}

// requests sends a fixed number of requests, and waits for the background work that they cause.
func (s *store) requests(ctx context.Context, session generator, op bench.Op, n int) (turn, error) {
	if n == 0 {
		return turn{}, nil
	}
	return s.timed(ctx, op, func() (bench.Result, error) {
		got, err := session.Turn(ctx, op, 0, int64(n))
		if err == nil && op == bench.BatchPut {
			err = s.awaitCompactions(ctx)
		}
		return got, err
	})
}

// awaitCompactions waits until the store uses less than a quarter of a core for two seconds. No
// metric shows whether the metadata database has compactions left.
func (s *store) awaitCompactions(ctx context.Context) error {
	const period = 2 * time.Second
	for before := -period; ; {
		now, err := s.cpu()
		if err != nil || now-before < period/4 {
			return err
		}
		before = now
		if err := throttle.Sleep(ctx, period); err != nil {
			return err
		}
	}
}

// putBatches writes objects under a new prefix.
func (s *store) putBatches(ctx context.Context, objects int, size string) error {
	session, err := s.session(ctx, row{op: bench.BatchPut, size: size, clients: 4}, 0)
	if err != nil {
		return err
	}
	defer session.Close()
	_, err = s.requests(ctx, session, bench.BatchPut, objects/batchSize)
	return err
}
