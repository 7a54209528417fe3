package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"minikv/internal/throttle"
)

// networkRow is a measurement on a new cluster whose nodes are in network namespaces.
type networkRow struct {
	name   string
	labels []string // one for each line of the table
	coded  bool     // if set, four nodes store a 2+2 code
	// waits is set if the row takes little CPU time and does not depend on it, so that it can run
	// beside the others.
	waits   bool
	lacking []string // the peers that it does not apply to
	measure func(context.Context, *cluster) (cells []string, err error)
}

var networkRows = []networkRow{
	{name: "parts", labels: []string{"Parallel parts of 8 MiB on 20 Mbit/s that fail"}, waits: true, lacking: []string{etcdStore}, measure: measureParts},
	{name: "restart", labels: []string{"Writes stop in a rolling restart with a far node"}, measure: measureRestart},
	{name: "round-trips", labels: roundTripLabels(), measure: measureRoundTrips},
	{name: "far-replica", labels: []string{"PUT of 8 KiB with one replica 150 ms away"}, measure: measureFarReplica},
	{name: "coded-get", labels: []string{"A coded GET on links of 100 Mbit/s"}, coded: true, lacking: []string{etcdStore, garageStore}, measure: measureCodedGet},
	{name: "idle", labels: []string{"Idle traffic a month"}, waits: true, measure: measureIdle},
}

const (
	// networkRowMax ends a row whose store hangs.
	networkRowMax = 6 * time.Minute
	// networkDir is in memory, so that the speed of a disk does not count as round trips.
	networkDir = "/dev/shm"
)

func chooseNetworkRows(names string) (rows []networkRow, err error) {
	if names == "" {
		return networkRows, nil
	}
	var allowed []string
	for _, r := range networkRows {
		allowed = append(allowed, r.name)
	}
	for name := range strings.SplitSeq(names, ",") {
		i := slices.Index(allowed, name)
		if i < 0 {
			return nil, fmt.Errorf("-rows: %q is not allowed with -network; allowed: %s", name, strings.Join(allowed, ", "))
		}
		rows = append(rows, networkRows[i])
	}
	return rows, nil
}

// compareNetworks measures one store after the other, and prints a table with a column for each.
func (o *options) compareNetworks(ctx context.Context, own []spec) error {
	rows, err := chooseNetworkRows(o.rows)
	if err != nil {
		return err
	}
	if os.Getuid() != 0 {
		return errors.New("-network needs root, to create network namespaces")
	}
	others, missing, err := o.findPeers()
	if err != nil {
		return err
	}
	specs := slices.Concat(own, others)
	o.printSetup(ctx, specs)
	var failures []error
	for _, name := range missing {
		fmt.Printf("- Not measured: %s\n", name)
		failures = append(failures, fmt.Errorf("not measured: %s; install it, or name the other servers with -peers", name))
	}
	var columns [][][]string
	for _, of := range specs {
		column, err := o.measureNetworkRows(ctx, of, rows)
		columns, failures = append(columns, column), append(failures, err)
	}
	printNetworkTable(specs, rows, columns)
	return errors.Join(failures...)
}

// measureNetworkRows returns the cells of each row for one store.
func (o *options) measureNetworkRows(ctx context.Context, of spec, rows []networkRow) ([][]string, error) {
	cells, failures := make([][]string, len(rows)), make([]error, len(rows))
	measure := func(i int) {
		r := rows[i]
		if of.peer != nil && slices.Contains(r.lacking, of.name) {
			cells[i] = make([]string, len(r.labels))
			return
		}
		var err error
		if cells[i], err = o.measureNetworkRow(ctx, of, r); err != nil {
			cells[i] = slices.Repeat([]string{"failed"}, len(r.labels))
			failures[i] = fmt.Errorf("%s, row %s: %w", of.name, r.name, err)
		}
	}
	var beside sync.WaitGroup
	for i, r := range rows {
		if r.waits {
			beside.Go(func() { measure(i) })
		}
	}
	for i, r := range rows {
		if !r.waits {
			measure(i)
		}
	}
	beside.Wait()
	return cells, errors.Join(failures...)
}

func (o *options) measureNetworkRow(ctx context.Context, of spec, r networkRow) (cells []string, err error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, networkRowMax)
	defer cancel()
	dir, err := os.MkdirTemp(o.dir, r.name)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	c, err := newCluster(of, dir, r.coded)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, c.close()) }()
	if err := c.start(ctx); err != nil {
		return nil, err
	}
	if err := throttle.Sleep(ctx, o.rest); err != nil {
		return nil, err
	}
	if err := c.putLeaderFirst(ctx); err != nil {
		return nil, err
	}
	c.TakeStall()
	if cells, err = r.measure(ctx, c); err != nil {
		return nil, err
	}
	fmt.Fprintf(os.Stderr, "%s, %s: %s (a packet waited up to %d ms for the CPU)\n", of.name, r.name, strings.Join(cells, "; "), c.TakeStall().Milliseconds())
	return cells, nil
}

func printNetworkTable(specs []spec, rows []networkRow, columns [][][]string) {
	fmt.Print("\n| Round trips are at the leader / a follower |")
	for _, of := range specs {
		fmt.Printf(" %s |", of.name)
	}
	fmt.Printf("\n|---|%s\n", strings.Repeat("---|", len(specs)))
	for i, r := range rows {
		for line, label := range r.labels {
			fmt.Printf("| %s |", label)
			for _, column := range columns {
				fmt.Printf(" %s |", column[i][line])
			}
			fmt.Println()
		}
	}
}
