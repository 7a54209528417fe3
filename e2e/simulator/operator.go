package simulator

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"minikv/internal/cluster/rpc"
	"minikv/internal/ops"
	"minikv/internal/vfs"
)

// This file simulates a human operator. The operator acts only on the advice in minikv status and
// in the errors of refused starts, and on the pages of the manual that they refer to. Apart from
// that, the operator knows which disks are dead and has replacements for them.

// recoveryMax is the time within which the operator must get a store healthy again.
const recoveryMax = 12 * time.Minute

// lossProblems lists the status problems that persist until the objects with lost data are deleted.
var lossProblems = []ops.ProblemCode{ops.ProblemDataLost.Code, ops.ProblemObjectsWrong.Code, ops.ProblemVolumeLost.Code, ops.ProblemReplicasRefused.Code}

// reportsLoss reports whether a status advises deleting or purging objects with lost data.
func reportsLoss(a *ops.StatusAnswer) bool {
	asksForPurge := func(b ops.RebalanceBlock) bool { return strings.Contains(b.Detail, "minikv undo purge") }
	return slices.ContainsFunc(a.Problems, func(p ops.Problem) bool { return slices.Contains(lossProblems, p.Code) }) ||
		a.Rebalance != nil && slices.ContainsFunc(a.Rebalance.Blocks, asksForPurge)
}

// recover polls the status and follows its advice until the store is healthy and no shards are
// moving. If untilLoss is set, it also returns once ten polls have reported lost data.
func (st *site) recover(untilLoss bool) {
	var last string
	healthyPolls, lossPolls, noSparePolls := 0, 0, 0
	for deadline := time.Now().Add(recoveryMax); healthyPolls < 2 && lossPolls < 10; time.Sleep(2 * time.Second) {
		if time.Now().After(deadline) {
			st.failf("%s is not healthy after %v: %s", st.name, recoveryMax, last)
		}
		for _, m := range st.all() {
			m.repairIfNeeded()
		}
		a, err := call(st.gateway(), requestMax, ops.Status, nil)
		if err == nil && untilLoss {
			// No backup can be complete until the audit has deleted or repaired what is lost.
			ignoreProblems(a, ops.ProblemBackupIncomplete, ops.ProblemBackupTooOld, ops.ProblemBackupFailing)
		}
		seen := st.describe(a, err)
		if seen != last {
			st.logf("operator", "%s: %s", st.name, seen)
		}
		last = seen
		healthyPolls++
		if seen != "healthy" {
			healthyPolls = 0
		}
		if err != nil {
			if strings.Contains(err.Error(), damagedAdvice) {
				st.giveUpDamagedCoordinators()
			}
			continue
		}
		st.checkAdvice(a)
		if untilLoss && reportsLoss(a) {
			lossPolls++
		}
		if !strings.Contains(seen, spareAdvice) || st.stormy.Load() {
			noSparePolls = 0
		} else if noSparePolls++; noSparePolls == sparePatience {
			st.supplySpare()
		}
		for _, p := range a.Problems {
			st.count("problem: " + string(p.Code))
			if st.followAdvice(a, p) {
				break // the remedy may have changed the other problems
			}
		}
	}
}

// The operator follows spareAdvice only after it has appeared in sparePatience consecutive
// statuses, because replacing a lost disk must normally be enough to recover.
const (
	spareAdvice   = "has no spare disk: add a disk or a node"
	sparePatience = 60
)

// supplySpare adds a node to a cluster, or a disk to a single process. That is needed, for example,
// after the operator has removed a volume that was only unreachable.
func (st *site) supplySpare() {
	if st.clustered() {
		st.addNode(nil)
	} else {
		st.addDisk(st.all()[0])
	}
}

