package simulator

import (
	"encoding/xml"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"

	"minikv/internal/ops"
)

// remoteFlags returns the arguments of minikv replicate that select the bucket of the same name at
// another site.
func remoteFlags(at *site) []string {
	return []string{at.balancerURL(), "--remote-access-key", root.accessKey, "--remote-secret-key", root.secretKey, "--allow-unencrypted"}
}

func (s *sim) otherSite(st *site) *site {
	if st == s.home {
		return s.away
	}
	return s.home
}

// pairedBucket returns the bucket that has a standby. The plan must have the standby feature.
func (s *sim) pairedBucket() *bucket {
	return filter(s.buckets, func(b *bucket) bool { return b.paired })[0]
}

// replicationAt returns the state of the bucket's only replication, as site st reports it.
func (b *bucket) replicationAt(st *site) ops.Replication {
	all := mustCall(st, ops.ReplicateStatus, &ops.ReplicationScope{Bucket: b.name}).Replications
	if len(all) != 1 {
		b.failf("%s has %d replications", st.name, len(all))
	}
	return all[0]
}

// switchSites runs a planned switch between the primary and the standby. If the switch fails, the
// client pauses, and the next audit finds out which site is the primary.
func (b *bucket) switchSites() {
	ended := make(chan struct{})
	defer close(ended)
	// A switch takes only milliseconds, so the random faults of a storm would rarely hit it. Inject a
	// fault here instead.
	if b.plan.faults[cutTarget] && b.rng.IntN(2) == 0 {
		time.AfterFunc(time.Duration(b.rng.IntN(100))*time.Millisecond, func() { time.AfterFunc(15*time.Second, b.cutTargets()) })
	} else if b.plan.faults[kill9] && b.stormy.Load() && b.rng.IntN(2) == 0 {
		go b.killWhenLeaving(b.primary, ended)
	}
	result := b.primary.minikv("replicate", "switch", b.name, "--timeout=10s")
	if strings.Contains(result.err, "would be less protected") {
		b.failf("the sites have the same settings, but: %s", result.err)
	}
	if b.paused = result.code != 0; !b.paused {
		b.count("outcome: a planned switch")
		b.primary = b.otherSite(b.primary)
	}
}

// killWhenLeaving kills all nodes of st as soon as the bucket has the role "leaving" there, in
// which it refuses writes during a switch. It does nothing if ended is closed first.
func (b *bucket) killWhenLeaving(st *site, ended <-chan struct{}) {
	for b.roleAt(st) != ops.RoleLeaving {
		select {
		case <-ended:
			return
		case <-time.After(time.Millisecond):
		}
	}
	b.logf("fault", "kill -9 of %s during a switch", st.name)
	for _, m := range st.all() {
		m.kill()
	}
}

// findPrimary waits until one site is the primary and the other is the standby, and sets b.primary.
// It repairs the pair if necessary.
func (b *bucket) findPrimary() {
	b.eventually(5*time.Minute, func() error {
		home, away := b.replicationAt(b.home).Pair, b.replicationAt(b.away).Pair
		switch {
		case home.Role == ops.RolePrimary && away.Role == ops.RoleStandby:
			b.primary = b.home
		case home.Role == ops.RoleStandby && away.Role == ops.RolePrimary:
			b.primary = b.away
		default:
			b.home.repairPair(b)
			b.away.repairPair(b)
			return fmt.Errorf("the pair of %s is stuck: %+v at home, %+v away", b.name, home, away)
		}
		return nil
	})
}

// roleAt returns the role of the bucket at st, or "" if the site does not respond.
func (b *bucket) roleAt(st *site) string {
	a, err := call(st.gateway(), requestMax, ops.ReplicateStatus, &ops.ReplicationScope{Bucket: b.name})
	if err != nil || len(a.Replications) == 0 {
		return ""
	}
	return a.Replications[0].Pair.Role
}

