package simulator

import (
	"encoding/xml"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/vfs"
)

// excuses lists the documented kinds of loss that the next audit accepts.
type excuses struct {
	// data is set if more was destroyed than the store promises to survive, so that objects may be
	// unreadable.
	data bool
	// onlyCopy is set if the damage may have hit the only copy of some metadata.
	onlyCopy bool
	// metadata is set if the operator has accepted a loss of metadata, so that objects may be outdated
	// or missing.
	metadata bool
	// restored is set if the metadata was restored, which discards the soft delete history and
	// invalidates positions in change feeds.
	restored bool
	// homeRolledBack is set if the home site, including its change feeds, was reverted to an earlier
	// state.
	homeRolledBack bool
	// sitesDiverged is set if one site has lost writes that the other site may still have.
	sitesDiverged bool
	// suspects lists the objects, as BUCKET/KEY, that restore --from-coordinator has reported as
	// possibly containing older data.
	suspects []string
}

// settleTime is how long after the last fault a write that got no response may still take effect.
const settleTime = 30 * time.Second

// recoverAndAudit has the operator make all sites healthy, and then compares them with the model.
// The comparison begins at least settleTime after faultsEnded.
func (s *sim) recoverAndAudit(faultsEnded time.Time) {
	for _, st := range s.sites() {
		st.recover(s.excused.data)
	}
	time.Sleep(time.Until(faultsEnded.Add(settleTime)))
	s.logf("audit", "begins, with the excuses %+v", s.excused)
	s.resumeIfRestored()
	// Repairing the damage may lose metadata, so it must happen before the objects are compared.
	if s.excused.onlyCopy {
		// Repair explicitly, because the background scrub may take a month to find the damage.
		s.home.minikv("verify", "--deep", "--repair")
		s.home.recover(true)
	}
	for _, b := range s.buckets {
		b.auditObjects()
	}
	for _, st := range s.sites() {
		st.auditSavedWrites()
	}
	hasLostData := slices.ContainsFunc(s.buckets, func(b *bucket) bool { return len(b.lost) > 0 })
	if s.plan.has(repoBackups) && hasLostData && !s.excused.onlyCopy {
		s.auditBackupAfterLoss()
	}
	if s.excused.data {
		s.deleteLostObjects()
	}
	if s.movesPaused.Swap(false) {
		s.home.mustRun("rebalance", "resume")
	}
	s.auditConversion()
	for _, st := range s.sites() {
		st.recover(false)
	}
	s.resumeIfRestored() // giving up lost volumes restores the metadata
	s.auditUploadExpiry()
	for _, b := range s.buckets {
		b.auditDerivedState()
	}
	if s.plan.has(signIn) {
		s.auditPeople()
		s.auditTeam()
	}
	s.auditReports()
	s.noteStages(false)
	if s.plan.has(repoBackups) {
		s.home.repository.audit()
	}
	s.count("total: audits")
	s.excused, s.dataWasDestroyed, s.changesWereLost = excuses{}, false, false
	s.spaceRanOut.Store(s.plan.has(nearlyFull))
	s.diskWasFull.Store(false)
	for _, m := range s.home.all() {
		m.wiped = false
	}
}

// resumeIfRestored ends the pause of a home site whose metadata was restored.
func (s *sim) resumeIfRestored() {
	if s.excused.restored {
		s.home.mustRun("resume", "--yes", s.discardMovedFlag())
		s.historyWasCut.Store(true)
	}
}

// auditExport ends the run of a store that has lost parts of its only copy of the metadata. The
// manual advises exporting such a store to a new one, so the only requirement is that reads return
// no wrong data. The objects in excuses.suspects are exempt.
func (s *sim) auditExport() {
	s.count("outcome: the store must be exported")
	time.Sleep(settleTime)
	for _, b := range s.buckets {
		for key, serials := range b.possibleSerials {
			if r := s.home.read(http.MethodGet, b.name+"/"+key); r.ok() && !b.isSuspect(key) {
				b.checkBytes(key, r, 0)
				if !slices.Contains(serials, r.serial()) {
					b.failf("%s has #%d, which was never written to it", key, r.serial())
				}
			}
		}
	}
	s.finish("")
}

func (b *bucket) isSuspect(key string) bool {
	return slices.Contains(b.excused.suspects, b.name+"/"+key)
}

// keyVersion is a version together with the key of its object.
type keyVersion struct {
	key string
	version
}

