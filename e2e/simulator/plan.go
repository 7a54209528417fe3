package simulator

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// layout describes the nodes, disks and erasure code of a new store.
type layout struct {
	nodes, coordinators int
	disks               int    // per node
	code                string // the value of the --code flag
}

var layouts = []layout{
	{1, 1, 1, "off"}, {1, 1, 1, "off"}, {1, 1, 2, "off"}, {1, 1, 3, "off"}, {1, 1, 4, "off"},
	{1, 1, 4, "2+2"}, {1, 1, 5, "2+2"}, {1, 1, 7, "4+2"},
	{3, 3, 1, "off"}, {3, 3, 1, "off"}, {3, 3, 2, "off"}, {3, 3, 2, "3+2"},
	{4, 3, 1, "off"}, {4, 3, 1, "2+2"}, {5, 3, 1, "2+2"}, {5, 5, 1, "3+2"},
}

// feature is a part of the product or the workload that only some runs use. A run with few features
// exercises each of them more often.
type feature string

const (
	staging      feature = "staging"
	compression  feature = "compression"
	encryption   feature = "encryption"
	multipart    feature = "multipart"
	versions     feature = "versions"
	locks        feature = "locks"
	lifecycle    feature = "lifecycle"
	quotas       feature = "quotas"
	softDelete   feature = "soft delete"
	shortPeriod  feature = "short period of soft delete"
	watchers     feature = "watchers"
	events       feature = "notifications"
	replication  feature = "replication"
	standby      feature = "standby"
	contention   feature = "contention"
	maintenance  feature = "maintenance"
	changes      feature = "changes of disks and nodes"
	signIn       feature = "passwords and LDAP"
	repoBackups  feature = "backups"
	conversions  feature = "conversions"
	imports      feature = "imports"
	minioFolder  feature = "folder"
	folderMove   feature = "folder-move"
	fewStripes   feature = "high code-min-size"
	quickRebuild feature = "short out-after"
	churn        feature = "churn"
	nearlyFull   feature = "nearly full disks"
	noHoles      feature = "no hole punching"
	scrubs       feature = "frequent scrubs"
	slashes      feature = "leading slashes"
	iceberg      feature = "iceberg"
	zones        feature = "zones"
	slow         feature = "slow"
	onlySlow     feature = "only slow"
	slowClients  feature = "slow clients"
	procedures   feature = "procedures"
	growth       feature = "growth"
	mirrored     feature = "mirrored"
)

var features = []feature{
	staging, compression, encryption, multipart, versions, locks, lifecycle, quotas, softDelete, watchers, events,
	replication, standby, contention, maintenance, changes, quickRebuild, signIn, repoBackups, conversions,
}

// farJump is a clock error so large that the store never accepts the resulting time as correct.
const farJump = 400 * 24 * time.Hour

// plan holds the choices that a seed makes for a run.
type plan struct {
	layout
	features  map[feature]bool
	faults    map[string]bool // the enabled faults and disasters, by name
	rounds    int
	fsync     string // the fsync setting of the home site
	backups   backupPlan
	speeds    speedPlan
	phoneRand *rand.Rand

	restBucket    string
	zones         string // see zonedLayout
	zoneLossRound int    // the round that begins with zoneLoss

	jumps []time.Duration // the amounts by which clocks jump, forward or backward

	segmentBytes  int    // the size of a Raft log segment; a memtable is twice as large
	snapshotBytes uint64 // bytes of Raft log between two snapshots
	// trailingEntries is the number of Raft log entries that are kept after a snapshot. A small value
	// forces the leader to send snapshots.
	trailingEntries uint64
}

