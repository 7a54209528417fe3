package simulator

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"minikv/e2e/internal/memnet"
	"minikv/internal/testutil/foldertest"
	"minikv/internal/vfs"
)

// sim is the state of one simulation run.
type sim struct {
	*journal
	plan plan
	rng  *rand.Rand // used only by the goroutine that executes run

	network  *memnet.Network
	http     *http.Client // shared by all clients
	outside  *memnet.Host // hosts the notification target and the sites' load balancers
	receiver *receiver
	// home is the site under test. away is a second site that holds remote and standby buckets, and is
	// nil if the plan has neither.
	home, away *site
	buckets    []*bucket
	// thief is the access key that simulateKeyTheft treats as stolen.
	thief  credentials
	people people
	team   team
	folder *foldertest.WritableDrive // MinIO's folder at the home site, or nil

	// The following fields record the state between storms, for use by later faults.
	inUse                []*disk // the disks that the home site uses
	withMetadata         []*disk // the disks that have a current copy of the metadata
	images               map[*disk]*vfs.Mem
	backup               *backup
	ringKey              []byte
	archive, awayArchive *archive

	// The following fields record what has happened since the last audit.
	excused          excuses
	badSectors       []badSector
	dataWasDestroyed bool
	inDisaster       bool
	changesWereLost  bool
	diskWasFull      atomic.Bool
	// spaceRanOut is set if writes may have lacked space, which makes the store discard soft delete
	// history. It stays set on small disks, where the history also outgrows its limit.
	spaceRanOut atomic.Bool

	// historyWasCut is set if soft delete history may have been discarded since the last backup.
	historyWasCut atomic.Bool
	// fullDiskMayStopWrites is set if the store may have zones, an erasure-coded pool or only two
	// replicas.
	fullDiskMayStopWrites atomic.Bool
	converting            atomic.Bool // set if a conversion may have been started since the last audit
	movesPaused           atomic.Bool // set while a chore has paused rebalancing
	repositoryDamaged     atomic.Bool // set while backups may be listed as damaged
	// stormy is set while a storm is running.
	stormy       atomic.Bool
	lastStormEnd atomic.Pointer[time.Time] // when the last storm ended
}

// run simulates the store that seed chooses, and writes its journal to log. It finishes by calling
// end, which must not return.
func run(seed uint64, realTime bool, log io.Writer, end func(failure string, counts map[string]int)) {
	rng := rand.New(rand.NewPCG(seed, 0))
	s := &sim{
		journal: &journal{began: time.Now(), out: log, end: end, counts: map[string]int{}},
		plan:    newPlan(seed, rng, realTime), rng: rng, network: new(memnet.Network), images: map[*disk]*vfs.Mem{},
	}
	s.lastStormEnd.Store(new(time.Now()))
	s.spaceRanOut.Store(s.plan.has(nearlyFull))
	s.logf("plan", "seed %d: %s", seed, &s.plan)
	s.count(fmt.Sprintf("layout: %d x %d disks, code %s", s.plan.nodes, s.plan.disks, s.plan.code))
	moved := s.fillFolder()
	s.startSites()
	if s.plan.has(signIn) {
		s.createPeople()
		s.createTeam()
	}
	s.createBuckets()
	if s.plan.has(churn) {
		s.createChurnBuckets()
	}
	s.noteStages(false)
	s.auditReports()
	if moved != nil {
		moved.attachFolder()
		s.storm()
	}
	if s.plan.has(slow) {
		s.auditProgress()
	}
	if s.plan.has(growth) {
		s.storm()
		s.suffer(growthToThree)
	}
	for round := range s.plan.rounds {
		if s.plan.has(procedures) && s.home.clustered() {
			s.suffer(longOutage)
		}
		if round == s.plan.zoneLossRound && zoneLoss.applies(s) {
			s.suffer(zoneLoss)
		}
		s.prepareDisasters()
		s.storm()
		s.maybeDisaster()
		if s.plan.has(repoBackups) {
			s.home.repository.maybeIncident(s.newRand())
		}
		if s.plan.has(changes) && s.rng.IntN(3) == 0 {
			s.retireNode()
		}
	}
	if s.plan.has(nearlyFull) {
		s.auditCrowdedOverwrites()
	}
	s.auditLeaks()
	s.finish("")
}

func (s *sim) newRand() *rand.Rand { return rand.New(rand.NewPCG(s.rng.Uint64(), 0)) }

func (s *sim) calmSince() time.Time { return *s.lastStormEnd.Load() }

func (s *sim) sites() []*site {
	return filter([]*site{s.home, s.away}, func(st *site) bool { return st != nil })
}

const (
	homeName      = "n"
	hookPort      = 8080
	fsyncInterval = 2 * time.Second
)

