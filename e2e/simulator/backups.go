package simulator

import (
	"context"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"minikv/internal/config"
	"minikv/internal/node/backups"
	"minikv/internal/ops"
	"minikv/internal/storage/backuprepo"
	"minikv/internal/storage/backuprepo/target"
	"minikv/internal/vfs"
)

// backupPlan holds the choices for the backups to a repository.
type backupPlan struct {
	every     string
	keep      int
	packBytes int
	passTime  time.Duration
	latency   time.Duration // the longest time that a call to the repository normally takes
}

func newBackupPlan(rng *rand.Rand) backupPlan {
	return backupPlan{
		every: pick(rng, []string{"off", "30s", "90s"}), keep: 1 + rng.IntN(3), packBytes: pick(rng, []int{64 << 10, 1 << 20}),
		passTime: pick(rng, []time.Duration{5 * time.Millisecond, time.Minute}),
		latency:  pick(rng, []time.Duration{5 * time.Millisecond, 100 * time.Millisecond}),
	}
}

// useRepository gives a site that has not started yet a repository with the given files.
func (st *site) useRepository(files *vfs.Mem, every string) {
	st.repository = st.newRepository(files)
	st.env = append(st.env, "MINIKV_BACKUP_TO="+repositoryPath, "MINIKV_BACKUP_PASSWORD_FILE="+passphraseFile,
		"MINIKV_BACKUP_EVERY="+every, fmt.Sprint("MINIKV_BACKUP_KEEP=last=", st.plan.backups.keep))
}

// interval is a period of simulated time, including both ends.
type interval struct{ from, to time.Time }

// knownBackup is what the simulator knows about a backup whose manifest a node has tried to write.
type knownBackup struct {
	checkpoint interval // the backup has a state of the store from this period
	// listed is set once the repository has listed the backup. complete is valid from then on.
	listed, complete                bool
	acknowledged, verified, expired bool
	// held is set from the acknowledgment of a hold until its release is requested.
	held, released bool
}

// request asks for a backup with random options, and reports whether one was made.
func (r *repository) request() bool { return r.requestWith(randomBackup(), requestMax) }

func randomBackup() *ops.RepoBackupRequest {
	return &ops.RepoBackupRequest{Check: rand.N(8) == 0, DropDamaged: rand.N(8) == 0}
}

// requestWith hangs up after the timeout, which cancels the backup. One that must succeed needs
// commandMax, because the leader may read its data over a slow link.
func (r *repository) requestWith(q *ops.RepoBackupRequest, timeout time.Duration) bool {
	r.requests.Add(1)
	defer r.requests.Add(-1)
	a, err := call(r.home.gateway(), timeout, ops.RepoBackup, q)
	r.logf("operator", "requested a backup: %+v, %v", a, err)
	if err == nil {
		r.count(countRequested)
		r.acknowledge(a.Backup.ID)
	}
	return err == nil
}

var backupMade = regexp.MustCompile(`made a backup.*?"(\d+-[0-9a-f]{8})"`)

// readLog treats a node's log line about a new backup as its acknowledgment, because a scheduled
// backup has no other.
func (r *repository) readLog(line string) {
	if !strings.Contains(line, "made a backup") {
		return
	}
	if r.requests.Load() == 0 && r.plan.backups.every != "off" {
		r.count(countScheduled)
	}
	go r.acknowledge(backupMade.FindStringSubmatch(line)[1]) // the logger holds a mutex
}

func (r *repository) acknowledge(id string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.known[id] == nil || !r.known[id].listed {
		r.failf("the backup %s is acknowledged, but the repository has never listed it (I36)", id)
	}
	r.known[id].acknowledged = true
}

// openRepository opens the repository in files, without the faults of a connection.
func (s *sim) openRepository(files vfs.FS) *backuprepo.Repository {
	settings := &config.Backup{To: target.Location{Dir: repositoryPath}, PasswordFile: passphraseFile}
	opened, err := backups.Open(context.Background(), settings, target.Access{FS: files})
	s.must(err, "opening the repository")
	return opened
}

// listBackups returns the retained backups. Only damageAndHeal may damage any of them.
func (s *sim) listBackups(files *vfs.Mem) []ops.RepoBackupInfo {
	opened := s.openRepository(files)
	defer opened.Close()
	a, err := backups.List(context.Background(), opened, false)
	s.must(err, "listing the backups")
	listsDamage := slices.ContainsFunc(a.Backups, func(b ops.RepoBackupInfo) bool { return b.Damaged })
	if a.Damage != "" || (listsDamage && !s.repositoryDamaged.Load()) {
		s.failf("the repository is damaged (I36): %+v", a)
	}
	return a.Backups
}

func hasBackup(all []ops.RepoBackupInfo, id string) bool {
	return slices.ContainsFunc(all, func(b ops.RepoBackupInfo) bool { return b.ID == id })
}

func (r *repository) retains(id string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return hasBackup(r.listBackups(r.files), id)
}

func isComplete(b ops.RepoBackupInfo) bool { return len(b.Lacks) == 0 }

// lacksData reports whether the store could not read some data when it made a backup.
func lacksData(b ops.RepoBackupInfo) bool {
	return slices.ContainsFunc(b.Lacks, func(what string) bool { return strings.HasPrefix(what, "data of ") })
}

func backupNumber(id string) int {
	digits, _, _ := strings.Cut(id, "-")
	n, _ := strconv.Atoi(digits) // every ID begins with a number
	return n
}