// describe returns "healthy", or a description of everything that is wrong with the site.
func (st *site) describe(a *ops.StatusAnswer, err error) string {
	var all []string
	for _, m := range st.all() {
		m.mu.Lock()
		if m.process == nil || !m.process.serving.Load() {
			all = append(all, fmt.Sprintf("%s does not serve (%v)", m.name, m.refusal))
		}
		m.mu.Unlock()
	}
	if err != nil {
		return strings.Join(append(all, err.Error()), "\n")
	}
	for _, p := range a.Problems {
		all = append(all, fmt.Sprintf("%s: %s [%s]", p.Code, p.Message, p.Remedy))
	}
	if r := a.Rebalance; r != nil && r.State != "idle" && r.State != "paused" {
		all = append(all, fmt.Sprintf("rebalancing is %s: %+v", r.State, r.Blocks))
	}
	if len(all) == 0 {
		return string(a.Health)
	}
	return strings.Join(all, "\n")
}

// followAdvice applies the remedy for the status problem p, and reports whether it did anything.
func (st *site) followAdvice(a *ops.StatusAnswer, p ops.Problem) bool {
	switch p.Code {
	case ops.ProblemDiskFailed.Code, ops.ProblemDiskMissing.Code:
		return st.repairDisk(a, p)
	case ops.ProblemVolumeUnreachable.Code:
		if p.InOutage && st.isRetired(p.Node) && !isSearchingForData(a) {
			// A restored backup still lists a node that has been retired since.
			p.Remedy = "minikv node remove " + p.Node + " --force"
		}
	case ops.ProblemVolumeGone.Code:
		if command := giveUpAdvice.FindStringSubmatch(p.Message); command != nil {
			p.Remedy = command[1]
		}
	case ops.ProblemNoLeader.Code:
		st.markLostCoordinators(a)
		return strings.Contains(p.Message, "--from-coordinator") && st.recoverFromSurvivor()
	case ops.ProblemShardsUnreadable.Code, ops.ProblemPoolUnreadable.Code, ops.ProblemPoolDegraded.Code:
		if strings.Contains(p.Message, "--lost-volumes") {
			return st.giveUpVolumes(a)
		}
	case ops.ProblemCoordinatorOutdated.Code:
		st.acceptLoss("an outdated coordinator is removed")
		m := st.machineOf(strings.Fields(p.Message)[1])
		defer m.stop()()
		m.removeMetadata()
		return true
	case ops.ProblemMetadataUnrepairable.Code:
		if st.excused.onlyCopy && !st.stormy.Load() {
			st.auditExport()
			// The manual advises repeating the repair when writes have paused.
		} else if !st.stormy.Load() {
			p.Remedy = "minikv verify --deep --repair"
		}
	case ops.ProblemKeyringLocked.Code, ops.ProblemRingKeyChanged.Code:
		return st.all()[0].putBackRingKey()
	case ops.ProblemReplicationIncomplete.Code:
		for _, b := range filter(st.buckets, func(b *bucket) bool { return b.replicated && b.lockable && st.calmFor(settleTime) }) {
			b.unlockReplicas()
		}
	case ops.ProblemPairStuck.Code:
		st.repairPair(st.pairedBucket())
		return true
	case ops.ProblemDeliveryFailing.Code:
		if strings.Contains(p.Message, "rejoin there") {
			st.otherSite(st).repairPair(st.pairedBucket())
		}
		if paused := pausedAdvice.FindStringSubmatch(p.Message); paused != nil {
			p.Remedy = "minikv replicate resume " + paused[1]
		}
	case ops.ProblemBackupFailing.Code, ops.ProblemBackupNotAdopted.Code, ops.ProblemBackupIncomplete.Code, ops.ProblemBackupDamaged.Code,
		ops.ProblemBackupUpkeep.Code:
		st.repository.followAdvice(p)
		return false
	case ops.ProblemMovedSinceBackup.Code:
		st.resumeIfRestored()
	case ops.ProblemOriginFailing.Code:
		st.minikv("origin", "copy", folderBucket)
	case ops.ProblemChangesLost.Code:
		if !st.diskWasFull.Load() {
			st.failf("changes are lost although no disk was full: %s", p.Message)
		}
		st.changesWereLost = true
	}
	if p.Remedy == "" {
		return false
	}
	st.runRemedy(p.Remedy)
	return true
}

// calmFor reports whether no storm is running and the last one ended at least d ago.
func (s *sim) calmFor(d time.Duration) bool {
	return !s.stormy.Load() && time.Since(s.calmSince()) >= d
}

