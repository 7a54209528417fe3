package coordinator_test

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"minikv/coordinator"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

const mib = 1 << 20

// TestSpaceScripts runs the scripts whose language testdata/space/README.md describes.
func TestSpaceScripts(t *testing.T) {
	files, err := filepath.Glob("testdata/space/*.txt")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			simulate(t, func(t *testing.T) { datadriven.RunTest(t, file, new(spaceScript).run) })
		})
	}
}

// spaceScript runs the commands of one script.
type spaceScript struct {
	*spaceStore
}

func (s *spaceScript) run(t *testing.T, d *datadriven.TestData) string {
	switch d.Cmd {
	case "new":
		s.spaceStore = openSpaceStore(t, scriptArgs{t, d.CmdArgs})
	case "run":
	default:
		d.Fatalf(t, "unknown directive %q", d.Cmd)
	}
	var out strings.Builder
	for line := range strings.Lines(d.Input) {
		line = strings.TrimSpace(line)
		if result := s.lines(line); result != "" {
			fmt.Fprintf(&out, "%s: %s\n", line, result)
		}
		for _, entry := range s.logs.TakeAll() {
			if entry.Level >= zap.WarnLevel {
				fmt.Fprintf(&out, "log: %s\n", entry.Message)
			}
		}
	}
	return out.String()
}

// lines runs commands for a test without a script, and returns the result of the last.
func (s *spaceScript) lines(lines ...string) (result string) {
	for _, line := range lines {
		command, args, err := datadriven.ParseLine(line)
		require.NoError(s.t, err)
		result = s.do(command, scriptArgs{s.t, args})
	}
	return result
}

func (s *spaceScript) do(command string, a scriptArgs) (result string) {
	switch command {
	case "bucket":
		s.createBucket(a)
	case "recreate":
		s.recreateBucket(a.name())
	case "volume":
		s.setVolume(a)
	case "disk":
		s.setFree(a.bytes("free", 0))
	case "database":
		s.setDatabase(a)
	case "backlog":
		s.SetBacklog(!a.has("off"))
	case "backup":
		s.beginBackup(a.has("narrow"))
	case "elect":
		s.BeginTerm()
		s.trimmer = s.Trimmer()
	case "tick":
		must(s.t, s.TickOnce(s.t.Context()))
	case "jump":
		s.clock.jump(a.duration())
	case "wait":
		s.clock.move(a.duration())
	case "put":
		return s.put(a)
	case "delete":
		return s.delete(a)
	case "step":
		return s.trimStep(a.duration())
	case "collect":
		return s.collect()
	case "shrink":
		return s.shrinkStep(a.duration())
	case "outlook":
		return s.outlook(a)
	case "reserve":
		return s.reserve()
	default:
		s.t.Fatalf("unknown command %q", command)
	}
	return ""
}

func (s *spaceScript) put(a scriptArgs) string {
	outcomes := map[string]int{}
	for range a.count("count", 1) {
		outcomes[s.outcome(s.putCommand(a.name(), a))]++
	}
	if len(outcomes) == 1 && outcomes["ok"] > 0 {
		return ""
	}
	return tally(outcomes)
}

// delete sends requests that each delete the given number of keys.
func (s *spaceScript) delete(a scriptArgs) string {
	outcomes := map[string]int{}
	for range a.count("count", 1) {
		outcomes[s.outcome(s.deleteCommand(a.name(), a))]++
		if a.has("slowly") {
			s.shrinkStep(time.Second)
		}
	}
	return tally(outcomes)
}

// outcome proposes a command, and describes what its client sees.
func (s *spaceScript) outcome(cmd *metapb.Command) string {
	began := time.Now()
	r, err := s.Propose(s.t.Context(), cmd)
	outcome := "ok"
	switch {
	case errs.Is(err, errs.StorageFull):
		outcome = "refused"
	case errs.Is(err, errs.NotProposed):
		outcome = "retry later"
	default:
		require.NoError(s.t, err)
		require.False(s.t, r.Failed, r.Message)
	}
	if waited := time.Since(began).Truncate(time.Second); waited > 0 {
		outcome += " after " + waited.String()
	}
	return outcome
}

