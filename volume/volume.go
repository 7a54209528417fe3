// Package volume is the storage role for one data directory: package store behind the methods that
// gateways and the coordinator call, and the garbage collector, which asks the leader about blobs
// whose outcome this volume does not know.
//
// It can be used as a library, without the rest of minikv; example_test.go is a complete program.
// The module has no public address, so name a copy of it:
//
//	go mod edit -require=minikv@v0.0.0 -replace=minikv=/path/to/minikv
//
// Without a coordinator nothing is collected (the collector rests until Start): a blob stays until
// Delete, and Commit and Abort are hints without effect. After an error of ReadAt nothing in the
// buffer counts. KindOf tells errors apart. One process can open a folder at a time.
//
// Invariants:
//
//  1. A blob is dropped only on the leader's word: a Delete, or the answer "no such run" (or not one of its blobs) given at or
//     after the entry that moved the horizon above the blob's epoch. Before it is dropped, prepares of such epochs are refused.
//  2. Dying and alive blobs are left alone; alive ones that seemed undecided are committed here.
//  3. No answer, no deed: a leader that is not there delays the collector and nothing else.
//  4. What a move has left behind is forgotten (Evict) on the leader's word that this volume is no replica of its shard, once it is
//     older than the horizon of that answer (or committed, on a disk that is short of space), and only while the volume has not heard of a later epoch of that shard.
//     A piece is forgotten only after the member of its slot has answered that it has it good.
//
// # Blobs in doubt
//
// The collector asks about blobs that stay prepared for two epochs. The answer is a linearizable
// read that includes the horizon. The blob's run
//
//	is alive and has the blob                      it is marked as committed: the hint was lost
//	is alive without the blob                      as if there were no run
//	is dying                                       it waits for the deletion queue
//	does not exist, epoch at or above the horizon  it waits: the decision may be on its way
//	does not exist, epoch below the horizon        it is dropped, durably
//
// "Does not exist" stays true: from the horizon's entry on, every older write is refused. So a blob
// below the horizon without a run never gets one, however late the volume acts on the answer. A
// request keeps its first epoch and ends after 24 hours at most.
package volume

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"minikv/internal/object"
	"minikv/internal/pace"
	"minikv/internal/tracing"
	"minikv/volume/store"
)

// Runs answers for the leader's metadata.
type Runs interface {
	// RunStates tells the state of each run, in order, and the fencing horizon, both of one moment at
	// or after the entry that set that horizon. No bases: the horizon alone.
	RunStates(ctx context.Context, bases []object.RunBase) (states []object.RunState, horizon uint64, err error)
}

// Config of a volume. Zero values mean the defaults in brackets.
type Config struct {
	Store        store.Options
	CollectEvery time.Duration // between rounds of the collector [30 s]
	// RelearnAfter is the age in epochs from which a blob that is not committed here is asked about:
	// its hint was lost. [2]
	RelearnAfter uint64
}

// Server is an open volume. Its methods are those of the store, and may be called concurrently.
type Server struct {
	*store.Store
	cfg Config

	mu      sync.Mutex
	cancel  context.CancelFunc // of the collector, while it runs
	stopped chan struct{}

	totals  totals
	inDoubt atomic.Pointer[InDoubt] // nil: not counted yet
	fences  fences

	sweepMu     pace.Mutex    // guards below
	sweepCursor object.BlobID // committed blobs up to here were asked about in this sweep
}

// Open opens the volume in dir, or makes one; see store.Open. The collector rests until Start.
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

// Shards tells the volume how many shards there are, so that it counts the prepares of each.
func (s *Server) Shards(n uint32) error {
	_, err := s.fences.setShardCount(n)
	return err
}

// Prepare is that of the store, unless the blob's shard has moved on (Fence): errs.StaleShardEpoch.
func (s *Server) Prepare(ctx context.Context, id object.BlobID, ep object.Epochs, data [][]byte) (durable bool, err error) {
	ctx, span := tracing.Start(ctx, "volume.prepare")
	defer func() { span.End(err) }()
	if id.Code().Valid() && s.fences.byShard.Load() != nil { // in a cluster, this is a piece
		if err := s.RaiseFormat(); err != nil {
			return false, err
		}
	}
	end, err := s.fences.begin(id, ep.Shard)
	if err != nil {
		return false, err
	}
	defer end()
	return s.Store.Prepare(ctx, id, ep, data)
}

// PrepareMany is that of the store, unless the shard of a blob has moved on: errs.StaleShardEpoch.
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
	return s.Store.PrepareMany(ctx, ids, epochs, data)
}

// Start lets the collector run, until Stop, and ask runs.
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

// Stop ends the collector and waits for it. Without a Start it does nothing.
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