func (st *site) isRetired(node string) bool {
	return st.clustered() && !slices.ContainsFunc(st.all(), func(m *machine) bool { return m.name == node })
}

// isSearchingForData reports whether a restored store is still searching its volumes for its data.
func isSearchingForData(a *ops.StatusAnswer) bool {
	return slices.ContainsFunc(a.Problems, func(p ops.Problem) bool { return p.Code == ops.ProblemRestoreSearching.Code })
}

func (st *site) runRemedy(line string) commandResult {
	words := strings.Fields(line)[1:]
	st.count("remedy: " + strings.Join(filter(words, regexp.MustCompile(`^(--)?[a-z]+$`).MatchString), " "))
	return st.minikv(words...)
}

// repairDisk acts on a failed or missing disk, and reports whether it did anything. It replaces a
// dead disk with an empty one. For a disk that works again, it only runs minikv disk add.
func (st *site) repairDisk(a *ops.StatusAnswer, p ops.Problem) bool {
	i := slices.IndexFunc(a.Disks, func(d ops.Disk) bool { return d.Advice == p.Message })
	if i < 0 || p.Remedy == "" {
		return false
	}
	m, path := st.machineOf(a.Disks[i].Node), a.Disks[i].Path
	d := m.diskAt(path)
	if slices.ContainsFunc(a.Disks, func(o ops.Disk) bool { return o.Node == a.Disks[i].Node && o.Path == path && o.Health == ops.DiskUp }) {
		d = nil // a replacement disk is already mounted at this path
	}
	if d != nil && !d.dead.Load() && !d.blank() {
		refusal := st.minikv(m.diskAdd(path)...).err
		unusable := unusableDisk.MatchString(refusal) && !st.stormy.Load() && !d.isUnmounted()
		if !unusable && !strings.Contains(refusal, "not empty") || !st.dataWasDestroyed {
			return true
		}
		// The store cannot open the disk's volume or no longer recognizes the disk, so treat it as dead.
		d.dead.Store(true)
	}
	if d != nil && d.dead.Load() {
		st.logf("operator", "mounting an empty disk at %s", d)
		m.mountNew(path)
	}
	if st.runRemedy(p.Remedy).code == 0 && d != nil && !strings.Contains(p.Remedy, "--replace") {
		// The remedy did not replace the disk, so add the new disk to keep the store from shrinking.
		st.minikv(m.diskAdd(path)...)
	}
	return true
}

func (m *machine) diskAdd(path string) []string {
	if m.site.clustered() {
		return []string{"disk", "add", path, "--node", m.name}
	}
	return []string{"disk", "add", path}
}

var (
	lostDisksAdvice   = regexp.MustCompile(`(?:start once with|add) --disks\.lost ([0-9a-f,]+)`)
	giveUpAdvice      = regexp.MustCompile(`To give that data up, run (minikv node replace \S+)$`)
	pausedAdvice      = regexp.MustCompile(`of bucket (\S+) fails.*minikv replicate resume`)
	emptyVolumeAdvice = regexp.MustCompile(`node of a cluster, move (\S+) aside`)
	touchAdvice       = regexp.MustCompile(`run touch (\S+),`)
	inconsistency     = regexp.MustCompile(`may be inconsistent|later changes are refused`)
	copiedObject      = regexp.MustCompile(`copied: "(.*)"`)
	sharedTableAdvice = regexp.MustCompile(`\.sst: .*restore a backup instead`)
	unusableDisk      = regexp.MustCompile(`is not in use.*(VOLUME|but this disk had volume)|is empty, but disk|Mount an empty disk there`)
	salvageAdvice     = regexp.MustCompile(`minikv (restore --from-coordinator [^;]*)`)
)