func tally(outcomes map[string]int) string {
	var parts []string
	for _, outcome := range slices.Sorted(maps.Keys(outcomes)) {
		if n := outcomes[outcome]; n > 1 || len(outcomes) > 1 {
			outcome = fmt.Sprint(n, " ", outcome)
		}
		parts = append(parts, outcome)
	}
	return strings.Join(parts, ", ")
}

// trimStep runs the trimmer once, and describes what it has done and decided.
func (s *spaceScript) trimStep(after time.Duration) string {
	before, applied := s.historyRows(), s.LastApplied()
	s.step(after)
	now := s.historyRows()

	var dropped, facts []string
	for _, name := range slices.Sorted(maps.Keys(before)) {
		if before[name] > now[name] {
			dropped = append(dropped, fmt.Sprint(before[name]-now[name], " of ", name))
		}
	}
	if len(dropped) > 0 {
		facts = append(facts, "drops "+strings.Join(dropped, " and "))
	}
	if commands := s.LastApplied() - applied; commands > 0 {
		facts = append(facts, fmt.Sprint("commands=", commands))
	}
	if s.SkipsQueueDelay() {
		facts = append(facts, "no queue delay")
	}
	if pause := s.trimmer.Next(s.clock.Now()); pause != time.Second {
		facts = append(facts, fmt.Sprint("next step in ", pause))
	}
	return cmp.Or(strings.Join(facts, ", "), "nothing")
}

func (s *spaceScript) collect() string {
	before := len(s.blobs.deleted)
	must(s.t, s.CollectIfDue(s.t.Context()))
	return fmt.Sprint("frees ", mibs((len(s.blobs.deleted)-before)*testBlobSize))
}

// shrinkStep runs the shrinker once, and lists its calls to the database. The step goes on in the
// background while a compaction hangs.
func (s *spaceScript) shrinkStep(after time.Duration) string {
	s.clock.move(after)
	done := make(chan error, 1)
	go func() { done <- s.shrinker(s.t.Context()) }()
	synctest.Wait()
	calls := s.db.takeCalls()
	if len(done) == 0 {
		calls = append(calls, "still running")
	} else if <-done != nil {
		calls = append(calls, "fails")
	}
	return cmp.Or(strings.Join(calls, ", "), "nothing")
}

func (s *spaceScript) outlook(a scriptArgs) string {
	o := s.Outlook()
	if a.has("if-low") {
		o = s.OutlookIfLow()
	}
	if a.has("for-heartbeat") {
		o = s.OutlookFor(s.volumes[0].report)
	}
	if o == nil {
		return "none"
	}
	facts := []string{"freeing=" + mibs(o.FreeingBytes)}
	if o.LargestObject != nil {
		facts = append(facts, "largest-object="+mibs(*o.LargestObject))
	}
	if len(o.Uneven) > 0 {
		facts = append(facts, fmt.Sprint("uneven=", o.Uneven))
	}
	if o.Hurry {
		facts = append(facts, "hurry")
	}
	return strings.Join(facts, " ")
}

func (s *spaceScript) reserve() string {
	ballast := int64(0)
	if info, err := s.cfg.FS.Stat("/c/BALLAST"); err == nil {
		ballast = info.Size()
	}
	return fmt.Sprintf("reserve=%s ballast=%s missing-ballast=%s", mibs(s.Reserve(s.diskSize)), mibs(ballast), mibs(s.MissingBallast()))
}

