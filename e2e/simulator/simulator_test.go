package simulator

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/internal/argon"
)

var (
	seedList = flag.String("sim.seeds", "1,9", "the seeds to run, such as 1-20,77; new for random ones")
	with     = flag.String("sim.with", "", "skip the seeds whose plan lacks one of these features or faults, separated by commas")
	duration = flag.Duration("sim.for", 0, "start runs for so long, and repeat the seeds if they are too few; 0: each seed once")
	failures = flag.Int("sim.failures", 1, "stop after so many failed runs")
	logDir   = flag.String("sim.logs", "", "directory for the logs of all runs; by default only those of failed runs are kept")
	realTime = flag.Bool("sim.real-time", false, "run in real time, in which disks can also hang")
	complete = flag.Bool("sim.complete", false, "go on until every kind of fault, operation and recovery has occurred, and fail after three times -sim.for")
)

// childVariable is the environment variable that passes the seed to the child process of a run.
const childVariable = "SIMULATOR_SEED"

// result is the outcome of a run. The child process prints it as JSON on standard output.
type result struct {
	Failure string
	Counts  map[string]int
}

// TestSimulator runs each seed in its own child process.
func TestSimulator(t *testing.T) {
	if seed, err := strconv.ParseUint(os.Getenv(childVariable), 10, 64); err == nil {
		runChild(t, seed)
		return
	}
	var (
		mu           sync.Mutex
		counts       = map[string]int{}
		runs, failed int
		workers      sync.WaitGroup
	)
	require.Positive(t, *failures, "-sim.failures")
	require.GreaterOrEqual(t, *duration, time.Duration(0), "-sim.for")
	require.DirExists(t, cmp.Or(*logDir, os.TempDir()), "-sim.logs")
	for name := range strings.SplitSeq(*with, ",") {
		p := planOf(0)
		_, isFeature := p.features[feature(name)]
		_, isFault := p.faults[name]
		require.True(t, name == "" || isFeature || isFault, "-sim.with: %q is neither a feature nor a fault", name)
	}
	next, began := seeds(t), time.Now()
	parallelism := runtime.GOMAXPROCS(0)
	if *realTime {
		parallelism *= 4 // real-time runs spend most of their time waiting
	}
	missing := func() []string {
		return filter(expectedCounts(*realTime), func(name string) bool { return *complete && counts[name] == 0 })
	}
	// Some recoveries occur in one of fifty runs or fewer, so a slow machine needs more time.
	timeIsUp := func() bool {
		elapsed := time.Since(began)
		return *duration > 0 && elapsed >= *duration && (len(missing()) == 0 || elapsed >= 3**duration)
	}
	for range parallelism {
		workers.Go(func() {
			for {
				mu.Lock()
				seed, ok := next()
				ok = ok && failed < *failures && !timeIsUp()
				mu.Unlock()
				if !ok {
					return
				}
				if !isWanted(seed) {
					continue
				}
				r := runSeed(t, seed)
				mu.Lock()
				runs++
				if r.Failure != "" {
					failed++
				}
				for name, n := range r.Counts {
					counts[name] += n
				}
				mu.Unlock()
			}
		})
	}
	workers.Wait()
	var report strings.Builder
	for _, name := range keysOf(counts) {
		fmt.Fprintf(&report, "%10d %s\n", counts[name], name)
	}
	t.Logf("%d runs in %v, of which %d have failed\n%s", runs, time.Since(began).Round(time.Second), failed, &report)
	require.Positive(t, counts["total: acknowledged writes"])
	require.Empty(t, missing(), "these have never occurred")
}

func planOf(seed uint64) plan { return newPlan(seed, rand.New(rand.NewPCG(seed, 0)), *realTime) }

// isWanted reports whether the plan of a seed has everything that -sim.with names.
func isWanted(seed uint64) bool {
	p := planOf(seed)
	return !slices.ContainsFunc(strings.Split(*with, ","), func(name string) bool { return name != "" && !p.has(feature(name)) && !p.faults[name] })
}

// seeds returns a function that yields the seeds selected by -sim.seeds, one per call.
func seeds(t *testing.T) func() (uint64, bool) {
	if *seedList == "new" {
		require.Positive(t, *duration, "new seeds need -sim.for")
		return func() (uint64, bool) { return uint64(rand.Uint32()), true }
	}
	var all []uint64
	for part := range strings.SplitSeq(*seedList, ",") {
		first, last, isRange := strings.Cut(part, "-")
		if !isRange {
			last = first
		}
		from, err := strconv.ParseUint(first, 10, 64)
		require.NoError(t, err, "-sim.seeds")
		to, err := strconv.ParseUint(last, 10, 64)
		require.NoError(t, err, "-sim.seeds")
		for ; from <= to; from++ {
			all = append(all, from)
		}
	}
	require.NotEmpty(t, all, "-sim.seeds")
	i := -1
	return func() (uint64, bool) {
		i++
		return all[i%len(all)], i < len(all) || *duration > 0
	}
}