// failOver disconnects the sites from each other, and promotes the standby while the primary still
// accepts writes. Half of the promotions go back to an earlier moment.
func (s *sim) failOver(rng *rand.Rand) {
	b := s.pairedBucket()
	promote := func() { s.away.mustRun("replicate", "promote", b.name, "--consistent=false") }
	if rng.IntN(2) == 0 {
		promote = b.prepareCut()
	} else if s.plan.has(procedures) {
		promote = b.prepareUnattendedFailover(rng)
	}
	defer s.cutTargets()()
	arrived, first := maps.Clone(b.keys), len(b.contents)+1
	b.burst()
	for key, c := range b.keys {
		for _, v := range filter(c, func(v version) bool { return v.serial >= first }) {
			b.unsent = append(b.unsent, keyVersion{key, v})
		}
	}
	b.primary = s.away
	b.adopt(arrived)
	promote()
	b.burst()
	s.excused.sitesDiverged = true
}

// prepareUnattendedFailover lets the pair become idle. promote runs the plain command after some
// faults, and that must neither ask nor set a write aside.
func (b *bucket) prepareUnattendedFailover(rng *rand.Rand) (promote func()) {
	b.awaitInSync()
	time.Sleep(settleTime)
	return func() {
		b.interlude(rng)
		b.away.mustRun("replicate", "promote", b.name)
		b.count(countPromoted)
	}
}

// prepareCut notes the standby's complete index, and then lets it receive further writes. promote
// returns the standby to that index, and checks its objects (I5).
func (b *bucket) prepareCut() (promote func()) {
	b.awaitInSync()
	then := maps.Clone(b.keys)
	var index uint64
	b.eventually(time.Minute, func() error {
		if index = b.replicationAt(b.away).Pair.CompleteIndex; index == 0 {
			return errors.New("the standby has no complete index")
		}
		return nil
	})
	b.burst()
	b.awaitInSync()
	return func() {
		q := &ops.PromoteConsistentRequest{Buckets: []ops.CutMoment{{Bucket: b.name, Index: index}}}
		if a := mustCall(b.away, ops.ReplicatePromoteConsistent, q); len(a.Buckets) != 1 || a.Buckets[0].Index != index {
			b.failf("a promotion to index %d gives %+v", index, a)
		}
		shown, _ := b.observe(b.away)
		for _, key := range keysOf(shown, b.keys) {
			kept := len(shown[key]) >= len(b.keys[key]) && slices.Equal(shown[key][len(shown[key])-len(b.keys[key]):], b.keys[key])
			if !kept || shown[key].current() != then[key].current() {
				b.failf("%s had %v at index %d and %v before the cut, but has %v", key, then[key], index, b.keys[key], shown[key])
			}
		}
		b.count("outcome: a consistent promotion")
		b.adopt(shown)
	}
}

// repairPair does what docs/guides/disaster-recovery.md advises if b has the role "leaving" or
// "diverged" at st.
func (st *site) repairPair(b *bucket) {
	switch b.roleAt(st) {
	case ops.RoleLeaving:
		st.count("recovery: an interrupted switch")
		st.minikv("replicate", "switch", b.name)
	case ops.RoleDiverged:
		st.count("recovery: rejoin")
		if other := st.otherSite(st); b.roleAt(other) == ops.RoleStandby {
			other.minikv("replicate", "promote", b.name, "--consistent=false", "--force")
		}
		st.minikv("replicate", "rejoin", b.name)
	}
}

// auditRemote waits until the replication reports in-sync, and checks that the other site really
// has the bucket's objects (I18, I19).
func (b *bucket) auditRemote() {
	b.awaitInSync()
	other := b.otherSite(b.primary)
	shown, unreadable := b.observe(other)
	if !b.paired && b.removeLateReplicas(shown) {
		shown, unreadable = b.observe(other)
	}
	for _, v := range unreadable {
		if leftover := b.paired && v.locked() && !b.keys[v.key].has(v.id); !leftover || !b.excused.data {
			b.failf("%s cannot read %s %v", other.name, v.key, v.version)
		}
	}
	for _, key := range keysOf(shown, b.keys) {
		want, got := b.keys[key], shown[key]
		if b.paired && b.excused.sitesDiverged {
			got = b.withoutLeftovers(key, got)
		}
		if b.paired && !slices.Equal(want, got) || !got.mirrors(want) {
			b.failf("the replication is in-sync, but %s has %v at %s, and %v at %s", key, want, b.primary.name, got, other.name)
		}
	}
	b.add("checked: replicated keys", len(shown))
}