// beginBackup takes a checkpoint, and keeps it until the script ends.
func (s *spaceScript) beginBackup(narrow bool) {
	done := make(chan error, 1)
	go func() {
		done <- s.WithCheckpoint(s.t.Context(), func(c *coordinator.Checkpoint) error {
			if narrow {
				c.HoldOnly(needsEveryRun)
			}
			<-s.t.Context().Done()
			return s.t.Context().Err()
		})
	}()
	synctest.Wait()
	s.t.Cleanup(func() { require.ErrorIs(s.t, <-done, context.Canceled) })
}

func mibs[N int | int64 | uint64](bytes N) string {
	return strconv.FormatFloat(float64(bytes)/mib, 'f', 1, 64)
}

// scriptArgs are the arguments of a command.
type scriptArgs struct {
	t    *testing.T
	args []datadriven.CmdArg
}

func (a scriptArgs) name() string { return a.args[0].Key }

func (a scriptArgs) has(key string) bool {
	return slices.ContainsFunc(a.args, func(arg datadriven.CmdArg) bool { return arg.Key == key })
}

func (a scriptArgs) text(key, otherwise string) string {
	for _, arg := range a.args {
		if arg.Key == key && len(arg.Vals) == 1 {
			return arg.Vals[0]
		}
	}
	return otherwise
}

func (a scriptArgs) count(key string, otherwise int) int {
	n, err := strconv.Atoi(a.text(key, strconv.Itoa(otherwise)))
	require.NoError(a.t, err)
	return n
}

// bytes returns the value of an argument in MiB, or otherwise, which is in bytes.
func (a scriptArgs) bytes(key string, otherwise int64) int64 {
	if !a.has(key) {
		return otherwise
	}
	n, err := strconv.ParseFloat(a.text(key, ""), 64)
	require.NoError(a.t, err)
	return int64(n * mib)
}

// duration returns the only argument, which defaults to one second.
func (a scriptArgs) duration() time.Duration {
	if len(a.args) == 0 {
		return time.Second
	}
	d, err := time.ParseDuration(a.name())
	require.NoError(a.t, err)
	return d
}

func observeLogs(cfg *coordinator.Config) *observer.ObservedLogs {
	core, logs := observer.New(zap.InfoLevel)
	cfg.Log = zap.New(core)
	return logs
}

func TestEarlyTrimsAreLoggedWithTheirReasonOnceAMinute(t *testing.T) {
	simulate(t, func(t *testing.T) {
		s := &spaceScript{openSpaceStore(t, scriptArgs{t: t})}
		reasonsAfter := func(lines ...string) (reasons []any) {
			s.lines(lines...)
			for _, entry := range s.logs.TakeAll() {
				reasons = append(reasons, entry.ContextMap()["reason"])
			}
			return reasons
		}
		low := []any{"writes are about to fill the volumes"}
		require.Empty(t, reasonsAfter("bucket a deleted=30", "put a", "step"))
		require.Equal(t, low, reasonsAfter("volume room=0", "put a", "step"))
		require.Empty(t, reasonsAfter("put a", "step 59s"))
		require.Equal(t, low, reasonsAfter("put a", "step"))
	})
}

func TestTrimmerMeasuresTheDatabaseAfterWrites(t *testing.T) {
	simulate(t, func(t *testing.T) {
		s := &spaceScript{openSpaceStore(t, scriptArgs{t, []datadriven.CmdArg{{Key: "default-reserve"}}})}
		before := s.Reserve(s.diskSize)
		s.db.set(databaseState{bytes: 10 * mib})
		s.lines("bucket a")
		require.InDelta(t, before+20*mib, s.Reserve(s.diskSize), 10)
	})
}

func TestTrimmerReadsTheHistoriesOnlyForTheirAgeWhileThereIsRoom(t *testing.T) {
	simulate(t, func(t *testing.T) {
		s := &spaceScript{openSpaceStore(t, scriptArgs{t: t})}
		s.lines("bucket a deleted=3")
		before := s.Status().Reads
		s.step(time.Minute)
		require.Equal(t, before+1, s.Status().Reads)
	})
}
