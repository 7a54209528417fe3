package simulator

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// layout is the shape of a new store.
type layout struct {
	nodes, coordinators int
	disks               int    // of each node
	code                string // the setting
}

var layouts = []layout{
	{1, 1, 1, "off"}, {1, 1, 1, "off"}, {1, 1, 2, "off"}, {1, 1, 3, "off"}, {1, 1, 4, "off"},
	{1, 1, 4, "2+2"}, {1, 1, 5, "2+2"}, {1, 1, 7, "4+2"},
	{3, 3, 1, "off"}, {3, 3, 1, "off"}, {3, 3, 2, "off"}, {3, 3, 2, "3+2"},
	{4, 3, 1, "off"}, {4, 3, 1, "2+2"}, {5, 3, 1, "2+2"}, {5, 5, 1, "3+2"},
}

// feature is something that only some runs use. A run with few features exercises each more often.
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
	quickRebuild feature = "short out-after"
)

var features = []feature{
	staging, compression, encryption, multipart, versions, locks, lifecycle, quotas, softDelete, watchers, events,
	replication, standby, contention, maintenance, changes, quickRebuild,
}

// farJump is an error of a clock that the store never takes for the right time.
const farJump = 400 * 24 * time.Hour

// plan is what a seed has chosen.
type plan struct {
	layout
	features map[feature]bool
	faults   map[string]bool // by name; also disasters
	rounds   int
	fsync    string // the setting of the first site

	jumps []time.Duration // by which clocks jump, in both directions

	segmentBytes    int    // of the Raft log, and half of a memtable
	snapshotBytes   uint64 // of the Raft log between two snapshots
	trailingEntries uint64 // that stay behind a snapshot; few, so that snapshots are sent
}

func newPlan(rng *rand.Rand, realTime bool) plan {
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
	p.faults[clockJump] = rng.IntN(3) == 0 // it rules out some checks of the past
	p.fsync = pick(rng, append(slices.Repeat([]string{"always"}, 8), "interval", "never"))
	p.faults[hungDisk] = realTime
	if realTime {
		p.rounds = 1
	}
	return p
}

func (p *plan) has(f feature) bool { return p.features[f] }

// period returns how long soft delete keeps objects, if it is on.
func (p *plan) period() time.Duration {
	if p.has(shortPeriod) {
		return 2 * time.Minute
	}
	return 24 * time.Hour
}

// syncs reports whether the first site syncs each write before it acknowledges it.
func (p *plan) syncs() bool { return p.fsync == "always" }

func (p *plan) String() string {
	return fmt.Sprintf("%d nodes (%d coordinators) with %d disks each, code %s, fsync %s, %d rounds\nfeatures: %s\nfaults: %s",
		p.nodes, p.coordinators, p.disks, p.code, p.fsync, p.rounds, enabledNames(p.features), enabledNames(p.faults))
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

// settings returns the flags of every node. They shorten hours and days to what a run can wait for.
func (p *plan) settings() []string {
	choose := func(f feature, with, without string) string {
		if p.has(f) {
			return with
		}
		return without
	}
	return []string{
		"--shards=8", "--blob.size=512KiB", "--volume.reserve=8MiB", "--ballast.size=1MiB", "--console.address=off",
		"--epoch.interval=10s", "--epoch.lag=6", "--queue.delay=20s", "--collect.interval=5s", "--compare.interval=1m",
		"--down-after=10s", "--rebalance.delay=1m", "--lifecycle.day=" + lifecycleDay.String(), "--changes.keep=1d",
		"--customer-keys-plaintext", "--plaintext-basic",
		"--out-after=" + choose(quickRebuild, "20s", "10m"),
		"--staging.mode=" + choose(staging, "on", "off"),
		"--compression=" + choose(compression, "encrypted", "off"),
		"--soft-delete.period=" + choose(softDelete, p.period().String(), "off"),
	}
}

func pick[T any](rng *rand.Rand, list []T) T { return list[rng.IntN(len(list))] }

// pickSome returns n different elements, or all if there are fewer.
func pickSome[T any](rng *rand.Rand, list []T, n int) []T {
	list = slices.Clone(list)
	rng.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	return list[:min(n, len(list))]
}

func filter[T any](list []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(list), func(x T) bool { return !keep(x) })
}