func (b *bucket) awaitInSync() {
	b.eventually(10*time.Minute, func() error {
		q := &ops.ReplicateWaitRequest{ReplicationScope: ops.ReplicationScope{Bucket: b.name}, TimeoutMs: 30_000}
		if r := mustCall(b.primary, ops.ReplicateWait, q).Replications[0]; r.State != ops.ReplicationInSync {
			return fmt.Errorf("the replication does not catch up: %+v", r)
		}
		return nil
	})
}

// lateArrival is the shortest delay in the network after which a replication request can arrive out
// of order, because its sender has given up on it or another node has taken over the worker.
const lateArrival = 5 * time.Second

// removeLateReplicas deletes the objects that have reappeared in the remote bucket because their
// upload arrived after the delete of their key. S3 has no condition that prevents this, so minikv
// replicate verify must name these keys. removeLateReplicas acts only if no other key differs, and
// reports whether it did.
func (b *bucket) removeLateReplicas(shown state) bool {
	differing := filter(keysOf(shown, b.keys), func(key string) bool { return !shown[key].mirrors(b.keys[key]) })
	if len(differing) == 0 || slices.ContainsFunc(differing, func(key string) bool { return b.keys[key].current() != 0 || !b.arrivedLate(key) }) {
		return false
	}
	report := b.primary.minikv("replicate", "verify", b.name)
	for _, key := range differing {
		if report.code == 0 || !strings.Contains(report.out, key) {
			b.failf("only the remote has %s, but replicate verify does not name it", key)
		}
		b.count("outcome: a late upload brings back a replica")
	}
	b.primary.mustRun("replicate", "resync", b.name, "--delete", "--yes")
	b.awaitInSync()
	return true
}

// arrivedLate reports whether the remote stored its current replica of key at least lateArrival
// after the replica was sent.
func (b *bucket) arrivedLate(key string) bool {
	h := b.away.read(http.MethodHead, b.name+"/"+key).header
	var timeline, index uint64
	var sentMs int64
	_, err := fmt.Sscanf(h.Get("x-amz-meta-minikv-replica-position"), "%x %x %x", &timeline, &index, &sentMs)
	b.must(err, "parsing the position of a replica")
	stored, err := http.ParseTime(h.Get("Last-Modified"))
	b.must(err, "parsing the time of a replica")
	return stored.Sub(time.UnixMilli(sentMs)) >= lateArrival
}

// unlockReplicas deletes the locked replicas of versions that the client has deleted at the source.
// Replication never bypasses an object lock, so it parks such deletes and retries them.
func (b *bucket) unlockReplicas() {
	remote := &bucket{sim: b.sim, model: b.model, name: b.name, primary: b.away, lockable: true}
	here, _ := b.observe(b.primary)
	for _, l := range b.away.listVersions(b.name) {
		// The read may fail, because the replication worker may have deleted the version since the
		// listing.
		r := b.away.read(http.MethodHead, b.name+"/"+l.Key+"?versionId="+l.VersionID)
		v := r.version(l.VersionID)
		if r.ok() && v.locked() && !slices.ContainsFunc(here[l.Key], func(own version) bool { return own.serial == v.serial }) {
			b.count("outcome: a locked replica outlives its source")
			remote.remove(l.Key, v)
		}
	}
	time.Sleep(20 * time.Second) // wait for the worker's next retry
}

