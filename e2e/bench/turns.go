package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/google/pprof/profile"
	"golang.org/x/sync/errgroup"

	"minikv/cmd/minikv/bench"
	"minikv/internal/throttle"
)

// turn is one measurement of one store, or the sum of several.
type turn struct {
	operations float64 // number of requests or, for batches, of their objects
	bytes      float64
	seconds    float64 // wall time until the last response
	cpu        float64 // CPU seconds of the store's processes, including background work
	busiest    float64 // the part of cpu that the busiest process used
	p50, p99   float64 // latency percentiles in seconds; 0 in a sum
}

func (t turn) cpuMicros() float64 { return t.cpu / t.operations * 1e6 }
func (t turn) rate() float64      { return t.operations / t.seconds }

func sum(turns []turn) (s turn) {
	for _, t := range turns {
		s.operations += t.operations
		s.bytes += t.bytes
		s.seconds += t.seconds
		s.cpu += t.cpu
		s.busiest += t.busiest
	}
	return s
}

// series holds one store's timed measurements (turns) of one workload.
type series struct {
	store          *store
	session        *bench.Session
	turns          []turn
	writes         *series            // the series of row.writes, or nil
	profileSeconds int                // duration of the next profile that loadApply takes
	counts         map[string]float64 // event counters; filled only with -counts
}

// measure runs a row on the stores, one store at a time. Each round visits the stores first in
// order and then in reverse (ABBA), so that a steady drift in the machine's speed affects all of
// them equally.
func (o *options) measure(ctx context.Context, r row, stores []*store) (result, error) {
	r.randomKeys = o.randomKeys
	res := result{row: r}
	length := o.turn
	if r.slow {
		length *= 2
	}
	var preparing errgroup.Group
	for _, s := range stores {
		session, err := s.session(ctx, r, r.objects())
		if err != nil {
			return res, fmt.Errorf("%s: %w", s.name, err)
		}
		defer session.Close()
		one := &series{store: s, session: session, counts: map[string]float64{}}
		res.series = append(res.series, one)
		if r.writes == nil {
			continue
		}
		writer, err := s.session(ctx, *r.writes, 0)
		if err != nil {
			return res, fmt.Errorf("%s: %w", s.name, err)
		}
		defer writer.Close()
		one.writes = &series{store: s, session: writer}
	}
	for _, s := range res.series {
		preparing.Go(func() error { return s.warmUp(ctx, r, length/2) })
	}
	if err := preparing.Wait(); err != nil {
		return res, err
	}
	if r.overwrite {
		for _, s := range res.series {
			s.session.Overwrite()
		}
	}
	order := slices.Clone(res.series)
	for range 2 * o.roundCount() {
		for _, s := range order {
			if err := o.takeTurn(ctx, r, s, length); err != nil {
				return res, fmt.Errorf("%s: %w", s.store.name, err)
			}
		}
		slices.Reverse(order)
	}
	for _, s := range res.series {
		if o.profiles != "" && s.store.peer == nil {
			if err := o.writeProfile(ctx, r, s); err != nil {
				return res, fmt.Errorf("%s: profile: %w", s.store.name, err)
			}
		}
	}
	return res, nil
}

// warmUp writes the objects that a row needs, and runs it without measuring.
func (s *series) warmUp(ctx context.Context, r row, length time.Duration) error {
	op := r.op
	var requests int64
	if op.IsBatch() { // One batch for every client would take seconds.
		requests = 3
	}
	err := s.session.Prepare(ctx, op)
	if err == nil && r.diskDown {
		err = s.store.loseDisk(ctx)
	}
	if err == nil {
		_, err = s.session.Turn(ctx, op, length, requests)
	}
	if err == nil {
		err = s.store.catchUp(ctx)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", s.store.name, err)
	}
	return nil
}

// roundCount returns the number of rounds: the value of -rounds, or else a default that keeps the
// whole run within about 10 minutes.
func (o *options) roundCount() int {
	switch {
	case o.rounds > 0:
		return o.rounds
	case o.disks || o.features:
		return 4
	case o.iceberg:
		return 2
	}
	return 3
}