// observe reads all versions in the bucket at site st and verifies their data. It returns all
// versions in shown, and those whose data cannot be read also in unreadable.
func (b *bucket) observe(st *site) (shown state, unreadable []keyVersion) {
	shown = state{}
	for _, l := range st.listVersions(b.name) {
		if strings.HasPrefix(l.Key, expiringPrefix) {
			continue
		}
		if l.IsLatest != (len(shown[l.Key]) == 0) {
			b.failf("the listing has a wrong IsLatest for %+v", l)
		}
		v, readable := version{id: l.VersionID}, true
		if !l.marker() {
			v, readable = b.readVersion(st, l)
		}
		shown[l.Key] = append(shown[l.Key], v)
		if !readable {
			unreadable = append(unreadable, keyVersion{l.Key, v})
		}
	}
	return shown, unreadable
}

func (b *bucket) readVersion(st *site, l listedVersion) (v version, readable bool) {
	target := b.name + "/" + l.Key + "?versionId=" + l.VersionID
	r := st.read(http.MethodGet, target)
	if readable = r.ok(); readable {
		b.checkBytes(target, r, 0)
	} else {
		b.logf("audit", "GET %s: %s", target, r)
		if r.failed() {
			r = st.read(http.MethodHead, target)
		}
	}
	if !r.ok() || l.Size != b.contents[r.serial()].size {
		b.failf("%s lists %s with %d bytes, but a read gets %s with #%d", st.name, target, l.Size, r, r.serial())
	}
	v = r.version(l.VersionID)
	if count := r.header.Get("x-amz-tagging-count"); count != "" || !readable {
		var tags struct {
			Value string `xml:"TagSet>Tag>Value"`
		}
		b.must(xml.Unmarshal(st.mustSend(request{method: http.MethodGet, target: target + "&tagging"}).body, &tags), "parsing tags")
		v.tag = tags.Value
	}
	b.count("checked: versions")
	return v, readable
}

// auditObjects checks that no acknowledged write was lost and no deleted object has reappeared,
// unless the excuses allow it.
func (b *bucket) auditObjects() {
	b.paused = false
	if b.paired {
		b.findPrimary()
	}
	if b.modeInDoubt {
		b.setVersioning(b.mode)
	}
	b.settleRestore()
	b.settleImports()
	b.settleFolder()
	if len(b.excused.suspects) > 0 {
		b.removeWhere(b.isSuspect)
	}
	shown, unreadable := b.observe(b.primary)
	if b.excused.metadata {
		b.must(b.checkEverWritten(shown), "bucket "+b.name)
		b.adopt(shown)
	} else if err := b.reconcile(shown); err != nil {
		b.failf("%v", err)
	}
	for _, lost := range unreadable {
		if !b.excused.data || b.mayBeLost != nil && !b.mayBeLost[lost.serial] {
			b.failf("%s %v cannot be read", lost.key, lost.version)
		}
	}
	b.lost, b.mayBeLost = unreadable, nil
	b.abortUploads()
}

func (b *bucket) abortUploads() {
	var open struct {
		Uploads []struct{ Key, UploadId string } `xml:"Upload"`
	}
	b.must(xml.Unmarshal(b.primary.mustSend(request{method: http.MethodGet, target: b.name + "?uploads"}).body, &open), "parsing a listing")
	for _, u := range open.Uploads {
		b.primary.mustSend(request{method: http.MethodDelete, target: b.name + "/" + u.Key + "?uploadId=" + u.UploadId})
	}
}

// checkVerifyNames checks that minikv verify has failed, and has named an object that was
// unreadable at st, unless the repair has since taken it from the backup repository.
func (b *bucket) checkVerifyNames(st *site, report commandResult, lost keyVersion) {
	if report.code != 0 && strings.Contains(report.out, fmt.Sprintf("%q of bucket %s", lost.key, b.name)) {
		b.count("outcome: verify names a lost object")
		return
	}
	target := b.name + "/" + lost.key + "?versionId=" + lost.id
	r := st.read(http.MethodGet, target)
	if !r.ok() || !b.plan.has(repoBackups) {
		b.failf("%s %v cannot be read, but verify does not name it", lost.key, lost.version)
	}
	b.checkBytes(target, r, 0)
}