// repairIfNeeded gives the machine new disks if all its disks are dead. Otherwise, if its node has
// refused to start, it follows the advice in the refusal.
func (m *machine) repairIfNeeded() {
	all := m.allDisks()
	if !slices.ContainsFunc(all, func(d *disk) bool { return !d.dead.Load() && !d.blank() }) && slices.ContainsFunc(all, func(d *disk) bool { return d.dead.Load() }) {
		m.replaceAllDisks()
		return
	}
	refusal := m.takeRefusal()
	// During a storm, the cause of a refusal may be temporary.
	if refusal == "" || m.site.stormy.Load() {
		return
	}
	if advice := lostDisksAdvice.FindStringSubmatch(refusal); advice != nil {
		m.acceptLoss("--disks.lost")
		m.mu.Lock()
		m.onceFlags = []string{"--disks.lost", advice[1]}
		m.mu.Unlock()
	} else if advice := salvageAdvice.FindStringSubmatch(refusal); advice != nil && m.excused.onlyCopy {
		m.salvage(advice[1])
	} else if advice := touchAdvice.FindStringSubmatch(refusal); advice != nil {
		defer m.stop()()
		m.must(vfs.AtomicWriteFile(m.offlineFiles(), advice[1], nil, 0o600), "creating a file")
	} else if advice := emptyVolumeAdvice.FindStringSubmatch(refusal); advice != nil {
		defer m.stop()()
		m.must(m.offlineFiles().RemoveAll(advice[1]), "removing an empty volume")
	} else if strings.Contains(refusal, ringKeyFile) {
		m.putBackRingKey()
	} else if strings.Contains(refusal, "start with empty disks only") && m.site.clustered() {
		m.acceptLoss("a start with empty disks")
		m.replaceAllDisks()
	}
}

// salvage runs the advised restore --from-coordinator command, which recovers what is left of the
// only copy of the metadata.
func (m *machine) salvage(command string) {
	m.acceptLoss("restore --from-coordinator")
	release := m.stop()
	report := m.offline(nil, append(strings.Fields(command), "--yes")...)
	if report.code != 0 && sharedTableAdvice.MatchString(report.err) {
		m.count("outcome: only a backup can bring the store back")
		m.finish("")
	}
	release()
	m.excused.restored = true
	for _, found := range copiedObject.FindAllStringSubmatch(report.err, -1) {
		m.excused.suspects = append(m.excused.suspects, found[1])
	}
	if inconsistency.MatchString(report.out + report.err) {
		m.auditExport()
	}
}

func (m *machine) replaceAllDisks() {
	m.logf("operator", "giving %s new disks", m.name)
	m.count("recovery: a node with new disks")
	defer m.hold()()
	m.kill()
	m.wiped = true
	for _, d := range m.allDisks() {
		m.mountNew(d.path)
	}
	m.takeRefusal()
}

const ringKeyFile = "/d1/ring.key"

// putBackRingKey restores the damaged ring.key file of a single-disk store from the copy that the
// manual advises keeping. It reports whether it did so.
func (m *machine) putBackRingKey() bool {
	if !m.excused.onlyCopy || m.site.stormy.Load() {
		return false
	}
	m.logf("operator", "putting back %s", ringKeyFile)
	defer m.stop()()
	m.must(vfs.AtomicWriteFile(m.offlineFiles(), ringKeyFile, m.ringKey, 0o600), "putting back the key file")
	return true
}

// takeRefusal returns the error of the node's last refused start, or "" if there is none. It
// returns each refusal only once, and ignores starts that began before the last storm ended.
func (m *machine) takeRefusal() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.refusal == nil || m.refusedAt.Before(m.site.calmSince()) {
		return ""
	}
	m.refusedAt = time.Time{}
	return m.refusal.Error()
}

// acceptLoss records that the operator takes a recovery step that may give up writes. The run fails
// if no disk has lost data, because the store must not ask for such a step then (I29). The audit
// accepts lost metadata only if its only copy was damaged.
func (s *sim) acceptLoss(step string) {
	s.count("recovery: " + step)
	if !s.dataWasDestroyed {
		s.failf("the store asks for %s, although no disk has lost data (I29)", step)
	}
	s.excused.metadata = s.excused.onlyCopy
}

