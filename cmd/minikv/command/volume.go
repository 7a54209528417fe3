package command

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/progress"
	"minikv/volume/store"
)

// newVolume returns the minikv volume command, whose subcommands work offline on a volume that no
// process has open.
func newVolume(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "volume", Short: "Inspect, verify or compact a stopped volume",
		Long: "Inspect, verify or compact a volume offline. DIR is the volume's directory, which is " +
			"volume-1 in the server's data directory. Stop the server first: a volume that is in use is " +
			"refused.\n\n" +
			"After a crash, the volume is recovered first, as the server would do. When run as root, " +
			"the command switches to the user that owns the files.\n\n" +
			"To check whether objects have lost data, run minikv verify against a running server.",
		Example: "  minikv volume inspect ./data/volume-1\n  minikv volume verify ./data/volume-1 --json",
		Args:    noArgs, RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	c.AddCommand(newVolumeInspect(e), newVolumeVerify(e), newVolumeCompact(e))
	return c
}

// volumeCommand returns a subcommand that opens the volume in its DIR argument, calls run, closes
// the volume, and prints the report. run may add fields to the report.
func volumeCommand(e *env, name, short string, run func(ctx context.Context, st *store.Store, l *progress.Line, report map[string]any) error) *cobra.Command {
	c := &cobra.Command{Use: name + " DIR", Short: short}
	c.Flags().BoolVar(&e.json, "json", false, "print JSON")
	c.Args = func(_ *cobra.Command, args []string) error {
		if len(args) != 1 || args[0] == "" {
			return usagef("minikv volume %s takes one directory, such as ./data/volume-1", name)
		}
		return nil
	}
	c.RunE = func(cmd *cobra.Command, args []string) error {
		e.interrupted = "the work done so far is kept"
		line := e.progress()
		defer line.End()
		st, err := openStopped(e, line, args[0])
		if err != nil {
			return err
		}
		report := map[string]any{}
		start := time.Now()
		err = run(cmd.Context(), st, line, report)
		describeVolume(st, report)
		report["seconds"] = time.Since(start).Seconds()
		err = errors.Join(err, st.Close())
		line.End()
		perr := printReport(e, report)
		if err == nil {
			err = perr
		}
		return err
	}
	return c
}

// openStopped opens the existing volume in dir. It never creates a volume.
func openStopped(e *env, line *progress.Line, dir string) (*store.Store, error) {
	if err := checkVolumeDir(dir); err != nil {
		return nil, err
	}
	if err := actAsOwner(dir); err != nil {
		return nil, err
	}
	return store.Open(dir, stoppedOptions(dir, func(format string, args ...any) {
		_ = line.Print(e.err, format+"\n", args...) // a failure to log cannot be reported
	}))
}

// stoppedOptions returns store options that disable background work, rate limits and the space
// reserve. They create no ballast, but let the store release an existing one as the server would,
// because a volume on a full disk could not be recovered otherwise.
func stoppedOptions(dir string, logf func(format string, args ...any)) store.Options {
	o := store.Options{
		Tidy: -1, CompactDead: -1, CompactRate: -1, ScrubRate: -1, ScrubNowRate: -1, Reserve: -1, Ballast: -1, Logf: logf,
	}
	if fi, err := os.Stat(filepath.Join(dir, "ballast")); err == nil && fi.Size() > 0 {
		o.Ballast = fi.Size()
	}
	return o
}

// checkVolumeDir returns an error unless dir contains the VOLUME file that every volume has. If dir
// is a data directory, the error names the volume inside it.
func checkVolumeDir(dir string) error {
	has := func(dir string) error {
		_, err := os.Stat(filepath.Join(dir, "VOLUME"))
		return err
	}
	err := has(dir)
	switch {
	case err == nil:
		return nil
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}
	if _, err := os.Stat(dir); err != nil {
		return err
	}
	if within := filepath.Join(dir, "volume-1"); has(within) == nil {
		return usagef("%s is a data directory; its volume is %s", dir, within)
	}
	return usagef("%s is not a volume: it has no VOLUME file", dir)
}

