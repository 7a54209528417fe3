//go:build e2e

// Package s3diff sends the same S3 and STS requests to a real MinIO and to minikv under the name
// minio, and compares the responses and the effects. Each difference must belong to a class in the
// table "Differences from MinIO" of the manual.
//
// A trial is the request of one operation, changed by some forms. Begin with the type operation,
// the method request.apply and the function runTrials.
package s3diff

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/gateway/s3"
)

var (
	seed   = flag.Uint64("s3diff.seed", 1, "the seed of the random trials")
	random = flag.Int("s3diff.trials", 100, "the number of random trials")
	only   = flag.String("s3diff.only", "", "a regular expression that selects trials by their description")
)

func TestMain(m *testing.M) { harness.Main(m) }

// trial is one request that both servers get, on a fixture of its own.
type trial struct {
	op    operation
	key   string
	forms []string
	order uint64 // the seed that shuffles the parameters
}

func (tr trial) String() string {
	return fmt.Sprintf("%s %q [%s]", tr.op.name, tr.key, strings.Join(tr.forms, and))
}

// listedTrials returns each operation's plain request, and one for each of its own forms.
func listedTrials() (trials []trial) {
	for _, op := range operations {
		trials = append(trials, trial{op: op, key: plainKey})
		for _, form := range op.forms {
			trials = append(trials, trial{op: op, key: plainKey, forms: []string{form}})
		}
	}
	return trials
}

// randomTrials combines listed trials with a key, a general form and an order of the parameters.
func randomTrials() (trials []trial) {
	rng := rand.New(rand.NewPCG(*seed, 0))
	listed := slices.DeleteFunc(listedTrials(), func(tr trial) bool { return tr.op.isSTS() })
	for range *random {
		tr := listed[rng.IntN(len(listed))]
		tr.key = oddKeys[rng.IntN(len(oddKeys))]
		general := generalForms[rng.IntN(len(generalForms))]
		if !overlap(strings.Join(tr.forms, and), general) {
			tr.forms = append(slices.Clone(tr.forms), general)
		}
		tr.order = rng.Uint64()
		trials = append(trials, tr)
	}
	return trials
}

var headerOrParameter = regexp.MustCompile(`[\w-]+[:=]|@`)

// overlap reports whether two forms set the same header or parameter, or both have a manner.
func overlap(a, b string) bool {
	return slices.ContainsFunc(headerOrParameter.FindAllString(a, -1), func(name string) bool { return strings.Contains(b, name) })
}

// runTrials fails the test for each difference without a class, and returns the classes it saw.
func runTrials(t *testing.T, theirs, ours *server, trials []trial) map[string]int {
	selected := regexp.MustCompile(*only)
	seen := map[string]int{}
	for n, tr := range trials {
		if !selected.MatchString(tr.String()) {
			continue
		}
		for _, difference := range differences(theirs.run(tr, n), ours.run(tr, n)) {
			line := tr.String() + " " + difference
			if class := classOf(line); class != "" {
				seen[class]++
				continue
			}
			t.Errorf("unlisted: %s", line)
		}
	}
	t.Logf("%d trials with seed %d; differences by class: %v", len(trials), *seed, seen)
	return seen
}

// checkCoverage requires a row in operations for each operation that both servers have. It asks
// MinIO about the others: MinIO must refuse them, or take them for a request without a subresource.
func checkCoverage(t *testing.T, theirs *server) {
	lacking := regexp.MustCompile(`NotImplemented|MethodNotAllowed|BucketAlreadyOwnedByYou|BucketNotEmpty|<ListBucketResult`)
	names := theirs.prepare(trial{op: operation{setup: []request{putObject}}, key: plainKey}, "coverage")
	for _, op := range s3.Operations() {
		covered := slices.ContainsFunc(operations, func(o operation) bool { return o.name == op.Name })
		// MinIO takes RenameObject for the upload of an empty object, and annotations for the object.
		if covered || op.State == s3.NotImplemented || op.Name == "RenameObject" || op.Query == "annotation" {
			continue
		}
		require.Equal(t, s3.LevelBucket, op.Level, "%s has no row", op.Name)
		require.NotEmpty(t, op.Query, "%s has no row", op.Name)
		got := theirs.send(newRequest(op.Method+" $B?"+op.Query), names)
		assert.Regexp(t, lacking, got.body, "MinIO has %s, which has no row", op.Name)
	}
}

func TestTheManualListsTheClasses(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/s3-compatibility.md")
	require.NoError(t, err)
	_, section, _ := strings.Cut(string(page), "\n## Differences from MinIO\n")
	section, _, _ = strings.Cut(section, "\n#")
	_, table, _ := strings.Cut(section, "---|\n")
	var documented, known []string
	for _, row := range regexp.MustCompile(`(?m)^\| ([^|]+) \|`).FindAllStringSubmatch(table, -1) {
		documented = append(documented, row[1])
	}
	for _, c := range classes {
		known = append(known, c.name)
	}
	require.ElementsMatch(t, known, documented)
}