// recoverFromSurvivor follows "Recover from one coordinator" in docs/guides/recovery.md if most
// coordinators have lost their metadata. It reports whether it did so.
func (st *site) recoverFromSurvivor() bool {
	coordinators := filter(st.all(), func(m *machine) bool { return m.coordinator })
	left := filter(coordinators, func(m *machine) bool { return !m.wiped })
	if 2*len(left) > len(coordinators) || len(left) == 0 || st.stormy.Load() {
		return false
	}
	st.acceptLoss("restore --from-coordinator")
	defer st.stop()()
	path := left[0].metadataDisk().path
	st.must(left[0].offline(nil, "restore", "--from-coordinator", path, "--data", path, "--yes").failure(), "the recovery from one coordinator")
	for _, m := range st.all() {
		m.wiped = false
		if m != left[0] {
			m.removeMetadata()
		}
	}
	st.excused.restored = true
	return true
}

// markLostCoordinators marks as wiped the coordinators that wait for a leader to send them the
// metadata: those that report damage, and those that have joined again as new members.
func (st *site) markLostCoordinators(a *ops.StatusAnswer) {
	if !st.calmFor(time.Minute) {
		return
	}
	for _, c := range a.Coordinators {
		isNewMember := c.Up && !c.Voter
		lacksMetadata := isNewMember || rpc.IsDamaged(c.Cause)
		if lacksMetadata && !st.isRetired(c.Node) {
			st.machineOf(c.Node).wiped = true
		}
	}
}

const damagedAdvice = "If they are lost or damaged too"

// giveUpDamagedCoordinators calls recoverFromSurvivor after marking the coordinators that report
// damaged metadata as wiped.
func (st *site) giveUpDamagedCoordinators() {
	if !st.calmFor(time.Minute) {
		return
	}
	for _, m := range st.all() {
		if _, err := call(m, requestMax, ops.Status, nil); err != nil && strings.Contains(err.Error(), damagedAdvice) {
			m.wiped = true
		}
	}
	st.recoverFromSurvivor()
}

// giveUpVolumes follows "Recover without lost volumes" in docs/guides/recovery.md if the volumes
// that are down will not return. It reports whether it did so.
func (st *site) giveUpVolumes(a *ops.StatusAnswer) bool {
	if isSearchingForData(a) || !st.excused.data || slices.ContainsFunc(st.all(), func(m *machine) bool { return !m.servesFor(time.Minute) }) ||
		!st.calmFor(time.Minute) {
		return false
	}
	var lost []string
	for _, v := range a.Volumes {
		if !v.Up {
			lost = append(lost, fmt.Sprint(v.Number))
		}
	}
	if len(lost) == 0 {
		return false
	}
	st.count("recovery: restore --lost-volumes")
	st.machineOf(a.Leader).restoreMetadata([]byte(st.mustRun("backup", "-").out), "--lost-volumes", strings.Join(lost, ","))
	st.excused.restored = true
	return true
}

// restoreMetadata follows "Restore the metadata" in docs/guides/recovery.md.
func (m *machine) restoreMetadata(backup []byte, flags ...string) {
	defer m.site.stop()()
	path := m.metadataDisk().path
	for _, other := range m.site.all() {
		other.removeMetadata()
	}
	m.must(m.offline(backup, append([]string{"restore", "-", "--data", path}, flags...)...).failure(), "the restore of a backup")
}

// metadataDisk returns a working disk of m that has a coordinator directory. It prefers a disk that
// had a current copy of the metadata at the last audit.
func (m *machine) metadataDisk() *disk {
	all := filter(m.allDisks(), func(d *disk) bool { return d.hasMetadata() && !d.dead.Load() })
	if all = append(filter(all, func(d *disk) bool { return slices.Contains(m.withMetadata, d) }), all...); len(all) > 0 {
		return all[0]
	}
	m.failf("no disk of %s has a coordinator", m.name)
	return nil
}

// removeMetadata deletes the coordinator directory from all disks of a stopped node.
func (m *machine) removeMetadata() {
	for _, d := range m.allDisks() {
		fs := d.contents()
		m.must(fs.RemoveAll(d.path+"/coordinator"), "removing a coordinator")
		m.must(vfs.SyncDir(fs, d.path), "removing a coordinator")
	}
}
