package objects

import (
	"sync/atomic"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Staging selects the small objects that are acknowledged from the Raft log and moved to volumes
// later. The zero value stages nothing.
type Staging struct {
	On bool
	// Max is the size of the largest staged object, at most object.InlineMax.
	Max int
	// InlineMax replaces Options.InlineMax while staging is on, if it is larger. Objects up to this
	// size stay inline, because they are not worth moving.
	InlineMax int
	// BacklogBytes limits the staged data that waits to be moved. Above the limit, objects are written
	// directly to volumes. Zero means no limit.
	BacklogBytes uint64
}

// staging holds the state that decides whether small objects are staged or written directly to
// volumes.
type staging struct {
	Staging
	// backlogBytes is the size of the staged data in the whole store, as last reported by the
	// coordinator. Each write that stages an object updates it, so the backlog exceeds its limit only
	// by the requests in flight.
	backlogBytes atomic.Uint64
	// volumesFull is set when the volumes refuse a write for lack of space, and cleared when they
	// accept one. While it is set, nothing is staged, so that small objects get the same 507 as large
	// ones (I11).
	volumesFull atomic.Bool
}

// inlineLimits returns two body sizes: a body of up to keep bytes stays inline permanently, and a
// larger one of up to most bytes is staged.
func (o *Objects) inlineLimits() (keep, most int) {
	s := &o.staging
	keep = o.inlineMax
	if !s.On || s.volumesFull.Load() {
		return keep, keep
	}
	keep = max(keep, min(s.InlineMax, object.InlineMax))
	if s.backlogged() || !o.stagingFits() {
		return keep, keep
	}
	return keep, max(keep, min(s.Max, object.InlineMax))
}

func (s *staging) backlogged() bool {
	return s.BacklogBytes > 0 && s.backlogBytes.Load() >= s.BacklogBytes
}

// recordResult updates the size of the backlog from the result of a command.
func (s *staging) recordResult(res *metapb.Result) {
	if n := res.GetStagedBytes(); n > 0 {
		s.backlogBytes.Store(n)
	}
}

// recordVolumeWrite updates volumesFull from the outcome of a write to the volumes.
func (s *staging) recordVolumeWrite(err error) {
	if full := errs.Is(err, errs.StorageFull); (full || err == nil) && s.volumesFull.Load() != full {
		s.volumesFull.Store(full)
	}
}
