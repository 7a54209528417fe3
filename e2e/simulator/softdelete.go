package simulator

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"minikv/internal/ops"
)

// moment is a point in a bucket's past, with the versions that the bucket had at that point.
type moment struct {
	name     string // a snapshot name, or a time in the format of an alias
	snapshot bool
	noted    time.Time
	keys     state
	unknown  []string // the keys that were in doubt
}

// pastState holds the moments and the point-in-time restores that the model tracks for a bucket.
type pastState struct {
	moments   []moment
	restoring *restoration // a restore whose end the client has not seen, or nil
	jobs      []string     // the IDs of the restores that have ended
}

// restoration is a point-in-time restore of a prefix, with the state that it should produce.
type restoration struct {
	prefix string
	to     state
}

const momentsMax = 4

func restorable(b *bucket) bool { return keepsPast(b) && !b.hasQuota && !b.lockable }

func (b *bucket) currentMoment(name string) moment {
	return moment{name: name, noted: time.Now(), keys: maps.Clone(b.keys), unknown: keysOf(b.inDoubt)}
}

// timedMoment returns a moment that is named by a whole second. It sleeps so that none of the
// client's writes is within a second of that time.
func (b *bucket) timedMoment() moment {
	at := time.Now().Truncate(time.Second).Add(2 * time.Second)
	time.Sleep(time.Until(at) + time.Second)
	return b.currentMoment(at.UTC().Format("20060102t150405z"))
}

func (b *bucket) noteMoment() { b.addMoment(b.timedMoment()) }

func (b *bucket) snapshot() {
	m := b.currentMoment(fmt.Sprint("s", b.rng.Uint32()))
	m.snapshot = true
	for key, c := range m.keys {
		m.keys[key] = c[:1] // a snapshot keeps only the current objects
	}
	_, err := call(b.primary.gateway(), requestMax, ops.SnapshotAdd, &ops.SnapshotRequest{Bucket: b.name, Name: m.name})
	b.logf(b.name, "snapshot %s: %v", m.name, err)
	if err == nil {
		b.addMoment(m)
	}
}

// addMoment adds m to the tracked moments. If there are already momentsMax, it first drops a random
// one.
func (b *bucket) addMoment(m moment) {
	p := &b.past
	if len(p.moments) == momentsMax {
		i := b.rng.IntN(momentsMax)
		if old := p.moments[i]; old.snapshot {
			_, err := call(b.primary.gateway(), requestMax, ops.SnapshotRemove, &ops.SnapshotRequest{Bucket: b.name, Name: old.name})
			b.logf(b.name, "removing the snapshot %s: %v", old.name, err)
		}
		p.moments = slices.Delete(slices.Clone(p.moments), i, i+1)
	}
	p.moments = append(slices.Clip(p.moments), m)
}

// forgetTimes drops the moments that are named by a time, because they depend on the soft delete
// history. It keeps the snapshots.
func (b *bucket) forgetTimes() {
	b.past.moments = filter(b.past.moments, func(m moment) bool { return m.snapshot })
}

func (b *bucket) purge() {
	b.forgetTimes()
	b.historyWasCut.Store(true)
	_, err := call(b.primary.gateway(), requestMax, ops.UndoPurge, &ops.UndoPurgeRequest{Bucket: b.name})
	b.logf(b.name, "purge: %v", err)
	// A purge whose outcome is unknown could still erase moments that the client notes later.
	b.paused = err != nil
}

func (b *bucket) alias(m moment) string { return b.name + "--" + m.name + "-s3alias" }

func (b *bucket) readPast() {
	if len(b.past.moments) > 0 {
		m := pick(b.rng, b.past.moments)
		_ = b.checkAlias(m, pick(b.rng, b.writableKeys())) // a read may fail during faults
	}
}

