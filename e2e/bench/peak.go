package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"minikv/cmd/minikv/bench"
	"minikv/internal/throttle"
)

// peakLoad first fills the memtables and caches with small objects, and then the buffers for bodies
// with large ones.
var peakLoad = []struct {
	size   string
	length time.Duration
}{{"1KiB", 13 * time.Second}, {"10MiB", 3 * time.Second}}

// idleFor is how long a new store rests after its warm-up before its memory is read.
const idleFor = 5 * time.Second

// comparePeaks runs peakLoad on one new store after another, and prints their memory before it and
// at its peak.
func (o *options) comparePeaks(ctx context.Context, own []spec) error {
	specs, err := o.withPeers(own)
	if err != nil {
		return err
	}
	o.printSetup(ctx, specs)
	printHeader(os.Stdout, "Memory", "Store", "Private memory when idle, MiB", "Peak RSS, MiB", "Small PUTs", "Large PUTs")
	for _, of := range specs {
		if err := o.measurePeak(ctx, of); err != nil {
			return fmt.Errorf("%s: %w", of.name, err)
		}
	}
	return nil
}

func (o *options) measurePeak(ctx context.Context, of spec) error {
	stores, stop, err := o.startStores(ctx, []spec{of}, 1)
	defer stop()
	if err == nil && of.peer == nil { // The other servers got the same PUTs when they started.
		err = stores[0].warmUp(ctx)
	}
	if err != nil {
		return err
	}
	if err := throttle.Sleep(ctx, idleFor); err != nil {
		return err
	}
	idle, err := privateMiB(stores[0].processes[0].Process.Pid)
	if err != nil {
		return err
	}
	var requests []string
	for _, load := range peakLoad {
		session, err := stores[0].session(ctx, row{op: bench.Put, size: load.size, clients: 16}, 0)
		if err != nil {
			return err
		}
		got, err := session.Turn(ctx, bench.Put, load.length, 0)
		session.Close()
		if err != nil {
			return err
		}
		requests = append(requests, formatNumber(float64(got.Requests)))
	}
	peak, err := statusMiB(stores[0].processes[0].Process.Pid, "VmHWM")
	if err == nil {
		printRow(os.Stdout, of.name, formatNumber(idle), formatNumber(peak), requests[0], requests[1])
	}
	return err
}