// checkRetention checks that an acknowledged backup is gone only if enough newer ones have replaced
// it (I36), and returns the retained backups. The caller must hold r.mu.
func (r *repository) checkRetention() []ops.RepoBackupInfo {
	retained := r.listBackups(r.files)
	for _, b := range retained {
		r.known[b.ID].listed, r.known[b.ID].complete = true, isComplete(b)
	}
	for id, k := range r.known {
		if !k.acknowledged || hasBackup(retained, id) {
			continue
		}
		newer := filter(retained, func(b ops.RepoBackupInfo) bool { return backupNumber(b.ID) > backupNumber(id) })
		if len(newer) < r.plan.backups.keep || k.complete && !slices.ContainsFunc(newer, isComplete) {
			r.failf("the backup %s has vanished, although the last %d are to be kept (I36): %+v", id, r.plan.backups.keep, retained)
		}
		if !k.expired {
			k.expired = true
			r.count(countExpired)
		}
	}
	r.checkHolds(retained)
	return retained
}

// checkDurable checks that a power cut cannot leave a head without its manifests. The caller must
// hold r.mu.
func (r *repository) checkDurable() {
	synced := r.files.CrashClone(vfs.Survival{})
	for _, b := range r.listBackups(synced) {
		_, err := synced.Stat(repositoryPath + "/manifests/" + b.ID)
		r.must(err, "a retained backup would not survive a power cut (I36)")
	}
}

// checkBackups checks that the retained backups have all their files (I36), and the complete ones
// all their blobs (I35). Files never change, so unless deep is set, it reads only the packs of new
// backups. The caller must hold r.mu.
func (r *repository) checkBackups(deep bool) {
	opened := r.openRepository(r.files)
	defer opened.Close()
	for _, b := range r.checkRetention() {
		k := r.known[b.ID]
		v, findings := r.verifyBackup(opened, b.ID, deep || !k.verified)
		if v.DamagedFiles > 0 || v.Backups[0].Damaged || k.complete && !v.Sound {
			r.failf("the backup %s is not sound (I35, I36): %+v\n%+v", b.ID, findings, v)
		}
		if !k.verified {
			k.verified = true
			r.count(countVerified)
		}
	}
}

func (s *sim) verifyBackup(opened *backuprepo.Repository, id string, deep bool) (*backups.Verified, []backups.Finding) {
	var findings []backups.Finding
	v, err := backups.Verify(context.Background(), opened, backups.VerifyOptions{
		Backup: id, Deep: deep, FS: vfs.NewMem(), Scratch: "/scratch", Started: func(*backuprepo.Checker, int64) {},
		Report: func(f backups.Finding) error { findings = append(findings, f); return nil },
	})
	s.must(err, "verifying the backup "+id)
	return v, findings
}

// audit checks that the healthy store makes a complete backup, after which the older ones expire.
func (r *repository) audit() {
	request := r.request
	r.eventually(2*time.Minute, func() error {
		if request() {
			return nil
		}
		// Both options read all packs back, which a slow repository cannot do within requestMax.
		request = func() bool { return r.requestWith(new(ops.RepoBackupRequest), commandMax) }
		r.home.recover(false)
		return fmt.Errorf("%s is healthy, but makes no backup", r.home.name)
	})
	r.copyWrote.Store(false)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.checkBackups(true)
	// A scheduled backup may have added its manifest since.
	if all := r.listBackups(r.files); len(all)-len(filter(all, isHeld)) > r.plan.backups.keep+1 || !isComplete(all[len(all)-1]) {
		r.failf("after a backup of a healthy store that keeps %d, the repository has %+v", r.plan.backups.keep, all)
	}
}

// followAdvice acts on a status problem of the backups.
func (r *repository) followAdvice(p ops.Problem) {
	switch {
	case p.Code == ops.ProblemBackupDamaged.Code:
		r.failf("the status reports damage that no fault has caused (I36): %s", p.Message)
	case r.stormy.Load():
	case p.Code == ops.ProblemBackupNotAdopted.Code:
		if e := r.excused; !e.restored && !e.homeRolledBack && !e.onlyCopy && !r.copyWrote.Load() {
			r.failf("the store was neither restored nor rolled back, but: %s", p.Message)
		}
		r.count("recovery: repo adopt")
		if strings.Contains(r.home.minikv("repo", "adopt").err, "--force") {
			r.home.runRemedy("minikv repo adopt --force")
		}
	case strings.Contains(p.Message, "minikv repo init") && len(r.buckets) == 0:
		r.home.minikv("repo", "init")
	// The cause may be another problem, whose remedy takes a while.
	case time.Since(r.lastRequest) > 30*time.Second:
		r.requestWith(randomBackup(), commandMax)
		r.lastRequest = time.Now()
	}
}

// ignoreProblems removes the problems of the given kinds from a status, and adjusts its health.
func ignoreProblems(a *ops.StatusAnswer, kinds ...ops.ProblemKind) {
	rest := filter(a.Problems, func(p ops.Problem) bool {
		return !slices.ContainsFunc(kinds, func(k ops.ProblemKind) bool { return k.Code == p.Code })
	})
	if len(rest) == len(a.Problems) {
		return
	}
	a.Health, a.Problems, a.Reasons = ops.Healthy, nil, nil
	for _, p := range rest {
		a.AddProblem(p)
	}
}
