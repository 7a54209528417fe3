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
	"minikv/internal/vfs"
)

// sim is one run.
type sim struct {
	*journal
	plan plan
	rng  *rand.Rand // of the goroutine that runs the steps

	network    *memnet.Network
	http       *http.Client // of all clients
	outside    *memnet.Host // has the notification target, and the load balancers of the sites
	receiver   *receiver
	home, away *site // away is nil without replication and a standby
	buckets    []*bucket
	thief      credentials

	// What the last audit has left for later faults.
	inUse                []*disk // of the first site
	withMetadata         []*disk // those of them with a current copy
	images               map[*disk]*vfs.Mem
	backup               *backup
	ringKey              []byte
	archive, awayArchive *archive

	// What has happened since the last audit.
	excused          excuses
	badSectors       []badSector
	dataWasDestroyed bool
	changesWereLost  bool
	diskWasFull      atomic.Bool
	spaceRanOut      atomic.Bool // writes may have lacked space, which cuts the history

	historyWasCut         atomic.Bool // since the last backup
	fullDiskMayStopWrites atomic.Bool // one full disk may stop writes: there may be a coded pool, or two replicas
	movesPaused           atomic.Bool // by a chore
	stormy                atomic.Bool
	lastStormEnd          atomic.Pointer[time.Time] // when the last storm has ended
}

// run simulates the store of a seed, writes a log, and ends by calling end.
func run(seed uint64, realTime bool, log io.Writer, end func(failure string, counts map[string]int)) {
	rng := rand.New(rand.NewPCG(seed, 0))
	s := &sim{
		journal: &journal{began: time.Now(), out: log, end: end, counts: map[string]int{}},
		plan:    newPlan(rng, realTime), rng: rng, network: new(memnet.Network), images: map[*disk]*vfs.Mem{},
	}
	s.lastStormEnd.Store(new(time.Now()))
	s.logf("plan", "seed %d: %s", seed, &s.plan)
	s.count(fmt.Sprintf("layout: %d x %d disks, code %s", s.plan.nodes, s.plan.disks, s.plan.code))
	s.startSites()
	s.createBuckets()
	s.auditReports()
	for range s.plan.rounds {
		s.prepareDisasters()
		s.storm()
		s.maybeDisaster()
		if s.plan.has(changes) && s.rng.IntN(3) == 0 {
			s.retireNode()
		}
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

	s.fullDiskMayStopWrites.Store(s.plan.code != "off")
	s.home = s.newSite("n", s.plan.layout, "MINIKV_FSYNC="+s.plan.fsync, "MINIKV_FSYNC_INTERVAL="+fsyncInterval.String(),
		fmt.Sprintf(`MINIKV_NOTIFY_TARGETS=[{name: hook, type: webhook, url: "http://%s/"}]`, l.Addr()))
	if s.plan.has(replication) || s.plan.has(standby) {
		s.away = s.newSite("away", layouts[0])
	}
	for i, st := range s.sites() {
		st.startBalancer(uint16(hookPort + 1 + i))
		st.recover(false)
	}
}

const kmsKey = "simulated"

func (s *sim) createBuckets() {
	for _, st := range s.sites() {
		st.mustRun("kms", "add", kmsKey)
	}
	var key struct{ AccessKeyId, SecretAccessKey string }
	s.home.mustParse(&key, "user", "add", "thief", "--policy", "readwrite")
	s.thief = credentials{key.AccessKeyId, key.SecretAccessKey}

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
			b.mode = unversioned // so that it has null versions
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
	b.mode = mode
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
	if b.replicated {
		st.mustRun(append([]string{"replicate", "add", b.name}, remoteFlags(b.away)...)...)
	}
	if b.paired {
		b.away.mustRun(append([]string{"replicate", "standby", b.name}, remoteFlags(st)...)...)
		st.mustRun(append([]string{"replicate", "primary", b.name}, remoteFlags(b.away)...)...)
	}
	b.restartFeed()
}

func (b *bucket) setVersioning(mode versioning) {
	b.logf(b.name, "versioning is %s", mode)
	b.primary.mustSend(b.versioningRequest(mode))
	b.mode, b.modeInDoubt = mode, false
}

// prepareDisasters keeps copies of the present, to which later faults can go back.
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

// storm lets the clients work under faults, and audits the result.
func (s *sim) storm() {
	x := &storm{sim: s, rng: s.newRand()}
	if s.claimedTolerance().Disks > 0 && s.rng.IntN(3) > 0 {
		x.victim, s.dataWasDestroyed = pick(s.rng, append(s.inUse[:1:1], pick(s.rng, s.inUse))), true // the first often wins ties
	}
	s.logf("storm", "begins, with the victim %v", x.victim)
	ctx, cancel := context.WithTimeout(context.Background(), time.Duration(20+s.rng.IntN(50))*time.Second)
	defer cancel()
	var clients sync.WaitGroup
	for _, b := range s.buckets {
		clients.Go(func() { b.work(ctx) })
	}
	var shared *sharedKeyRun
	seed := s.rng.Uint64()
	if s.plan.has(contention) {
		clients.Go(func() { shared = s.runSharedKeys(ctx, seed) })
	}
	choices := s.newRand()
	clients.Go(func() { s.doChores(ctx, choices) })
	x.run(ctx)
	if x.victim != nil && x.victim.dead.Load() { // some clients wait for its replacement
		s.home.recover(false)
	}
	clients.Wait()
	s.recoverAndAudit(time.Now())
	if shared != nil {
		s.checkSharedKeys(shared)
	}
}

// run is rage, and tells the operator when causes may still pass by themselves.
func (x *storm) run(ctx context.Context) {
	x.stormy.Store(true)
	x.injectFaults(ctx)
	x.lastStormEnd.Store(new(time.Now()))
	x.stormy.Store(false)
	x.logf("storm", "has ended")
}

// maybeDisaster lets a disaster strike, and sometimes other faults during the recovery from it.
func (s *sim) maybeDisaster() {
	possible := filter(disasters, func(d disaster) bool { return s.plan.faults[d.name] && d.applies(s) })
	if len(possible) == 0 || s.rng.IntN(4) == 0 {
		return
	}
	d := pick(s.rng, possible)
	s.logf("fault", "disaster: %s", d.name)
	s.count("fault: " + d.name)
	s.count("total: faults")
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