// runSeed runs one seed in a child process. If the run fails, it reports the failure with a command
// that repeats the run.
func runSeed(t *testing.T, seed uint64) (r result) {
	var out, log bytes.Buffer
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestSimulator$", fmt.Sprint("-sim.real-time=", *realTime))
	if testing.CoverMode() != "" {
		// The profile of this process includes all counters in that directory.
		child.Args = append(child.Args, "-test.gocoverdir="+flag.Lookup("test.gocoverdir").Value.String())
	}
	child.Env = []string{fmt.Sprint(childVariable, "=", seed), "GOMAXPROCS=" + fmt.Sprint(1+seed%2), "GOGC=300", "GORACE=halt_on_error=1"}
	child.Stdout, child.Stderr = &out, &log
	began := time.Now()
	if err := child.Run(); err != nil || json.NewDecoder(bytes.NewReader(out.Bytes())).Decode(&r) != nil {
		r.Failure = fmt.Sprintf("the process has crashed: %v: %s", err, crashLine(log.String()))
		log.Write(out.Bytes())
	}
	if r.Failure == "" && *logDir == "" {
		return r
	}
	f, err := os.CreateTemp(*logDir, fmt.Sprintf("minikv-simulator-%d-*.log", seed))
	if err == nil {
		_, err = f.Write(log.Bytes())
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		t.Errorf("seed %d has ended with %q, and its log cannot be saved: %v", seed, r.Failure, err)
	} else if r.Failure == "" {
		t.Logf("seed %d: %v, %d s simulated", seed, child.ProcessState.UserTime()+child.ProcessState.SystemTime(), r.Counts["total: simulated seconds"])
	} else {
		t.Errorf("seed %d has failed after %v: %s\n\nIts faults and steps:\n%s\nThe whole log: %s\nRepeat it until it fails again:\n"+
			"\tgo test ./e2e/simulator -run TestSimulator -sim.seeds %[1]d -sim.for 9m -sim.real-time=%[6]t",
			seed, time.Since(began).Round(time.Second), r.Failure, outline(log.String()), filepath.Clean(f.Name()), *realTime)
	}
	return r
}

func crashLine(log string) string {
	for line := range strings.Lines(log) {
		if strings.HasPrefix(line, "panic:") || strings.HasPrefix(line, "fatal error:") || strings.HasPrefix(line, "WARNING: DATA RACE") {
			return line
		}
	}
	return ""
}

// outline returns the log lines about the plan, storms, faults and audits, and the first occurrence
// of each operator command.
func outline(log string) string {
	var b strings.Builder
	for line := range strings.Lines(log) {
		words := strings.Fields(line)
		_, command, _ := strings.Cut(line, "$ minikv")
		if !strings.Contains(b.String(), command) || len(words) > 1 && slices.Contains([]string{"plan", "storm", "fault", "audit"}, words[1]) {
			b.WriteString(line)
		}
	}
	return b.String()
}

// runChild runs one seed, writes its log to standard error, and exits the process. If coverage is
// measured, it returns instead, so that package testing writes the counters.
func runChild(t *testing.T, seed uint64) {
	argon.LowerCostForTests()
	ended := make(chan result, 1) // created outside the synctest bubble
	end := func(failure string, counts map[string]int) {
		ended <- result{failure, counts}
		select {}
	}
	var ticks atomic.Int64
	simulate := func(*testing.T) {
		if !*realTime {
			// Simulated time begins in 2000, but a store treats a clock before 2026 as one that was never
			// set.
			time.Sleep(time.Until(time.Date(2028, 1, 1, 0, 0, 0, 0, time.UTC)))
		}
		go func() {
			for range time.Tick(100 * time.Millisecond) {
				ticks.Add(1)
			}
		}()
		run(seed, *realTime, os.Stderr, end)
	}
	if *realTime {
		go simulate(t)
	} else {
		go synctest.Test(t, simulate)
	}
	r := awaitResult(ended, &ticks)
	if r.Failure != "" {
		_, _ = os.Stderr.WriteString(inproc.AllStacks()) // the failure is reported even without the stacks
	}
	require.NoError(t, json.NewEncoder(os.Stdout).Encode(r))
	if testing.CoverMode() == "" {
		syscall.Exit(0)
	}
}

// awaitResult waits for the end of a run. Simulated time advances only while no goroutine runs or
// waits for a mutex. The run fails if simulated time stands still while no goroutine runs, or if it
// stands still for a minute.
func awaitResult(ended <-chan result, ticks *atomic.Int64) result {
	for last, still := int64(-1), 0; ; {
		select {
		case r := <-ended:
			return r
		case <-time.After(time.Second):
		}
		still++
		if ticks.Load() != last {
			last, still = ticks.Load(), 0
		}
		if still < 2 {
			continue
		}
		if waiting, stuck := inproc.FindStalled(inproc.AllStacks()); stuck || still > 60 {
			return result{Failure: "simulated time stands still. These goroutines wait for a mutex, or spin:\n" + waiting}
		}
	}
}
