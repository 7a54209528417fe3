package volume

import (
	"context"
	"sync"
	"sync/atomic"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/storage/layout"
)

// fences tracks, for each shard, the highest shard epoch that this volume has seen and the prepares
// that are running. Refusing prepares of older epochs keeps new blobs from arriving after a move
// has listed the blobs to copy.
//
// The state is kept only in memory, so a restarted volume accepts older prepares until it sees the
// newer epoch again. No guarantee depends on it, because the decision of a write checks the shard's
// epoch in the metadata.
type fences struct {
	byShard atomic.Pointer[[]*fence] // indexed by shard; nil until the number of shards is known
	mu      sync.Mutex               // held to initialize byShard

	slots sync.Map // maps an erasure-coding slot to its *fence, created on first use
}

type fence struct {
	mu      sync.Mutex
	epoch   uint64
	running map[uint64]int // number of running prepares for each epoch
	ended   chan struct{}  // closed when a prepare ends; nil unless raise is waiting
}

// setShardCount creates the fences for the given number of shards on its first call, and returns
// them. It returns errs.Conflict if a later call passes another number.
func (f *fences) setShardCount(shards uint32) ([]*fence, error) {
	if shards == 0 || shards > object.ShardsMax {
		return nil, errs.E("volume.Fence", errs.Invalid, "%d shards", shards)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if all := f.byShard.Load(); all != nil {
		if len(*all) != int(shards) {
			return nil, errs.E("volume.Fence", errs.Conflict, "%d shards; there were %d", shards, len(*all))
		}
		return *all, nil
	}
	all := make([]*fence, shards)
	for i := range all {
		all[i] = &fence{running: map[uint64]int{}}
	}
	f.byShard.Store(&all)
	return all, nil
}

// at returns the fence of a shard or erasure-coding slot, or nil if the number is invalid. all
// holds the fences of the replicated shards (pool 0).
func (f *fences) at(all []*fence, shard uint32) *fence {
	if int(shard) < len(all) {
		return all[shard]
	}
	if !layout.ValidSlot(shard) {
		return nil
	}
	x, ok := f.slots.Load(shard)
	if !ok {
		x, _ = f.slots.LoadOrStore(shard, &fence{running: map[uint64]int{}})
	}
	return x.(*fence)
}

// begin registers a prepare, or returns errs.StaleShardEpoch if its epoch is older than the
// shard's. The caller must call end when the prepare has finished.
func (f *fences) begin(id object.BlobID, epoch uint64) (end func(), err error) {
	all := f.byShard.Load()
	if all == nil {
		return func() {}, nil
	}
	shard := id.Shard(uint32(len(*all)))
	x := f.at(*all, shard)
	if x == nil {
		return nil, errs.E("volume.Prepare", errs.Invalid, "blob %s belongs to no shard", id)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if epoch < x.epoch {
		return nil, errs.E("volume.Prepare", errs.StaleShardEpoch, "shard %d is at epoch %d, not %d", shard, x.epoch, epoch)
	}
	x.epoch = epoch
	x.running[epoch]++
	return func() { x.done(epoch) }, nil
}

func (x *fence) done(epoch uint64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.running[epoch]--; x.running[epoch] == 0 {
		delete(x.running, epoch)
	}
	if x.ended != nil {
		close(x.ended)
		x.ended = nil
	}
}

// raise refuses further prepares with an epoch below the given one, and waits until the running
// ones have ended.
func (x *fence) raise(ctx context.Context, epoch uint64) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if epoch < x.epoch {
		return errs.E("volume.Fence", errs.StaleShardEpoch, "the shard is at epoch %d, not %d", x.epoch, epoch)
	}
	x.epoch = epoch
	for x.hasOlderPrepares(epoch) {
		if x.ended == nil {
			x.ended = make(chan struct{})
		}
		ended := x.ended
		x.mu.Unlock()
		select {
		case <-ended:
		case <-ctx.Done():
		}
		x.mu.Lock()
		if err := ctx.Err(); err != nil {
			return err
		}
	}
	return nil
}

func (x *fence) hasOlderPrepares(epoch uint64) bool {
	for e := range x.running {
		if e < epoch {
			return true
		}
	}
	return false
}

// runIfIdle calls do while it blocks new prepares of the shard. It returns false without calling do
// if prepares are running or the shard's epoch is later than epoch.
func (x *fence) runIfIdle(epoch uint64, do func() error) (done bool, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.epoch > epoch || len(x.running) > 0 {
		return false, nil
	}
	return true, do()
}

// Fence makes the volume refuse prepares for a shard whose epoch is below the given one, and waits
// until the running ones have ended. It returns errs.StaleShardEpoch if the volume has already seen
// a later epoch.
func (s *Server) Fence(ctx context.Context, shard, shards uint32, epoch uint64) error {
	const op = "volume.Fence"
	all, err := s.fences.setShardCount(shards)
	if err != nil {
		return err
	}
	x := s.fences.at(all, shard)
	if x == nil {
		return errs.E(op, errs.Invalid, "shard %d of %d", shard, shards)
	}
	return errs.Wrap(op, x.raise(ctx, epoch))
}
