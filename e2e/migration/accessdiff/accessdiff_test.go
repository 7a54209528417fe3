//go:build e2e

// Package accessdiff compares the authorization decisions of a real MinIO with those of minikv
// under the name minio: in a new store, after a takeover, and after the setup job has run again.
// Each difference must belong to a class in docs/reference/minio-access.md.
//
// Begin with the type scenario, and with TestDecisionsAgreeWithMinIO.
package accessdiff

import (
	"flag"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

var (
	seed      = flag.Uint64("accessdiff.seed", 1, "the seed of the policies")
	scenarios = flag.Int("accessdiff.scenarios", 8, "the number of buckets, each with five callers and policies")
)

func TestMain(m *testing.M) { harness.Main(m) }

// These are the stores that are compared with MinIO.
const (
	newOne    = "new store"
	takenOver = "taken over"
	rerun     = "taken over, after the job"
)

func TestDecisionsAgreeWithMinIO(t *testing.T) {
	folder := t.TempDir()
	minio, stopMinIO := startMinIO(t, folder)
	all := make([]*scenario, *scenarios)
	theirs := make([]map[decision]bool, len(all))
	for i := range all {
		sc := &scenario{number: i}
		sc.createBucket(minio)
		drawScenario(sc, *seed, minio)
		sc.runSetupJob(minio, false)
		all[i], theirs[i] = sc, sc.decide(minio)
	}
	stopMinIO()

	fresh, successor := startMinikv(t, t.TempDir()), startMinikv(t, folder)
	seen, allowed := map[string]int{}, 0
	for i, sc := range all {
		sc.createBucket(fresh)
		sc.runSetupJob(fresh, false)
		compare(t, difference{sc: sc, store: newOne, theirs: theirs[i], ours: sc.decide(fresh)}, seen)
		afterTakeover := sc.decide(successor)
		compare(t, difference{sc: sc, store: takenOver, theirs: theirs[i], ours: afterTakeover}, seen)
		sc.runSetupJob(successor, true)
		compare(t, difference{sc: sc, store: rerun, theirs: theirs[i], ours: sc.decide(successor)}, seen)
		for _, ok := range theirs[i] {
			if ok {
				allowed++
			}
		}
	}
	total := len(all) * len(callers) * len(requests)
	assert.Greater(t, allowed, total/20, "the policies allow too little to show anything")
	t.Logf("%d decisions for each of 3 stores with seed %d, of which MinIO allows %d; differences by class: %v", total, *seed, allowed, seen)
}

// compare fails the test for each difference without a class, and counts the others in seen.
func compare(t *testing.T, d difference, seen map[string]int) {
	for _, d.caller = range callers {
		var unlisted []string
		for _, r := range requests {
			d.request = r.name
			if d.theirs[d.decision] == d.ours[d.decision] {
				continue
			}
			if class := classOf(d); class != "" {
				seen[class]++
			} else {
				unlisted = append(unlisted, map[bool]string{true: "allows ", false: "denies "}[d.ours[d.decision]]+r.name)
			}
		}
		if unlisted != nil {
			t.Errorf("scenario %d, %s, %s: only minikv %s\ncaller: %s\nbucket: %s", d.sc.number, d.store, d.caller,
				strings.Join(unlisted, ", "), d.sc.policiesOf(d.caller).text(), d.sc.policies[visitor].text())
		}
	}
}

func TestTheManualListsTheClasses(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/minio-access.md")
	require.NoError(t, err)
	_, section, _ := strings.Cut(string(page), "\n## Remaining differences\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var documented, known []string
	for _, row := range regexp.MustCompile(`(?m)^\| ([^|]+) \| (More|Less) \|`).FindAllStringSubmatch(section, -1) {
		documented = append(documented, row[1]+": "+row[2])
	}
	for _, c := range classes {
		known = append(known, c.name+": "+map[bool]string{true: "More", false: "Less"}[c.allowsMore])
	}
	require.ElementsMatch(t, known, documented)
}
