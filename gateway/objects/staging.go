package objects

import (
	"sync/atomic"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Staging says which small objects are acknowledged from the Raft log and moved to volumes later.
// It has no effect below the format level object.LevelWorkers. The zero value stages nothing.
type Staging struct {
	// NewStores turns staging on in stores that were created at that level, AllStores in all.
	NewStores, AllStores bool
	// Max is the size of the largest staged object, at most object.InlineMax.
	Max int
	// InlineMax is that of Options while staging is on, if it is larger: smaller objects are not
	// worth a move.
	InlineMax int
	// BacklogBytes is how much may wait for its move. Above it, objects go to volumes at once.
	BacklogBytes uint64
}

// On reports whether objects are staged in a store.
func (s Staging) On(c *metapb.ClusterRow) bool {
	return s.AllStores && c.GetLevel() >= object.LevelWorkers || s.NewStores && c.GetCreatedLevel() >= object.LevelWorkers
}

// staging decides where the bytes of small objects go.
type staging struct {
	Staging
	// backlogBytes is the staged bytes of the whole store, as of the last answer that had them. Each
	// write that stages an object gets one, so the backlog exceeds its limit only by the requests
	// that are running.
	backlogBytes atomic.Uint64
	// volumesFull is set from a write that the volumes have refused for lack of space until one
	// that they take. Meanwhile small objects go to volumes, too, and get the same answer (I11).
	volumesFull atomic.Bool
}

// inlineLimits returns the size of the largest body that stays in the metadata for good, and of the
// largest that goes there at all.
func (o *Objects) inlineLimits() (keep, most int) {
	s := &o.staging
	keep = o.inline.currentMax(o.meta)
	if !s.On(o.meta.Layout().GetCluster()) || s.volumesFull.Load() {
		return keep, keep
	}
	keep = max(keep, min(s.InlineMax, object.InlineMax))
	if s.backlogged() {
		return keep, keep
	}
	return keep, max(keep, min(s.Max, object.InlineMax))
}

func (s *staging) backlogged() bool {
	return s.BacklogBytes > 0 && s.backlogBytes.Load() >= s.BacklogBytes
}

// recordResult takes the result of a command.
func (s *staging) recordResult(res *metapb.Result) {
	if n := res.GetStagedBytes(); n > 0 {
		s.backlogBytes.Store(n)
	}
}

// recordVolumeWrite takes the outcome of a write to volumes.
func (s *staging) recordVolumeWrite(err error) {
	if full := errs.Is(err, errs.StorageFull); (full || err == nil) && s.volumesFull.Load() != full {
		s.volumesFull.Store(full)
	}
}