func (o *options) takeTurn(ctx context.Context, r row, s *series, length time.Duration) error {
	if r.op == bench.Delete {
		if err := errors.Join(s.session.Prepare(ctx, r.op), s.store.catchUp(ctx)); err != nil {
			return err
		}
	}
	if err := o.addCounts(ctx, s, -1); err != nil {
		return err
	}
	load := s.load
	if r.apply {
		load = s.loadApply
	}
	var writing errgroup.Group
	if r.writes != nil {
		writing.Go(func() error { return o.takeTurn(ctx, *r.writes, s.writes, length) })
	}
	t, err := load(ctx, r.op, length)
	if err = errors.Join(err, writing.Wait()); err != nil {
		return err
	}
	if t.operations == 0 || t.cpu == 0 {
		return fmt.Errorf("a turn of %v measured nothing: raise -turn", length)
	}
	s.turns = append(s.turns, t)
	return o.addCounts(ctx, s, 1)
}

// load runs one turn.
func (s *series) load(ctx context.Context, op bench.Op, length time.Duration) (turn, error) {
	return s.store.timed(ctx, op, func() (bench.Result, error) { return s.session.Turn(ctx, op, length, 0) })
}

// timed measures the requests that send makes. After writes, the CPU time includes the background
// work that they cause.
func (s *store) timed(ctx context.Context, op bench.Op, send func() (bench.Result, error)) (turn, error) {
	before, err := s.cpuOfEach()
	if err != nil {
		return turn{}, err
	}
	got, err := send()
	if err == nil && (op == bench.Put || op == bench.BatchPut || op == bench.Delete) {
		err = s.catchUp(ctx)
	}
	if err != nil {
		return turn{}, err
	}
	t := turn{operations: float64(got.Requests), bytes: float64(got.Bytes), seconds: got.Seconds, p50: got.Time.P50, p99: got.Time.P99}
	if op.IsBatch() {
		t.operations = float64(got.Keys)
	}
	after, err := s.cpuOfEach()
	for i := range after {
		used := (after[i] - before[i]).Seconds()
		t.cpu, t.busiest = t.cpu+used, max(t.busiest, used)
	}
	return t, err
}

// loadApply runs one turn inside a CPU profile. The turn's CPU time is what one coordinator spent
// applying entries. A profile's length is fixed in advance, so a turn that outlasts it is repeated
// with a longer one.
func (s *series) loadApply(ctx context.Context, op bench.Op, length time.Duration) (turn, error) {
	for {
		seconds, begin := max(s.profileSeconds, int(length.Seconds()+1.5)), time.Now()
		wait := s.store.profileCPU(ctx, seconds)
		_ = throttle.Sleep(ctx, 50*time.Millisecond) // There is no signal that the profiles have started.
		t, err := s.load(ctx, op, length)
		took := time.Since(begin).Seconds()
		s.profileSeconds = int(took*1.3) + 1
		p, profileErr := wait()
		if err = errors.Join(err, profileErr); err != nil {
			return turn{}, err
		}
		if took < float64(seconds) {
			t.cpu = applyTime(p).Seconds() / float64(len(s.store.rest))
			return t, nil
		}
	}
}

func (o *options) addCounts(ctx context.Context, s *series, sign float64) error {
	if !o.counts || s.counts == nil {
		return nil
	}
	counts, err := s.store.counts(ctx)
	for name, value := range counts {
		s.counts[name] += sign * value
	}
	return err
}

// writeProfile loads the store once more, and writes the merged CPU profile of its nodes.
func (o *options) writeProfile(ctx context.Context, r row, s *series) error {
	const seconds = 5
	wait := s.store.profileCPU(ctx, seconds)
	_, err := s.load(ctx, r.op, seconds*time.Second)
	p, profileErr := wait()
	if err = errors.Join(err, profileErr); err != nil {
		return err
	}
	return o.saveProfile(p, s.store.name+"-"+r.name)
}

// saveProfile writes a CPU profile into the directory of -profile.
func (o *options) saveProfile(p *profile.Profile, name string) error {
	var data bytes.Buffer
	if err := errors.Join(p.Write(&data), os.MkdirAll(o.profiles, 0o755)); err != nil {
		return err
	}
	name = strings.NewReplacer(":", "-", "/", "-").Replace(name + ".cpu")
	return os.WriteFile(filepath.Join(o.profiles, name), data.Bytes(), 0o644)
}
