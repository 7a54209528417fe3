// Command apply measures the state machine alone: from the bytes of a log entry to its committed
// batch. Each coordinator does that in one goroutine, so it bounds the writes of a whole cluster.
//
//	go run ./e2e/bench/apply -against 2790657
//
// With -against, it builds itself inside that commit too, runs both in turns, and fails unless both
// store the same rows. It must therefore use only what that commit exports.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"text/tabwriter"

	"minikv/coordinator/meta"
	"minikv/internal/object"
)

var (
	against = flag.String("against", "", "commit to compare with")
	objects = flag.Int("objects", 200_000, "objects that each run writes")
	rounds  = flag.Int("rounds", 3, "runs of each workload; the median counts")
	profile = flag.String("profile", "", "with -run, write a CPU profile to this file")
	only    = flag.String("run", "", "run this workload once, and print its result as JSON")
	level   = flag.Uint("level", meta.Level, "with -run, the format level of the store")
)

// sharedLevel is a format level that every compared commit knows.
const sharedLevel = object.LevelSealed

func main() {
	flag.Parse()
	run := compare
	if *only != "" {
		run = runOne
	}
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "apply:", err)
		os.Exit(1)
	}
}

func runOne() error {
	i := slices.IndexFunc(workloads, func(w workload) bool { return w.name == *only })
	if i < 0 {
		return fmt.Errorf("there is no workload %q", *only)
	}
	r, err := workloads[i].run(*objects, uint32(*level))
	if err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(r)
}

// contender is a program and the format level of its store.
type contender struct {
	name, program string
	level         uint32
}

func compare() error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	all := []contender{{"this tree", self, meta.Level}}
	if *against != "" {
		dir, err := os.MkdirTemp("", "minikv-apply")
		if err != nil {
			return err
		}
		defer os.RemoveAll(dir)
		old, err := buildIn(*against, dir)
		if err != nil {
			return err
		}
		all = append([]contender{{*against, old, sharedLevel}, {"this tree", self, sharedLevel}}, all...)
	}
	out := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	defer out.Flush()
	fmt.Fprintln(out, "WORKLOAD\tPROGRAM\tLEVEL\tAPPLY µs\tRATIO\tWRITES/s\tPROCESS µs\tRATIO\tALLOCATIONS")
	for _, w := range workloads {
		results := make([][]result, len(all))
		for range *rounds {
			for i, c := range all {
				r, err := c.run(w)
				if err != nil {
					return fmt.Errorf("%s, %s: %w", c.name, w.name, err)
				}
				if results[i] = append(results[i], r); c.level == all[0].level && r.Hash != results[0][0].Hash {
					return fmt.Errorf("%s: %s and %s store different rows", w.name, c.name, all[0].name)
				}
			}
		}
		base := median(results[0])
		for i, c := range all {
			r := median(results[i])
			fmt.Fprintf(out, "%s\t%s\t%d\t%.2f\t%.2f\t%.0f\t%.2f\t%.2f\t%.1f\n", w.name, c.name, c.level,
				r.Apply, r.Apply/base.Apply, 1e6/r.Apply, r.Process, r.Process/base.Process, r.Allocations)
		}
	}
	return nil
}

func (c contender) run(w workload) (r result, err error) {
	cmd := exec.Command(c.program, "-run", w.name, "-objects", fmt.Sprint(*objects), "-level", fmt.Sprint(c.level))
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err == nil {
		err = json.Unmarshal(out, &r)
	}
	return r, err
}

func median(all []result) result {
	of := func(field func(result) float64) float64 {
		var values []float64
		for _, r := range all {
			values = append(values, field(r))
		}
		slices.Sort(values)
		return values[len(values)/2]
	}
	return result{
		Apply: of(func(r result) float64 { return r.Apply }), Process: of(func(r result) float64 { return r.Process }),
		Allocations: all[0].Allocations,
	}
}

// buildIn builds this program with the packages of a commit, in dir.
func buildIn(commit, dir string) (string, error) {
	const script = `set -e
cd "$(git rev-parse --show-toplevel)"
git archive -o "$2/source.tar" "$1"
tar -xf "$2/source.tar" -C "$2"
cp -R e2e/bench/apply "$2/measured"
cd "$2" && go build -trimpath -o apply ./measured`
	if out, err := exec.Command("sh", "-c", script, "sh", commit, dir).CombinedOutput(); err != nil {
		return "", fmt.Errorf("build in %s: %w\n%s", commit, err, out)
	}
	return filepath.Join(dir, "apply"), nil
}
