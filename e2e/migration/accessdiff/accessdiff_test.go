//go:build e2e

// Package accessdiff compares the authorization decisions of a real MinIO with those of minikv
// under the name minio: in a new store, after a takeover, and after the setup job has run again.
// Each difference must belong to a class in docs/reference/minio.md.
//
// Begin with the type scenario, and with TestDecisionsAgreeWithMinIO.
package accessdiff

import (
	"flag"
	"os"
	"regexp"
	"strings"
	"testing"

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
	page, err := os.ReadFile("../../../docs/reference/minio.md")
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
