package store

import (
	"context"
	"sync/atomic"
	"time"

	"minikv/internal/errs"
	"minikv/internal/storage/space"
	"minikv/internal/throttle"
)

// Surroundings tells a volume what the rest of its store knows about space.
type Surroundings interface {
	// Freeing returns the bytes that the leader is about to delete because writes need space.
	Freeing() int64
	// RoomElsewhere reports whether other volumes have much more room, so that writes should go there
	// instead of waiting for this one.
	RoomElsewhere() bool
	// MissingBallast returns the bytes that a coordinator on the same disk needs for its ballast. It
	// must not block.
	MissingBallast() int64
	// Reserve returns the reserve of that coordinator on a disk of total bytes. It must not block.
	Reserve(total int64) int64
}

const (
	admissionPoll = 5 * time.Millisecond
	// abortTime is how long the aborts of a refused upload may take to arrive and to free its space.
	abortTime = 500 * time.Millisecond
)

// admission makes prepares wait, in the order of their arrival, while space is about to be freed.
type admission struct {
	running atomic.Int64 // bytes of the admitted prepares
	waiting atomic.Int64 // bytes of the waiting prepares
	// retriedAt is when a waiting prepare last measured the disk and found too little room.
	retriedAt atomic.Pointer[time.Time]

	// turn is held by the first waiting prepare, and guards the following fields.
	turn      throttle.Mutex
	returned  int64     // counters.returned when it was last seen
	lacked    bool      // the last prepare that was tried had no room
	freedAt   time.Time // when space was last freed, or the shortage began
	refusedAt time.Time // when a prepare last made the volume full
	shortAt   time.Time // when a prepare last had to leave the fast path
}

// awaitRoom waits until n bytes fit on the disk. It returns errs.SlowDown if freeing them takes too
// long. If they cannot be freed, it marks the volume as full. After a nil result, the caller must
// subtract n from admission.running when its write has ended.
func (st *Store) awaitRoom(ctx context.Context, n int64) error {
	a, d := &st.admission, st.lastDisk()
	fits := a.running.Add(n) <= d.room-d.margin()
	if fits && !st.lacksSpace() {
		return nil
	}
	if st.o.Space == nil || ctx.Value(intoReserve{}) != nil {
		return nil
	}
	a.running.Add(-n)
	a.waiting.Add(n)
	defer a.waiting.Add(-n)
	deadline := time.Now().Add(space.WaitMax)
	a.turn.Lock()
	defer a.turn.Unlock()
	for {
		if st.closing.Load() {
			return errClosed
		}
		done, err := st.tryAdmission(n, time.Now().After(deadline))
		if err != nil {
			return err
		}
		if done {
			a.running.Add(n)
			return nil
		}
		a.retriedAt.Store(new(time.Now()))
		st.janitor.wakeUp()
		if err := throttle.Sleep(ctx, admissionPoll); err != nil {
			return err
		}
	}
}

// tryAdmission reports whether a prepare of n bytes has finished waiting. The caller must hold
// admission.turn.
func (st *Store) tryAdmission(n int64, late bool) (done bool, err error) {
	// These are read before the disk, so that bytes in transit are counted twice, and never missed.
	running := st.admission.running.Load()
	var coming int64
	paused := st.freeing.paused()
	if !paused && !st.o.Space.RoomElsewhere() {
		coming = st.o.Space.Freeing() + st.reclaimable(noSpaceDeadRatio)
	}
	if err := st.checkSpace(); err != nil {
		return false, err
	}
	d, full := st.lastDisk(), st.full.Load()
	lacking := max(n, d.Write) - d.room
	st.admission.noteRoom(lacking <= 0)
	fits := !full && running+lacking <= 0
	if fits && running+lacking+d.margin() <= 0 {
		return true, nil
	}
	recent := st.admission.freedRecently(st.counters.returned.Load()) && !paused
	elsewhere := st.o.Space.RoomElsewhere()
	if fits { // in the margin, which is left free only while enough space keeps coming
		return late || elsewhere || !recent || coming < lacking+d.margin(), nil
	}
	behindOthers := !full && lacking <= 0
	expected := behindOthers || (!elsewhere && coming >= max(lacking, 1))
	if expected && late {
		return false, errs.E("store.Prepare", errs.SlowDown, "the disk of this volume is almost full, and space is still being freed")
	}
	noneRefused := d.Write == 0
	leaderMayNotKnow := noneRefused && recent && !elsewhere && !late
	abortsMayCome := full && !elsewhere && time.Since(st.admission.refusedAt) < abortTime
	if expected || leaderMayNotKnow || abortsMayCome {
		return false, nil
	}
	if !full {
		st.admission.refusedAt = time.Now()
	}
	st.markFull(n)
	return true, nil
}

// awaitsRoom returns Stats.AwaitsRoom.
func (a *admission) awaitsRoom() bool {
	at := a.retriedAt.Load()
	return at != nil && a.waiting.Load() > 0 && time.Since(*at) < space.NoticeTime
}

// noteRoom counts the end of a lack of room as freed space. A coordinator on the same disk frees
// space that counters.returned does not show.
func (a *admission) noteRoom(hasRoom bool) {
	if a.lacked && hasRoom {
		a.freedAt = time.Now()
	}
	a.lacked = !hasRoom
}

// freedRecently reports whether space was freed, or the shortage began, within space.NoticeTime.
func (a *admission) freedRecently(returned int64) bool {
	now := time.Now()
	if returned != a.returned || now.Sub(a.shortAt) > space.NoticeTime {
		a.returned, a.freedAt = returned, now
	}
	a.shortAt = now
	return now.Sub(a.freedAt) < space.NoticeTime
}

// markFull makes the volume refuse all prepares until one of n bytes would fit.
func (st *Store) markFull(n int64) {
	st.disk.mu.Lock()
	defer st.disk.mu.Unlock()
	st.disk.refused = max(st.disk.refused, n)
	d := *st.lastDisk()
	st.publishDisk(&d)
}