// deleteLostObjects checks that minikv verify names each unreadable object. It then deletes these
// objects and purges the snapshots and the soft delete history, as minikv status advises.
func (s *sim) deleteLostObjects() {
	if s.excused.restored {
		// An object is named as refused only after a verify has found its missing replica, and the
		// repair has tried twice.
		s.home.minikv("verify", "--deep")
		time.Sleep(2 * time.Minute)
	}
	report := s.home.minikv("verify", "--deep")
	for _, b := range s.buckets {
		for _, lost := range b.lost {
			b.checkVerifyNames(b.primary, report, lost)
			b.remove(lost.key, lost.version)
			b.set(lost.key, b.keys[lost.key].without(lost.id))
		}
		for _, key := range keysOf(b.keys) {
			name := fmt.Sprintf("%q of bucket %s", key, b.name)
			if strings.Contains(report.out, "refused: object "+name) || strings.Contains(report.out, "refused: version of "+name) {
				s.count("outcome: verify names an object that cannot be repaired")
				b.removeWhere(func(other string) bool { return other == key })
				b.set(key, nil)
			}
		}
		if b.primary != s.home {
			b.repairStandby()
		}
		b.removeSnapshots()
		b.past.moments = nil
		b.removeAll(expiringPrefix)
	}
	(&bucket{sim: s, name: restBucket, primary: s.home}).removeAll("")
	s.home.mustRun("undo", "purge", "--all", "--yes")
	s.historyWasCut.Store(true)
	// The remote buckets may still have the objects that were lost here.
	s.excused.sitesDiverged = true
}

// remove deletes a version, even if a legal hold or a retention period protects it.
func (b *bucket) remove(key string, v version) {
	q := request{method: http.MethodDelete, target: b.name + "/" + key + "?versionId=" + v.id}
	if b.lockable {
		q.header = []string{"x-amz-bypass-governance-retention", "true"}
	}
	if v.hold {
		v.hold = false
		b.primary.mustSend(b.holdRequest(key, v))
	}
	b.primary.mustSend(q)
}

// removeAll deletes all versions of the keys that begin with prefix.
func (b *bucket) removeAll(prefix string) {
	b.removeWhere(func(key string) bool { return strings.HasPrefix(key, prefix) })
}

func (b *bucket) removeWhere(chosen func(key string) bool) {
	for _, l := range b.primary.listVersions(b.name) {
		if chosen(l.Key) {
			b.remove(l.Key, version{id: l.VersionID, hold: b.lockable && !l.marker()})
		}
	}
}

func (b *bucket) removeSnapshots() {
	for _, snapshot := range mustCall(b.primary, ops.SnapshotList, &ops.SnapshotListRequest{Bucket: b.name}).Snapshots {
		mustCall(b.primary, ops.SnapshotRemove, &ops.SnapshotRequest{Bucket: b.name, Name: snapshot.Name})
	}
}

// auditDerivedState checks the state that is derived from a bucket's objects: its history,
// lifecycle expiry, its remote or standby bucket, and its change feed.
func (b *bucket) auditDerivedState() {
	e := b.excused
	if e.restored {
		b.forgetTimes()
	}
	b.auditPast()
	if b.expires {
		b.auditExpiry()
	}
	if b.replicated && (e.restored || e.sitesDiverged || b.changesWereLost) {
		b.primary.mustRun("replicate", "resync", b.name, "--delete", "--yes")
	}
	if b.replicated {
		b.auditRemote()
	}
	if b.paired {
		b.auditPair()
	}
	if !e.data && !e.restored && !e.homeRolledBack {
		b.auditFeed()
		return
	}
	b.skipFeed()
}

// auditExpiry waits until the lifecycle rule has deleted all objects under expiringPrefix.
func (b *bucket) auditExpiry() {
	// Objects that were written while a clock was ahead expire late, so delete them directly.
	if b.clocksJump() {
		b.removeAll(expiringPrefix)
	}
	b.eventually(10*lifecycleDay, func() error {
		if keys, r := b.primary.listKeys(b.name, expiringPrefix); !r.ok() || len(keys) > 0 {
			return fmt.Errorf("%s: %v do not expire: %s", b.name, keys, r)
		}
		return nil
	})
	b.add("checked: expirations", len(b.expiring))
	clear(b.expiring)
}

// auditUsage compares the reported usage of each bucket with the model, and the usage of the
// account with the sum over its buckets.
func (s *sim) auditUsage() {
	type amount struct{ Objects, Bytes uint64 }
	var usage struct {
		Account amount
		Buckets []struct {
			BucketName string
			amount
		}
	}
	s.home.mustParse(&usage, "usage")
	byName, sum := map[string]amount{}, amount{}
	for _, u := range usage.Buckets {
		byName[u.BucketName], sum = u.amount, amount{sum.Objects + u.Objects, sum.Bytes + u.Bytes}
	}
	if usage.Account != sum {
		s.failf("the account's usage is %+v, but that of its buckets is %+v", usage.Account, sum)
	}
	for _, b := range s.buckets {
		if objects, bytes := b.usage(); byName[b.name] != (amount{objects, bytes}) || b.hasQuota && objects > quotaObjects {
			b.failf("the usage is %+v, but there are %d objects with %d bytes", byName[b.name], objects, bytes)
		}
	}
}