func newPlan(seed uint64, rng *rand.Rand, realTime bool) plan {
	p := plan{
		layout: pick(rng, layouts), features: map[feature]bool{}, faults: map[string]bool{}, rounds: 2 + rng.IntN(3),
		jumps:         pickSome(rng, []time.Duration{3 * time.Second, 10 * time.Minute, time.Hour, 3 * time.Hour, farJump}, 1+rng.IntN(3)),
		segmentBytes:  pick(rng, []int{128 << 10, 128 << 10, 2 << 20}),
		snapshotBytes: pick(rng, []uint64{16 << 10, 64 << 10, 1 << 20}), trailingEntries: pick(rng, []uint64{5, 50, 1000}),
	}
	for _, f := range features {
		p.features[f] = rng.IntN(2) == 0
	}
	p.features[softDelete], p.features[shortPeriod] = rng.IntN(4) > 0, rng.IntN(4) == 0
	for _, f := range faults {
		p.faults[f.name] = rng.IntN(2) == 0
	}
	for _, d := range disasters {
		p.faults[d.name] = rng.IntN(2) == 0
	}
	// Clock jumps are enabled less often, because they rule out some checks of the history.
	p.faults[clockJump] = rng.IntN(3) == 0
	p.fsync = pick(rng, append(slices.Repeat([]string{"always"}, 8), "interval", "never"))
	p.backups = newBackupPlan(rng)
	p.features[imports] = rng.IntN(2) == 0
	p.features[minioFolder] = rng.IntN(2) == 0 && p.nodes == 1
	if p.has(minioFolder) {
		p.rounds-- // the copy from the folder has a storm of its own
	}
	p.features[fewStripes] = rng.IntN(4) == 0
	p.features[churn] = rng.IntN(2) == 0
	p.features[nearlyFull] = rng.IntN(2) == 0 && p.has(churn)
	p.features[noHoles] = rng.IntN(4) == 0
	p.features[scrubs] = rng.IntN(2) == 0
	p.restBucket = p.pickRESTBucket(rng)
	p.features[slashes] = rng.IntN(2) == 0
	p.features[folderMove] = p.has(minioFolder) && p.fsync == "always" && rng.IntN(3) > 0
	p.features[iceberg] = rng.IntN(2) == 0
	p.features[zones] = p.nodes > 1 && rng.IntN(2) == 0
	if p.has(zones) {
		z := pick(rng, zonedLayouts)
		p.layout, p.zones = z.layout, z.zones
		p.zoneLossRound = rng.IntN(2)
	}
	p.faults[hungDisk] = realTime
	if realTime {
		p.rounds = 1
		return p
	}
	p.drawSpeeds(seed)
	p.drawSlowClients(seed)
	p.drawSharedDiskFaults(seed)
	p.drawProcedures(seed)
	return p
}

func (p *plan) has(f feature) bool { return p.features[f] }

// period returns how long soft delete keeps objects, if it is enabled.
func (p *plan) period() time.Duration {
	if p.has(shortPeriod) {
		return 2 * time.Minute
	}
	return 24 * time.Hour
}

// diskBytes returns the size of each disk. The margins that a store keeps free grow with it, and
// must be small for a run's data to crowd a disk.
func (p *plan) diskBytes() int64 {
	if p.has(nearlyFull) {
		return 256 << 20
	}
	return diskBytesMax
}

// syncs reports whether the home site syncs each write before it acknowledges it.
func (p *plan) syncs() bool { return p.fsync == "always" }

func (p *plan) String() string {
	return fmt.Sprintf("%d nodes (%d coordinators) with %d disks each, zones %q, code %s, fsync %s, %d rounds\nfeatures: %s\nfaults: %s",
		p.nodes, p.coordinators, p.disks, p.zones, p.code, p.fsync, p.rounds, enabledNames(p.features), enabledNames(p.faults))
}

func enabledNames[K ~string](set map[K]bool) string {
	var names []string
	for _, name := range slices.Sorted(maps.Keys(set)) {
		if set[name] {
			names = append(names, string(name))
		}
	}
	return strings.Join(names, ", ")
}

// settings returns the flags that all nodes share. They shorten intervals of hours and days so that
// a run can wait for them.
func (p *plan) settings() []string {
	choose := func(f feature, with, without string) string {
		if p.has(f) {
			return with
		}
		return without
	}
	return []string{
		"--shards=8", "--blob.size=512KiB", "--console.address=off",
		"--epoch.interval=10s", "--epoch.lag=" + choose(slow, "18", "6"), "--queue.delay=20s", "--collect.interval=5s", "--compare.interval=1m",
		"--down-after=10s", "--rebalance.delay=1m", "--lifecycle.day=" + lifecycleDay.String(), "--changes.keep=1d",
		"--customer-keys-plaintext", "--plaintext-basic",
		"--rest-bucket=" + p.restBucket,
		"--body.budget=" + choose(slowClients, phonesBudget, "auto"),
		"--iceberg=" + choose(iceberg, "true", "false"),
		"--out-after=" + choose(quickRebuild, "20s", "10m"),
		"--scrub.interval=" + choose(scrubs, "45s", "30d"),
		"--code-min-size=" + choose(fewStripes, "384KiB", "auto"),
		"--staging.mode=" + choose(staging, "on", "off"),
		"--compression=" + choose(compression, "encrypted", "off"),
		"--soft-delete.period=" + choose(softDelete, p.period().String(), "off"),
	}
}

func pick[T any](rng *rand.Rand, list []T) T { return list[rng.IntN(len(list))] }

// pickSome returns n distinct random elements of list, or all elements if there are fewer.
func pickSome[T any](rng *rand.Rand, list []T, n int) []T {
	list = slices.Clone(list)
	rng.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	return list[:min(n, len(list))]
}

func filter[T any](list []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(list), func(x T) bool { return !keep(x) })
}