func (s *sim) startSites() {
	s.network.Disturb(func(_, _ netip.Addr) memnet.Link { return memnet.Link{Delay: time.Millisecond} })
	s.http, s.outside = s.network.NewHost().Client(), s.network.NewHost()
	s.receiver = &receiver{seen: map[string]bool{}, events: map[string]map[string][]string{}}
	l, err := s.outside.Listen(context.Background(), "tcp", s.outside.Address(hookPort))
	s.must(err, "starting the webhook")
	go func() { s.must(http.Serve(l, s.receiver), "the webhook") }()

	s.fullDiskMayStopWrites.Store(s.plan.code != "off" || s.plan.has(zones))
	s.home = s.newSite(homeName, s.plan.layout, append(s.startDirectory(), "MINIKV_FSYNC="+s.plan.fsync, "MINIKV_FSYNC_INTERVAL="+fsyncInterval.String(),
		s.notifyTargets())...)
	if s.plan.has(repoBackups) {
		s.logf("plan", "backups: %+v", s.plan.backups)
		s.home.useRepository(vfs.NewMem(), s.plan.backups.every)
	}
	if s.plan.has(replication) || s.plan.has(standby) {
		s.away = s.newSite("away", layouts[0])
	}
	for i, st := range s.sites() {
		st.launchAll()
		st.startBalancer(uint16(hookPort + 1 + i))
		st.recover(false)
	}
}

func (s *sim) notifyTargets() string {
	return fmt.Sprintf(`MINIKV_NOTIFY_TARGETS=[{name: hook, type: webhook, url: "http://%s/"}]`, s.outside.Address(hookPort))
}

const kmsKey = "simulated"

func (s *sim) createBuckets() {
	for _, st := range s.sites() {
		st.mustRun("kms", "add", kmsKey)
	}
	var key struct{ AccessKeyId, SecretAccessKey string }
	s.home.mustParse(&key, "user", "add", "thief", "--policy", "readwrite")
	s.thief = credentials{key.AccessKeyId, key.SecretAccessKey}

	s.home.mustSend(request{method: http.MethodPut, target: restBucket})
	plain := s.newBucket("plain", unversioned)
	plain.expires = s.plan.has(lifecycle)
	if s.plan.has(versions) {
		s.newBucket("versioned", enabled)
	}
	if s.plan.has(locks) {
		s.newBucket("locked", enabled).lockable = true
	}
	if s.plan.has(quotas) {
		s.newBucket("limited", pick(s.rng, []versioning{unversioned, enabled})).hasQuota = true
	}
	pick(s.rng, s.buckets).replicated = s.plan.has(replication)
	for _, b := range s.buckets {
		b.notifies = s.plan.has(events) && s.rng.IntN(3) > 0
		b.watched = b.notifies || s.plan.has(watchers)
		if changesVersioning(b) && s.rng.IntN(2) == 0 {
			// Start without versioning, so that the bucket gets null versions.
			b.mode = unversioned
		}
	}
	if s.plan.has(standby) {
		b := s.newBucket("paired", enabled)
		b.paired, b.lockable = true, s.plan.has(locks)
	}
	for _, b := range s.buckets {
		b.create()
	}
}

func (s *sim) newBucket(name string, mode versioning) *bucket {
	b := &bucket{sim: s, model: newModel(), name: name, primary: s.home, rng: s.newRand(), expiring: map[string]time.Time{}}
	b.mode, b.imported = mode, map[string]*keyImport{}
	s.buckets = append(s.buckets, b)
	return b
}

func (b *bucket) create() {
	st := b.primary
	st.mustSend(request{method: http.MethodPut, target: b.name, header: []string{"x-amz-bucket-object-lock-enabled", fmt.Sprint(b.lockable)}})
	if b.mode == enabled {
		b.setVersioning(enabled)
	}
	if b.hasQuota {
		st.mustRun("quota", "set", b.name, "--objects", fmt.Sprint(quotaObjects))
	}
	if b.expires {
		st.mustSend(putXML(b.name+"?lifecycle", "<LifecycleConfiguration><Rule><Status>Enabled</Status><Prefix>%s</Prefix>"+
			"<Expiration><Days>1</Days></Expiration></Rule></LifecycleConfiguration>", expiringPrefix))
	}
	if b.notifies {
		st.mustSend(putXML(b.name+"?notification", "<NotificationConfiguration><QueueConfiguration><Queue>arn:aws:sqs:us-east-1:000000000000:hook</Queue>"+
			"<Event>s3:ObjectCreated:*</Event><Event>s3:ObjectRemoved:*</Event></QueueConfiguration></NotificationConfiguration>"))
	}
	if b.replicated && b.name == b.plan.restBucket && b.mode == enabled {
		// The remote's gateway has already created the bucket, without versioning.
		b.away.mustSend(b.versioningRequest(enabled))
	}
	if b.replicated {
		st.mustRun(append([]string{"replicate", "add", b.name}, remoteFlags(b.away)...)...)
	}
	if b.paired {
		b.away.mustRun(append([]string{"replicate", "standby", b.name}, remoteFlags(st)...)...)
		st.mustRun(append([]string{"replicate", "primary", b.name}, remoteFlags(b.away)...)...)
	}
	if b.paired && b.plan.has(minioFolder) { // A switch needs the block that the home site has by default.
		b.away.mustSend(putXML(b.name+"?publicAccessBlock",
			"<PublicAccessBlockConfiguration><IgnorePublicAcls>true</IgnorePublicAcls></PublicAccessBlockConfiguration>"))
	}
	if b.plan.has(slashes) {
		b.dropSlashes()
	}
	b.restartFeed()
}