// auditReports checks the usage, redundancy and metadata agreement that the healthy sites report.
// It also records which disks of the home site are in use, for later faults.
func (s *sim) auditReports() {
	s.auditUsage()
	for _, st := range s.sites() {
		st.auditMissingRows()
		st.auditRedundancy()
		st.auditAgreement()
		if st.disksDisturbed.Load() {
			st.wasHarmed.Store(true)
		}
		st.disksDisturbed.Store(false)
	}
	disks := mustCall(s.home, ops.DiskList, nil).Disks
	s.inUse, s.withMetadata = nil, nil
	for _, d := range disks {
		if d.Number != 0 && d.Health == ops.DiskUp {
			s.inUse = append(s.inUse, s.diskOf(d))
		}
		if d.Metadata {
			s.withMetadata = append(s.withMetadata, s.diskOf(d))
		}
	}
	s.auditDamage()
	maps.DeleteFunc(s.images, func(d *disk, _ *vfs.Mem) bool { return !slices.Contains(s.inUse, d) })
}

// diskOf returns the simulated disk for an entry in the disk list of the home site.
func (s *sim) diskOf(listed ops.Disk) *disk { return s.home.machineOf(listed.Node).diskAt(listed.Path) }

// auditRedundancy checks that every replica and erasure-coded piece is present and intact. The
// first minikv verify may fail: it acts as the scrub, because the store cannot know of damage until
// it has read the data.
func (st *site) auditRedundancy() {
	if first := st.minikv("verify", "--deep"); first.code != 0 {
		st.count("outcome: verify finds something in a healthy store")
		st.recover(false)
		st.must(st.minikv("verify", "--deep").failure(), "verify at the healthy site "+st.name)
	}
	st.auditPools()
}

// auditPools checks that every pool is whole. minikv pool list counts late replicas as missing,
// while the status overlooks them for a bounded time. So the check waits, but only while the status
// reports such replicas, and only for that time.
func (st *site) auditPools() {
	limit := object.LateReplicaWait + 5*time.Second // the requests of a poll take time too
	if st.clocksJump() {
		limit += object.LateReplicaWait
	}
	var degraded []ops.Pool
	waited := false
	st.eventually(limit, func() error {
		// Ask before and after the list, because a replica may arrive or become late in between.
		wasLate := st.hasLateReplicas()
		degraded = st.degradedPools()
		if len(degraded) == 0 || !wasLate && !st.hasLateReplicas() {
			return nil
		}
		waited = true
		return fmt.Errorf("%s still overlooks late replicas, and a pool is not whole: %+v", st.name, degraded)
	})
	// A replica that has not arrived in time degrades the status until it is repaired. So does a lost
	// blob that was deleted, while repair removes its missing rows one volume at a time.
	mayBeDegraded := waited || st.excused.data
	if mayBeDegraded && len(degraded) > 0 {
		st.recover(false)
		degraded = st.degradedPools()
	}
	if len(degraded) > 0 {
		st.failf("%s is healthy, but a pool is not whole: %+v", st.name, degraded)
	}
}

func (st *site) degradedPools() []ops.Pool {
	return filter(mustCall(st, ops.PoolList, nil).Pools, func(p ops.Pool) bool { return p.Present != p.Whole || p.Degraded > 0 })
}

func (st *site) hasLateReplicas() bool {
	damage := mustCall(st, ops.Status, nil).Damage
	return damage != nil && damage.OnTheirWay > 0
}

// auditAgreement waits until the coordinators have compared their metadata and found it equal.
func (st *site) auditAgreement() {
	if !st.clustered() {
		return
	}
	var since uint64
	st.eventually(5*time.Minute, func() error {
		all := mustCall(st, ops.Status, nil).Coordinators
		for _, c := range all {
			if since == 0 {
				since = c.AppliedIndex
			}
			if c.Metadata == "differs" {
				st.failf("the metadata of %s differs: %+v", c.Node, all)
			}
			if c.Metadata != "same" || c.ComparedIndex < since {
				return fmt.Errorf("the coordinators do not compare their metadata: %+v", all)
			}
		}
		return nil
	})
}
