// Package volume implements the volume role for one data directory. It wraps package store with the
// methods that gateways and the coordinator call, and adds the garbage collector, which asks the
// leader about blobs whose outcome this volume does not know. Server is the main type; start
// reading at Open and Prepare in volume.go, and at Collect in collector.go.
//
// The package can be used as a library, without the rest of minikv; example_test.go is a complete
// program. The module has no public import path, so point your go.mod to a local copy:
//
//	go mod edit -require=minikv@v0.0.0 -replace=minikv=/path/to/minikv
//
// The garbage collector runs only after Start. Without it, a blob stays until Delete or Abort is
// called. Commit only protects a blob from Abort, and a crash may undo either of the two. After
// ReadAt returns an error, the buffer's contents must not be used. KindOf classifies errors. Only
// one process at a time can open a directory.
//
// Invariants:
//
//  1. A blob is deleted only on the leader's authority: by a Delete, or because the leader reports
//     that its run does not exist or does not include it. That report must come from at or after
//     the log entry that moved the horizon above the blob's epoch. The volume refuses prepares of
//     such epochs before it deletes the blob. Only DropInterrupted needs no horizon.
//  2. The collector never deletes blobs of alive or dying runs. It marks uncommitted blobs of alive
//     runs as committed.
//  3. The collector does nothing without a response from the leader. An unavailable leader delays
//     the collector and nothing else.
//  4. Evict forgets a blob that a move has left behind only if the leader reports that this volume
//     is not a replica of its shard, and the volume has seen no later epoch of that shard. The blob
//     must be older than the horizon of that report, or be committed if the disk is short of space.
//     A piece of a live run is forgotten only after the member of its slot has confirmed that it
//     has an intact copy.
//
// # Blobs in doubt
//
// The collector asks about blobs that stay prepared for two epochs. The response is a linearizable
// read that includes the horizon. The state of the blob's run determines what happens to the blob:
//
//	alive, and includes the blob                   marked as committed, because the hint was lost
//	alive, but without the blob                    treated as if the run did not exist
//	dying                                          left to the deletion queue
//	does not exist, epoch at or above the horizon  kept, because the write may still be published
//	does not exist, epoch below the horizon        deleted durably
//
// A run that does not exist below the horizon never will, because every older write is refused from
// the horizon's log entry on. The volume may therefore act on the response however late. A request
// keeps its first epoch and ends after at most 24 hours.
package volume

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"minikv/internal/object"
	"minikv/internal/telemetry/tracing"
	"minikv/internal/throttle"
	"minikv/volume/store"
)

// Runs looks up the state of runs in the leader's metadata.
type Runs interface {
	// RunStates returns the state of each run, in order, and the horizon. Both come from one moment at
	// or after the log entry that set that horizon. If bases is empty, it returns only the horizon.
	RunStates(ctx context.Context, bases []object.RunBase) (states []object.RunState, horizon uint64, err error)
}

// Config configures a volume. A field with the zero value takes its default.
type Config struct {
	Store store.Options
	// CollectEvery is the time between rounds of the garbage collector. The default is 30 s.
	CollectEvery time.Duration
	// RelearnAfter is the age in epochs at which the collector asks the leader about an uncommitted
	// blob, whose commit hint may have been lost. The default is 2.
	RelearnAfter uint64
}

// Server is an open volume. It adds garbage collection, shard fencing and repair to the methods of
// the embedded store. All methods may be called concurrently.
type Server struct {
	*store.Store
	cfg Config

	mu      sync.Mutex
	cancel  context.CancelFunc // stops the garbage collector; nil while it is not running
	stopped chan struct{}

	totals    totals
	inDoubt   atomic.Pointer[InDoubt] // nil until the collector has finished a round
	fences    fences
	overtaken overtaken

	sweepMu     throttle.Mutex // guards sweepCursor
	sweepCursor object.BlobID  // the last committed blob that the current sweep has checked
}

// Open opens or creates the volume in dir; see store.Open. The garbage collector does not run until
// Start is called.
func Open(dir string, cfg Config) (*Server, error) {
	if cfg.CollectEvery == 0 {
		cfg.CollectEvery = 30 * time.Second
	}
	if cfg.RelearnAfter == 0 {
		cfg.RelearnAfter = 2
	}
	st, err := store.Open(dir, cfg.Store)
	if err != nil {
		return nil, err
	}
	return &Server{Store: st, cfg: cfg}, nil
}

// Shards sets the cluster's number of shards, so that the volume can track the running prepares of
// each shard for Fence.
func (s *Server) Shards(n uint32) error {
	_, err := s.fences.setShardCount(n)
	return err
}

// Prepare is like store.Store.Prepare, but returns errs.StaleShardEpoch if the volume has seen a
// later epoch of the blob's shard (see Fence).
func (s *Server) Prepare(ctx context.Context, id object.BlobID, ep object.Epochs, data [][]byte) (durable bool, err error) {
	ctx, span := tracing.Start(ctx, "volume.prepare")
	defer func() { span.End(err) }()
	if id.Code().Valid() && s.fences.byShard.Load() != nil { // in a cluster, such an ID belongs to an erasure-coded piece
		if err := s.RaiseFormat(); err != nil {
			return false, err
		}
	}
	end, err := s.fences.begin(id, ep.Shard)
	if err != nil {
		return false, err
	}
	defer end()
	return s.unlessOvertaken(ctx, []object.BlobID{id}, func() (bool, error) { return s.Store.Prepare(ctx, id, ep, data) })
}

// PrepareMany is like store.Store.PrepareMany, but returns errs.StaleShardEpoch if the volume has
// seen a later epoch of any blob's shard.
func (s *Server) PrepareMany(ctx context.Context, ids []object.BlobID, epochs []object.Epochs, data [][]byte) (durable bool, err error) {
	ctx, span := tracing.Start(ctx, "volume.prepare")
	defer func() { span.Int("minikv.blobs", int64(len(ids))).End(err) }()
	ends := make([]func(), 0, len(ids))
	defer func() {
		for _, end := range ends {
			end()
		}
	}()
	for i, id := range ids {
		end, err := s.fences.begin(id, epochs[i].Shard)
		if err != nil {
			return false, err
		}
		ends = append(ends, end)
	}
	return s.unlessOvertaken(ctx, ids, func() (bool, error) { return s.Store.PrepareMany(ctx, ids, epochs, data) })
}

// Start starts the garbage collector, which looks up runs through runs until Stop is called.
func (s *Server) Start(runs Runs) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cancel != nil {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	s.cancel, s.stopped = cancel, make(chan struct{})
	go s.collect(ctx, runs, s.stopped)
}

// Stop stops the garbage collector and waits for it to exit. It does nothing if the collector is
// not running.
func (s *Server) Stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cancel == nil {
		return
	}
	s.cancel()
	<-s.stopped
	s.cancel = nil
}

// Close stops the collector and closes the store.
func (s *Server) Close() error {
	s.Stop()
	return s.Store.Close()
}