func (b *bucket) setVersioning(mode versioning) {
	b.logf(b.name, "versioning is %s", mode)
	b.primary.mustSend(b.versioningRequest(mode))
	b.mode, b.modeInDoubt = mode, false
}

// prepareDisasters takes the backups, archives and disk images that later faults can revert to.
func (s *sim) prepareDisasters() {
	sometimes := func(name string) bool { return s.plan.faults[name] && s.rng.IntN(2) == 0 }
	if sometimes("restore of an older backup") {
		s.takeBackup()
	}
	if sometimes("rolled-back site") {
		s.archive = s.home.takeArchive()
	}
	if sometimes("rolled-back remote site") && s.away != nil {
		s.awayArchive = s.away.takeArchive()
	}
	for _, m := range s.home.all() {
		if s.hasImages(m) && s.rng.IntN(2) == 0 {
			continue
		}
		for _, d := range filter(s.inUse, func(d *disk) bool { return d.machine == m }) {
			s.images[d] = d.image()
		}
	}
}

// storm runs the clients and the chores while faults are injected, and then audits the result.
func (s *sim) storm() {
	x := &storm{sim: s, rng: s.newRand()}
	if s.claimedTolerance().Disks > 0 && s.rng.IntN(3) > 0 {
		// The first disk is chosen more often than the others, because it often wins when the store
		// breaks a tie between disks.
		x.victim, s.dataWasDestroyed = pick(s.rng, append(s.inUse[:1:1], pick(s.rng, s.inUse))), true
	}
	var tables *tableRun
	if s.plan.has(iceberg) {
		tables = s.createTables()
	}
	upload, phones := s.newBulkUpload(), s.newPhones()
	s.logf("storm", "begins, with the victim %v", x.victim)
	freeDisks := func() {}
	if s.plan.has(nearlyFull) {
		freeDisks = s.crowdDisks(pick(s.rng, []int64{2 << 20, 4 << 20, 8 << 20}))
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Duration(20+s.rng.IntN(50))*time.Second)
	defer cancel()
	var clients sync.WaitGroup
	for _, b := range s.buckets {
		clients.Go(func() { b.work(ctx) })
	}
	clients.Go(upload.run)
	clients.Go(phones.run)
	var shared *sharedKeyRun
	seed := s.rng.Uint64()
	if s.plan.has(contention) {
		clients.Go(func() { shared = s.runSharedKeys(ctx, seed) })
	}
	if tables != nil {
		clients.Go(func() { tables.work(ctx) })
	}
	choices := s.newRand()
	clients.Go(func() { s.doChores(ctx, choices) })
	if s.plan.has(conversions) && len(s.inUse) >= 4 {
		codes := s.newRand()
		clients.Go(func() { s.convertObjects(ctx, codes) })
	}
	x.run(ctx)
	freeDisks() // a rebuild needs more room
	// The backups that were made under load may expire before the audit, so keep an image of them.
	var image repositoryImage
	if s.plan.has(repoBackups) && s.rng.IntN(2) == 0 {
		image = s.home.repository.image()
	}
	// Some clients are blocked until the dead disk is replaced.
	if x.victim != nil && x.victim.dead.Load() {
		s.home.recover(false)
	}
	clients.Wait()
	s.recoverAndAudit(time.Now())
	upload.audit()
	phones.audit()
	if shared != nil {
		s.checkSharedKeys(shared)
	}
	if tables != nil {
		tables.audit()
	}
	if image.files != nil {
		s.auditRestore(image)
	}
}

// run injects faults until ctx is done. It sets stormy during that time, so that the operator knows
// that problems may be temporary.
func (x *storm) run(ctx context.Context) {
	x.stormy.Store(true)
	x.injectFaults(ctx)
	x.lastStormEnd.Store(new(time.Now()))
	x.stormy.Store(false)
	x.logf("storm", "has ended")
}

// maybeDisaster usually injects one of the disasters that the plan allows.
func (s *sim) maybeDisaster() {
	possible := filter(disasters, func(d disaster) bool { return s.plan.faults[d.name] && d.applies(s) })
	if len(possible) == 0 || s.rng.IntN(4) == 0 {
		return
	}
	s.suffer(pick(s.rng, possible))
}

// suffer injects a disaster, and then audits the result. Half of the time, a storm runs during the
// recovery.
func (s *sim) suffer(d disaster) {
	s.logf("fault", "disaster: %s", d.name)
	s.count("fault: " + d.name)
	s.count("total: faults")
	s.noteStages(true)
	s.home.wasHarmed.Store(true)
	d.strike(s, s.newRand())
	if s.rng.IntN(2) == 0 {
		s.count("fault: a storm during a recovery")
		x := &storm{sim: s, rng: s.newRand(), noDiskFaults: true}
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		defer cancel()
		var storming sync.WaitGroup
		s.stormy.Store(true)
		storming.Go(func() { x.run(ctx) })
		s.home.recover(s.excused.data)
		storming.Wait()
	}
	s.recoverAndAudit(time.Time{})
}