// describeVolume adds the volume's ID, statistics and known damage to report.
func describeVolume(st *store.Store, report map[string]any) {
	s, id := st.Stats(), st.ID()
	report["volume"] = hex.EncodeToString(id[:])
	report["blobs"], report["bytes"] = s.Blobs, s.Bytes
	report["segments"], report["segment_bytes"] = s.Segments, s.SegmentBytes
	report["index_entries"], report["index_bytes"] = s.Entries, s.IndexBytes
	report["horizon"] = s.Horizon
	damage := []map[string]any{}
	for _, d := range st.Damage() {
		damage = append(damage, map[string]any{"segment": d.Segment, "from": d.From, "to": d.To, "cause": d.Cause})
	}
	bad := []map[string]any{}
	repairs := st.Repairs()
	slices.SortFunc(repairs, func(a, b store.Bad) int {
		return cmp.Or(cmp.Compare(a.Segment, b.Segment), cmp.Compare(a.Offset, b.Offset))
	})
	for _, b := range repairs {
		bad = append(bad, map[string]any{"blob": b.ID.String(), "segment": b.Segment, "offset": b.Offset, "cause": b.Cause})
	}
	report["damage"], report["bad"] = damage, bad
}

func printReport(e *env, report map[string]any) error {
	if e.json {
		return printJSON(e.out, report)
	}
	damage, bad := report["damage"].([]map[string]any), report["bad"].([]map[string]any)
	report["damage"], report["bad"] = len(damage), len(bad)
	var b strings.Builder
	for _, d := range damage {
		where := fmt.Sprintf("from %d to %d", d["from"], d["to"])
		if d["to"] == int64(-1) {
			where = "all of it"
		}
		fmt.Fprintf(&b, "damaged piece: %s, %s: %s\n", d["segment"], where, d["cause"])
	}
	for _, x := range bad {
		fmt.Fprintf(&b, "bad blob: %s in %s at %d: %s\n", x["blob"], x["segment"], x["offset"], x["cause"])
	}
	if err := printTree(e.out, "", report); err != nil {
		return err
	}
	_, err := fmt.Fprint(e.out, b.String())
	return err
}

func newVolumeInspect(e *env) *cobra.Command {
	onlyReport := func(context.Context, *store.Store, *progress.Line, map[string]any) error { return nil }
	return volumeCommand(e, "inspect", "Show the contents of a stopped volume", onlyReport)
}

// damagedError is the number of damaged items that minikv volume verify found. The command has
// already printed them.
type damagedError int64

func (damagedError) ExitCode() (int, exitRank) { return ExitDegraded, rankResult }

func (e damagedError) Error() string {
	return fmt.Sprintf("damaged: %d records, pieces of segments, or the index", int64(e))
}

func newVolumeVerify(e *env) *cobra.Command {
	verify := func(ctx context.Context, st *store.Store, l *progress.Line, report map[string]any) error {
		found, err := st.ScrubNow(ctx, func(p store.ScrubProgress) {
			l.Show(progress.State{What: "verifying", Done: p.Done, Total: p.Total, Left: p.ETA, More: p.Segment})
		})
		report["verified_records"] = found.Records
		report["verified_bytes"] = found.Bytes
		report["failed"] = found.Bad
		if err != nil {
			return err
		}
		if bad := max(found.Bad, int64(len(st.Damage()))); bad > 0 {
			return damagedError(bad)
		}
		return nil
	}
	c := volumeCommand(e, "verify", "Read and verify every record of a stopped volume", verify)
	c.Long = "Read and verify every record and the index of a stopped volume. Exits with 8 if anything " +
		"is damaged.\n\n" +
		"The command repairs nothing, but a damaged index is rebuilt at the next start. To repair " +
		"data from other replicas, run minikv verify --deep --repair against the running cluster."
	return c
}

func newVolumeCompact(e *env) *cobra.Command {
	var dead float64
	compact := func(ctx context.Context, st *store.Store, l *progress.Line, report map[string]any) error {
		done, err := st.CompactNow(ctx, dead, func(p store.CompactProgress) {
			l.Show(progress.State{What: "compacting", Done: p.Done, Total: p.Total, Left: p.ETA, More: p.Segment})
		})
		after := st.Stats()
		// Report the size of the removed segments minus the copied bytes. Comparing the volume's size
		// before and after would mislead, because new segments preallocate more space than they use.
		report["returned_bytes"] = after.Returned - done.Copied
		report["copied_bytes"] = done.Copied
		report["removed_segments"] = after.SegmentRemoved
		return err
	}
	c := volumeCommand(e, "compact", "Reclaim the disk space of deleted blobs", compact)
	c.Flags().Float64Var(&dead, "dead", 0.1, "minimum fraction of deleted data for a segment to be rewritten, 0 to 1")
	c.Long = "Reclaim the disk space of deleted blobs. The two segments that the server was writing to, " +
		"one for small and one for large blobs, are not compacted."
	c.PreRunE = func(*cobra.Command, []string) error {
		if !(dead >= 0 && dead <= 1) {
			return usagef("--dead: %v is not allowed; allowed: 0 to 1", dead)
		}
		return nil
	}
	return c
}
