// Package bench is the load generator of `minikv bench`: it benchmarks any S3 server.
//
// Every client has a connection of its own and sends one request at a time. Keys, sizes and bytes
// of all objects follow from a seed, and what is read is compared with them. Two servers are
// measured in turns (ABBA), so that slow changes of the machine meet both.
package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"minikv/cmd/minikv/bench/wire"
)

// Op is an operation that is measured.
type Op string

// The operations. Mixed draws one of the others for each request.
const (
	Put    Op = "put"
	Get    Op = "get"
	Stat   Op = "stat"
	List   Op = "list"
	Delete Op = "delete"
	Mixed  Op = "mixed"

	// Batches of minikv's REST API. Only they need Config.REST and Config.BatchSize.
	BatchPut Op = "batch-put"
	BatchGet Op = "batch-get"
)

// Ops are all of them, in the order in which they are measured when none is named.
func Ops() []Op { return []Op{Put, Get, Stat, List, Delete, Mixed, BatchPut, BatchGet} }

// IsBatch reports whether the operation uses the REST API.
func (op Op) IsBatch() bool { return op == BatchPut || op == BatchGet }

// Config of a run.
type Config struct {
	Servers []*wire.Server // one, or two that are compared
	// Processes of each server, on this machine, whose processor time is measured. nil: it is not.
	Processes [][]int
	Ops       []Op
	Mix       Mix
	Sizes     Sizes

	Clients  int
	Duration time.Duration // of each operation at each server
	Objects  int64         // instead: so many requests of each operation; 0: Duration
	WarmUp   time.Duration // before it, not counted
	Rate     float64       // requests a second on a schedule; 0: each client sends when it has its answer

	Bucket   string // made and removed again, unless it is there
	Prefix   string // of all keys
	PartSize int64  // larger objects are uploaded in parts of so many bytes
	Sign     bool   // SHA-256 of bodies in the signature
	Seed     uint64
	Shrinks  int // data that compresses to one part in so many; 1: not at all
	// Range makes each GET read so many bytes of its object, from a multiple of that on. 0: all.
	Range int64

	REST      []string // origin of the REST API of each of Servers
	BatchSize int      // objects in one batch

	Progress func(Progress) // called a few times a second; nil: not
}

// Progress is what a run does now.
type Progress struct {
	Server   string
	Op       Op     // empty: before or after all of them
	Doing    string // "preparing", "warming up", "measuring", "removing"
	Requests int64  // so far
	Left     time.Duration
}

// Run measures. The report has what was measured, also when ctx ended before all was; what was
// written is removed in any case.
func Run(ctx context.Context, cfg Config) (report Report, err error) {
	r := &run{cfg: cfg, objects: newObjects(cfg)}
	defer r.reportProgress()()
	report = r.report()
	defer func() {
		report.Interrupted = ctx.Err() != nil
		if report.Interrupted && len(report.Results) > 0 {
			err = nil // it ended as it was told to
		}
		err = errors.Join(err, r.clean(context.WithoutCancel(ctx)))
	}()
	for i, server := range cfg.Servers {
		prefix := cfg.Prefix
		if len(cfg.Servers) > 1 { // both may lead to the same bucket
			prefix += string(rune('a'+i)) + "/"
		}
		s := newStore(server, cfg, r.objects, prefix)
		if i < len(cfg.Processes) {
			s.processes = cfg.Processes[i]
		}
		if i < len(cfg.REST) {
			for _, c := range s.clients {
				c.useREST(cfg.REST[i])
			}
		}
		if err := s.open(ctx); err != nil {
			return report, fmt.Errorf("%s: %w", server.Origin, err)
		}
		r.stores = append(r.stores, s)
	}
	for _, op := range cfg.Ops {
		results, err := r.measure(ctx, op)
		for i, m := range results {
			if m.requests > 0 || len(m.errors) > 0 {
				one := m.result(r.stores[i].server.Origin, op)
				one.secondServer = i == 1
				report.Results = append(report.Results, one)
			}
		}
		if len(results) == 2 {
			report.Differences = append(report.Differences, differences(op, results[0], results[1], cfg.Rate > 0)...)
		}
		if err != nil {
			return report, fmt.Errorf("%s: %w", op, err)
		}
	}
	return report, nil
}

// run is a benchmark that is on its way.
type run struct {
	cfg     Config
	objects *objects
	stores  []*store
	status  status
}

// clean removes what was written.
func (r *run) clean(ctx context.Context) error {
	var all []error
	for _, s := range slices.Backward(r.stores) { // the first may have made the bucket for both
		r.status.set(Progress{Server: s.server.Origin, Doing: "removing"}, nil, 0)
		if err := s.clean(ctx); err != nil {
			all = append(all, fmt.Errorf("%s: %w", s.server.Origin, err))
		}
	}
	return errors.Join(all...)
}