// checkAlias reads key through the alias of moment m, and compares the result with the model (I20).
// It returns an error only if the read failed and can be retried.
func (b *bucket) checkAlias(m moment, key string) error {
	if slices.Contains(m.unknown, key) {
		return nil
	}
	target := b.alias(m) + "/" + key
	r := b.primary.read(http.MethodGet, target)
	switch {
	case r.failed():
		return fmt.Errorf("GET %s gets %s", target, r)
	case r.code == "NoSuchBucket" && !m.snapshot && b.spaceRanOut.Load():
		b.count("outcome: a full disk has cut the history")
	case r.code == "NoSuchBucket" && b.expired(m):
		b.count("outcome: the period of soft delete has ended")
	case !r.ok() && r.code != "NoSuchKey" || r.serial() != m.keys[key].current():
		b.failf("GET %s gets %s with #%d, but the key had %v", target, r, r.serial(), m.keys[key])
	case r.ok():
		b.checkBytes(target, r, 0)
	}
	return nil
}

// expired reports whether m may be older than the soft delete period.
func (b *bucket) expired(m moment) bool {
	return !m.snapshot && time.Since(m.noted)+2*time.Second >= b.plan.period()
}

// auditPast reads every key as of every tracked moment. If clocks jump, only snapshots are tracked,
// because jumps shift the recorded times of changes. But a clock that was off by farJump must not
// prevent reading as of a new time (I15).
func (b *bucket) auditPast() {
	if keepsPast(b) && b.clocksJump() && slices.Equal(b.plan.jumps, []time.Duration{farJump}) {
		b.put()
		m := b.timedMoment()
		b.eventually(time.Minute, func() error { return b.checkAlias(m, b.pickKey()) })
	}
	for _, m := range b.past.moments {
		for _, key := range keysOf(m.keys, b.keys) {
			b.eventually(time.Minute, func() error { return b.checkAlias(m, key) })
			b.eventually(time.Minute, func() error { return b.checkChangeListed(m, key) })
		}
	}
	if b.spaceRanOut.Load() {
		b.forgetTimes()
	}
}

// checkChangeListed checks that undo/changes names a key that has lost its object since moment m.
// It returns an error only if the request failed and can be retried.
func (b *bucket) checkChangeListed(m moment, key string) error {
	was := m.keys[key].current()
	if m.snapshot || was == 0 || was == b.keys[key].current() || b.inDoubt[key] != nil || slices.Contains(m.unknown, key) {
		return nil
	}
	for q, more := (&ops.ChangeGroupsRequest{Bucket: b.name, Prefix: key}), true; more; more = q.Token != "" {
		a, err := call(b.primary.gateway(), requestMax, ops.UndoChanges, q)
		if err != nil || slices.ContainsFunc(a.Groups, func(g ops.ChangeGroup) bool { return g.Keys[0] == key }) {
			return err
		}
		q.Token = a.Next
	}
	if !b.expired(m) && !b.spaceRanOut.Load() && !b.excused.data {
		b.failf("undo/changes does not name %s, which had %v at %s and has %v", key, m.keys[key], m.name, b.keys[key])
	}
	return nil
}

func anyWithPrefix(keys []string, prefix string) bool {
	return slices.ContainsFunc(keys, func(key string) bool { return strings.HasPrefix(key, prefix) })
}

func (b *bucket) restore() {
	if len(b.past.moments) == 0 {
		return
	}
	if m, prefix := pick(b.rng, b.past.moments), pick(b.rng, prefixes); !anyWithPrefix(m.unknown, prefix) {
		b.runRestore(&ops.RestoreRequest{Bucket: b.name, Prefix: prefix, To: m.name}, m.keys)
	}
}

