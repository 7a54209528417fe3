package object

// CounterRange is the counters First up to First+Count-1 of a run's blobs.
type CounterRange struct {
	First, Count uint32
	Pool         uint8 // 0: the blobs are replicated; else they are stripes with this Code
}

// Contains reports whether a blob or piece of the range's run is in the range.
func (r CounterRange) Contains(id BlobID) bool {
	return id.Pool() == r.Pool && id.Counter()-r.First < r.Count
}

// RunLife is what the leader says of a run.
type RunLife uint8

// The lives of a run. Only bytes of a RunNone older than the horizon may be dropped without a
// deletion.
const (
	RunNone  RunLife = 0 // no row: never published, or deleted and confirmed
	RunDying RunLife = 1 // queued for deletion
	RunAlive RunLife = 2 // referred to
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

// RunState is the leader's answer about one run.
type RunState struct {
	Life   RunLife
	Ranges []CounterRange // the blobs that belong to it; others were given up by their writer
}

// Of is the life of a blob or piece with the run's base: that of the run, or none if the run does
// not name it.
func (s RunState) Of(id BlobID) RunLife {
	for _, r := range s.Ranges {
		if r.Contains(id) {
			return s.Life
		}
	}
	return RunNone
}