// repairStandby resends the data that the home site has lost while it was the standby. A resync
// cannot replace a locked version, so repairStandby deletes such versions at the primary.
func (b *bucket) repairStandby() {
	resync := func() {
		b.primary.mustRun("replicate", "resync", b.name, "--deep")
		b.eventually(10*time.Minute, func() error {
			if r := b.replicationAt(b.primary); r.Scan != nil && r.Scan.EndedMs == 0 {
				return fmt.Errorf("the resync does not end: %+v", r)
			}
			return nil
		})
	}
	resync()
	_, unreadable := b.observe(b.home)
	for _, lost := range unreadable {
		if !lost.locked() {
			b.failf("the standby cannot read %s %v after a resync", lost.key, lost.version)
		}
		if b.keys[lost.key].has(lost.id) {
			b.remove(lost.key, lost.version)
			b.set(lost.key, b.keys[lost.key].without(lost.id))
		}
	}
	resync()
	if _, unreadable = b.observe(b.home); len(unreadable) == 0 {
		return
	}
	// The remaining unreadable versions exist only at the standby, which can delete them only after it
	// has become the primary.
	b.auditRemote()
	b.failBack()
	for _, lost := range unreadable {
		b.remove(lost.key, lost.version)
		b.set(lost.key, b.keys[lost.key].without(lost.id))
	}
}

// withoutLeftovers returns atStandby without the locked versions that only the standby has, and
// adds those to b.leftovers. A rejoin cannot remove such versions, so minikv replicate verify must
// name their key (I19).
func (b *bucket) withoutLeftovers(key string, atStandby chain) chain {
	return filter(atStandby, func(v version) bool {
		if !v.locked() || b.keys[key].has(v.id) {
			return true
		}
		if report := b.primary.minikv("replicate", "verify", b.name); report.code == 0 || !strings.Contains(report.out, key) {
			b.failf("only the standby has %s %v, but replicate verify does not name it", key, v)
		}
		b.count("outcome: a rejoin leaves a locked version")
		b.leftovers = append(b.leftovers, keyVersion{key, v})
		return false
	})
}

// auditPair audits the standby, and makes the home site the primary again. If a rejoin has left
// locked versions at the standby, auditPair switches to that site, and checks that the other site
// then receives these versions.
func (b *bucket) auditPair() {
	for b.auditRemote(); b.primary != b.home || len(b.leftovers) > 0; b.auditRemote() {
		b.failBack()
	}
}

// failBack switches the roles of the two sites. The versions that only the standby had become part
// of the model.
func (b *bucket) failBack() {
	b.primary.mustRun("replicate", "switch", b.name)
	b.findPrimary()
	shown, _ := b.observe(b.primary)
	for _, left := range b.leftovers {
		b.set(left.key, shown[left.key])
	}
	b.leftovers = nil
}

// auditSavedWrites checks that a rejoin has saved the writes that a failover left behind at the old
// primary (I19). It then deletes the buckets that hold the saved writes.
func (st *site) auditSavedWrites() {
	var all struct {
		Names []string `xml:"Buckets>Bucket>Name"`
	}
	st.must(xml.Unmarshal(st.mustSend(request{method: http.MethodGet}).body, &all), "parsing a listing")
	for _, b := range filter(st.buckets, func(b *bucket) bool { return b.paired }) {
		for _, name := range filter(all.Names, func(name string) bool { return strings.HasPrefix(name, b.name+"-diverged-") }) {
			b.unsent = filter(b.unsent, func(v keyVersion) bool {
				target := name + "/" + v.key + "?versionId=" + v.id
				r := st.read(http.MethodGet, target)
				if r.ok() {
					b.checkBytes(target, r, 0)
					b.count("checked: writes that a rejoin has saved")
				}
				return r.serial() != v.serial
			})
			(&bucket{sim: st.sim, name: name, primary: st}).removeAll("")
			st.mustSend(request{method: http.MethodDelete, target: name})
		}
		if len(b.unsent) > 0 {
			b.failf("the rejoin has not saved %v", b.unsent)
		}
	}
}
