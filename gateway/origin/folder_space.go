package origin

import (
	"context"
	"time"

	"minikv/internal/errs"
	"minikv/internal/minio/miniofolder"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/storage/stripe"
	"minikv/internal/throttle"
)

// size is the amount of data in some keys.
type size struct {
	keys, versions uint64
	bytes          uint64
	small          uint64 // the part of bytes that is assumed to be stored as replicas
	growth         int64  // the sum of folderBucket.growthOf; only a survey sets it
}

const (
	smallBytesMax = 1 << 20
	// versionBytes estimates the space of a version's rows and log entry on each copy of the metadata.
	versionBytes = 1 << 10
)

// sizeOf errs on the safe side for any erasure code.
func sizeOf(k *miniofolder.Key) size {
	s := size{keys: 1}
	for _, v := range k.Versions {
		s.addVersion(v, v.Size, smallBytesMax)
	}
	return s
}

func (s *size) addVersion(v *miniofolder.Version, bytes, codedFrom int64) {
	s.versions++
	if v.Loss != nil {
		return
	}
	s.bytes += uint64(bytes)
	if bytes < codedFrom {
		s.small += uint64(bytes)
	}
}

func (s *size) add(more size) {
	s.keys += more.keys
	s.versions += more.versions
	s.bytes += more.bytes
	s.small += more.small
}

// space keeps copies from filling the disks, which they usually share with MinIO's folder. All
// amounts are raw bytes, with minikv's redundancy.
type space struct {
	admin         ops.Caller
	codedBytesMin int // see FolderOptions

	mu              throttle.Mutex
	measured        time.Time
	usable          int64 // what fits until the store refuses writes
	spare           int64 // what fits while a tenth of each disk stays free; may be negative
	taken, inFlight int64 // reserved since the measurement or running at it, and running at present
	replicas, coded float64
	codedFrom       int64 // the size of the smallest blob that is erasure-coded
	capacity        int64
	volumes         int64
	synced          bool // whether acknowledged writes are durable
	allUp           bool // whether the store has all its disks
	stale           bool // whether a move has freed space since the measurement
}

// measureEvery is how long a measurement of the free space is used. It is repeated earlier when
// copies have taken half of the spare space, and at least measureBytesMin, because costOf leaves
// out the unused ends of segments.
const (
	measureEvery    = time.Second
	measureBytesMin = 4 << 20
)

func (s *space) measure(ctx context.Context) error {
	if time.Since(s.measured) < measureEvery && s.taken-s.inFlight < max(s.spare/2, measureBytesMin) {
		return nil
	}
	pools, err := ops.Call(ctx, s.admin, ops.PoolList, &ops.None{}, nil)
	if err != nil {
		return err
	}
	status, err := ops.Call(ctx, s.admin, ops.Status, &ops.None{}, nil)
	if err != nil {
		return err
	}
	s.measured = time.Now()
	s.stale = false
	s.taken = s.inFlight
	s.replicas = float64(status.Replicas)
	s.synced = status.Fsync == "always"
	for _, p := range pools.Pools {
		if p.Default {
			s.usable, s.coded = int64(float64(p.UsableBytes)*p.Overhead), p.Overhead
			code, _ := object.ParseCode(p.Code) // Without a code, the size does not matter.
			s.codedFrom = int64(max(stripe.BlobMin(code), s.codedBytesMin))
		}
	}
	s.spare = 0 // the free space beyond a tenth of each volume
	s.capacity = 0
	s.volumes = int64(len(status.Volumes))
	s.allUp = true
	for _, v := range status.Volumes {
		s.allUp = s.allUp && v.Up
		if v.Up {
			s.capacity += int64(v.Capacity)
			s.spare += int64(v.Free) - int64(v.Capacity/10)
		}
	}
	s.spare = min(s.spare, s.usable)
	return nil
}

func (s *space) costOf(n size) int64 {
	return int64(float64(n.small+n.versions*versionBytes)*s.replicas + float64(n.bytes-n.small)*s.coded)
}

// missing returns how much more space a copy of n needs to leave a tenth of the disks free. A copy
// that takes at most 1 % of the free space needs none, so a small bucket on a crowded disk moves
// too.
func (s *space) missing(ctx context.Context, n size) (uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.measure(ctx); err != nil || s.costOf(n) <= s.usable/100 {
		return 0, err
	}
	return uint64(max(0, s.costOf(n)+s.taken-s.spare)), nil
}

// isNegligible reports whether n may use the last tenth; see missing.
func (s *space) isNegligible(n size) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.costOf(n) <= s.usable/100
}

// A margin says how much space a copy must leave.
type margin int

const (
	noMargin margin = iota
	// moveMargin is for a copy whose original is removed next. It needs 1 % of the disks to begin, in
	// case a removal frees nothing, as with snapshots. Together, such copies leave half of the free
	// space to clients.
	moveMargin
	tenthMargin // a tenth of the disks
)

// A claim is the space that a copy asks for.
type claim struct {
	size
	margin margin
}

// bearsGrowth reports whether a move of n leaves at least half of the free space.
func (s *space) bearsGrowth(n size) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return n.growth <= s.usable/2
}

// shortfall returns the space that c lacks, which is not positive if c fits.
func (s *space) shortfall(c claim) int64 {
	cost := s.costOf(c.size)
	switch {
	case c.margin == tenthMargin:
		return cost + s.taken - s.spare
	case c.margin == moveMargin && s.inFlight > 0:
		return cost + s.taken - s.usable/2
	case c.margin == moveMargin:
		return max(cost, s.capacity/100) + s.taken - s.usable
	}
	return cost + s.taken - s.usable
}

// lacks returns the space that c lacks.
func (s *space) lacks(ctx context.Context, c claim) (uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.measure(ctx)
	return uint64(max(0, s.shortfall(c))), err
}

// reserve returns errs.StorageFull if c does not fit. The caller calls release when its copy has
// ended.
func (s *space) reserve(ctx context.Context, c claim) (release func(), err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.shortfall(c) > 0 && s.stale {
		s.measured = time.Time{}
	}
	if err := s.measure(ctx); err != nil {
		return nil, err
	}
	cost := s.costOf(c.size)
	if s.shortfall(c) > 0 {
		return nil, errs.E("origin", errs.StorageFull, "the key's versions in MinIO's folder must be copied first, and %s do not fit", ops.BytesText(uint64(cost)))
	}
	s.taken, s.inFlight = s.taken+cost, s.inFlight+cost
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.inFlight -= cost
		s.stale = s.stale || c.margin == moveMargin
	}, nil
}

// isDurable reports whether the store syncs each write, so that the originals are no longer needed.
func (s *space) isDurable() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.synced
}

// checkSafe returns an error unless a copy is as safe as the store can make it.
func (s *space) checkSafe(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch err := s.measure(ctx); {
	case err != nil:
		return err
	case !s.synced:
		return errs.E("origin", errs.Unavailable, "the store does not have fsync always")
	case !s.allUp:
		return errs.E("origin", errs.Unavailable, "a disk of the store is down")
	}
	return nil
}

func (s *space) refresh(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.measure(ctx)
}

// noteFreed makes reserve measure again before it refuses a claim.
func (s *space) noteFreed() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stale = true
}

// forget makes the next call measure again.
func (s *space) forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.measured = time.Time{}
}