// simulateKeyTheft notes a moment, sends some legitimate writes, and then uses the stolen access
// key to overwrite and delete the objects under a prefix. It then starts a restore that reverts
// only the changes of that access key.
func (b *bucket) simulateKeyTheft() {
	m, prefix := b.timedMoment(), pick(b.rng, prefixes)
	under := func() []string {
		return filter(b.writableKeys(), func(key string) bool { return strings.HasPrefix(key, prefix) })
	}
	for range b.rng.IntN(12) {
		if keys := under(); len(keys) > 0 {
			b.putAt(pick(b.rng, keys))
		}
	}
	before := b.currentMoment("")
	if anyWithPrefix(append(before.unknown, m.unknown...), prefix) {
		return
	}
	b.creds = b.thief
	for _, key := range under() {
		switch b.rng.IntN(4) {
		case 0:
			b.putAt(key)
		case 1:
			b.deleteAt(key)
		default:
			for _, v := range b.keys[key] {
				if b.mode != unversioned && b.inDoubt[key] == nil {
					b.deleteVersionOf(key, v, false)
				}
			}
		}
	}
	b.creds = root
	b.runRestore(&ops.RestoreRequest{Bucket: b.name, Prefix: prefix, To: m.name, AccessKey: b.thief.accessKey}, before.keys)
}

// runRestore starts a restore and pauses the client. The next audit checks the result in
// settleRestore.
func (b *bucket) runRestore(q *ops.RestoreRequest, to state) {
	if anyWithPrefix(keysOf(b.inDoubt), q.Prefix) {
		return
	}
	b.past.restoring, b.paused = &restoration{q.Prefix, to}, true
	b.noteStage()
	if len(b.past.jobs)%2 == 1 { // the same keys, selected by a filter
		q.Prefix, q.Prefixes = "", []string{q.Prefix, "~unused/"}
	}
	a, err := call(b.primary.gateway(), requestMax, ops.UndoRestore, q)
	b.logf(b.name, "restoring %s%v to %s %s: %+v, %v", q.Prefix, q.Prefixes, q.To, q.AccessKey, a, err)
}

// settleRestore waits for the restore that the client has started, if any, and checks its result
// (I21).
func (b *bucket) settleRestore() {
	r := b.past.restoring
	if r == nil {
		return
	}
	b.past.restoring = nil
	var job *ops.RestoreJob
	b.eventually(5*time.Minute, func() error {
		for _, j := range mustCall(b.primary, ops.UndoJobs, &ops.RestoreJobsRequest{}).Jobs {
			if j.Bucket == b.name && !slices.Contains(b.past.jobs, j.ID) {
				job = &j
				if j.EndedMs == 0 {
					return fmt.Errorf("the restore %+v does not end", j)
				}
			}
		}
		return nil
	})
	if job == nil {
		return // the restore never started, so the bucket must be unchanged
	}
	b.past.jobs = append(slices.Clip(b.past.jobs), job.ID)
	shown, _ := b.observe(b.primary)
	complete := job.State == "done" && !job.Incomplete && job.Counts.Conflicts == 0
	if !complete && !b.spaceRanOut.Load() {
		b.failf("the restore %+v is not complete", job)
	}
	b.count("outcome: a restore has ended")
	for _, key := range keysOf(b.keys, shown, r.to) {
		if !strings.HasPrefix(key, r.prefix) {
			continue
		}
		if complete && !b.excused.data {
			b.checkRestored(key, shown[key], r.to[key])
		}
		b.set(key, shown[key])
	}
}

// checkRestored checks that after a restore, key has the current object of want and has lost no
// version.
func (b *bucket) checkRestored(key string, shown, want chain) {
	if shown.current() != want.current() || want.current() != 0 && shown[0].tag != want[0].tag {
		b.failf("after a restore to %v, %s has %v; it had %v", want, key, shown, b.keys[key])
	}
	for _, v := range slices.Concat(want, b.keys[key]) {
		// The restore may replace the null version, unless that version was noncurrent both at the target
		// moment and before the restore.
		mustSurvive := v.id != nullID || slices.Index(want, v) > 0 && slices.Index(b.keys[key], v) > 0
		if mustSurvive && v.serial != 0 && !slices.ContainsFunc(shown, func(s version) bool { return s.serial == v.serial }) {
			b.failf("after a restore to %v, %s has %v and lacks %v; it had %v", want, key, shown, v, b.keys[key])
		}
	}
}
