package object

// CounterRange is the range of blob counters from First to First+Count-1 in a run.
type CounterRange struct {
	First, Count uint32
	Pool         uint8 // 0 for replicated blobs, otherwise the Code of the stripes
}

// Contains reports whether a blob or piece is in the range. id must belong to the range's run.
func (r CounterRange) Contains(id BlobID) bool {
	return id.Pool() == r.Pool && id.Counter()-r.First < r.Count
}

// RunLife is the liveness of a run according to the leader's metadata.
type RunLife uint8

// The liveness states of a run. Without an explicit deletion, a volume may drop a blob only if its
// run is RunNone and the blob is older than the horizon.
const (
	RunNone  RunLife = 0 // has no row: never published, or its deletion is complete
	RunDying RunLife = 1 // queued for deletion
	RunAlive RunLife = 2 // has at least one reference
)

func (l RunLife) String() string {
	switch l {
	case RunDying:
		return "dying"
	case RunAlive:
		return "alive"
	}
	return "none"
}

// RunState is the leader's response to a query about one run.
type RunState struct {
	Life   RunLife
	Ranges []CounterRange // the run's blobs; the writer abandoned all other counters
}

// Of returns the liveness of a blob or piece that has the run's base id. That is the liveness of
// the run, or RunNone if the id is not in Ranges.
func (s RunState) Of(id BlobID) RunLife {
	for _, r := range s.Ranges {
		if r.Contains(id) {
			return s.Life
		}
	}
	return RunNone
}
