package command

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/cmd/minikv/progress"
	"minikv/internal/ops"
	"minikv/internal/units"
)

// jobPrinter prints the findings and the progress line of a long-running command, such as minikv
// verify or minikv import.
type jobPrinter struct {
	e    *env
	line *progress.Line

	counts     ops.StatusCounts // the store's totals; zero if unknown
	totalBytes int64            // object bytes to be read; 0 if unknown
}

func newJobPrinter(e *env) *jobPrinter { return &jobPrinter{e: e, line: e.progress()} }

// progress shows a text in the progress line, for work that has no measurable progress.
func (j *jobPrinter) progress(format string, args ...any) {
	j.line.Show(progress.State{What: fmt.Sprintf(format, args...)})
}

// end erases the progress line.
func (j *jobPrinter) end() { j.line.End() }

// fetchCounts requests the store's totals, which the progress bar needs. It does nothing if the
// progress line is not shown, and it ignores errors.
func (j *jobPrinter) fetchCounts(ctx context.Context, cl *client.Client) {
	if !j.line.Live() {
		return
	}
	if st, err := ops.Call(ctx, cl, ops.Status, &ops.None{}, nil); err == nil && st.Counts != nil {
		j.counts = *st.Counts
	}
}

// print writes a permanent line of output above the progress line, or v as JSON if --json is set.
func (j *jobPrinter) print(v any, format string, args ...any) error {
	if j.e.json {
		return printJSON(j.e.out, v)
	}
	return j.line.Print(j.e.out, format+"\n", args...)
}

func newVerify(e *env) *cobra.Command {
	var conn connection
	var q ops.VerifyRequest
	var limit, bucket string
	c := &cobra.Command{
		Use: "verify", Short: "Check the integrity of stored data against the metadata",
		Example: "  minikv verify\n  minikv verify --deep --repair --limit 100MiB",
		Long: "Check that the data of every object exists and that every volume holds the blobs that it " +
			"should, and count unreferenced blobs. Missing and damaged replicas are recorded: minikv status shows " +
			"them until they are repaired in the background. Ctrl-C stops the check. Requires root credentials.\n\n" +
			"With --deep, each volume also reads and verifies every replica, and each coordinator " +
			"every copy of its metadata. Then the gateway at " +
			"--endpoint reads every object as a GET does, and compares the data with the ETag and " +
			"checksums, including those of parts.\n\n" +
			"Each problem is printed on one line (one object with --json), followed by a summary. Exits " +
			"with 0 if there are no problems, with 8 if replicas or files of the metadata were missing, damaged or could not be " +
			"checked, and with 5 if object data is lost or wrong.",
		Args: noArgs,
	}
	conn.add(c, e)
	c.Flags().BoolVar(&q.Deep, "deep", false, "also read and verify every replica and every object")
	c.Flags().BoolVar(&q.Repair, "repair", false, "also repair damaged files of the metadata, wait for the repair of replicas, and end the reports of damaged segments")
	c.Flags().StringVar(&limit, "limit", "0", "read rate limit for --deep in bytes per second; 0 means no limit")
	typeFlags(c, "size", "limit")
	c.Flags().StringVar(&bucket, "bucket", "", "with --deep, read only the objects of this bucket, so that several gateways can share the work")
	c.RunE = func(cmd *cobra.Command, _ []string) (err error) {
		if bucket != "" && (!q.Deep || q.Repair) {
			return usagef("--bucket requires --deep, and cannot be combined with --repair")
		}
		if q.BytesPerSecond, err = units.ParseSize(limit); err != nil {
			return usagef("--limit: %w", err)
		}
		cl, err := conn.open()
		if err != nil {
			return err
		}
		e.interrupted = "the damage found so far is being repaired"
		j := newJobPrinter(e)
		defer j.end()
		j.fetchCounts(cmd.Context(), cl)
		contents := &ops.ContentsRequest{Bucket: bucket, BytesPerSecond: q.BytesPerSecond}
		if bucket != "" {
			read, err := j.readContents(cmd.Context(), cl, contents)
			if err != nil {
				return err
			}
			return read.verdict()
		}
		a, err := ops.Call(cmd.Context(), cl, ops.Verify, &q, func(line json.RawMessage) error { return j.verifyEvent(line) })
		if err != nil {
			return err
		}
		var read *contentsResult
		if q.Deep && (a.Metadata == nil || !a.Metadata.Stopped) {
			if read, err = j.readContents(cmd.Context(), cl, contents); err != nil {
				return err
			}
		}
		return j.printVerifyResult(a, read)
	}
	return c
}

func (j *jobPrinter) verifyEvent(line json.RawMessage) error {
	var ev ops.VerifyEvent
	if err := json.Unmarshal(line, &ev); err != nil {
		return err
	}
	if p := ev.Problem; p != nil {
		if p.Blob == "" {
			return j.print(ev, "%s: %s", p.Kind, p.Text)
		}
		return j.print(ev, "%s: blob %s on volume %d", p.Kind, p.Blob, p.Volume)
	}
	if p := ev.Progress; p != nil {
		j.line.Show(j.verifyState(p))
	}
	return nil
}

// verifyState converts the progress of a verification for the progress line. The unit follows the
// three phases: objects, then their replicas, then all blobs on the volumes.
func (j *jobPrinter) verifyState(p *ops.VerifyAnswer) progress.State {
	s := progress.State{What: "verifying " + p.Phase, Done: p.Objects, Unit: "objects", More: fmt.Sprintf("%d bad", p.Bad+p.Dangling)}
	switch {
	case p.Held > 0:
		s.Done, s.Unit = p.Held, "blobs"
	case p.Replicas > 0:
		s.Done, s.Unit = p.Replicas, "replicas"
		s.More = bytesText(uint64(p.Bytes)) + " read, " + s.More
	}
	return s
}

// printVerifyResult prints the summary of minikv verify, and returns the error that sets the exit
// code. read is nil if the contents of objects were not checked.
func (j *jobPrinter) printVerifyResult(a *ops.VerifyAnswer, read *contentsResult) error {
	verdict := "sound"
	err := read.verdict()
	a.Sound = a.Sound && err == nil
	if read != nil {
		a.Contents = read.answer
	}
	// The first finding that applies sets the verdict and the exit code. Only object data that cannot
	// be read counts as unavailable, so it comes first.
	hasBadData := a.Lost+a.Dangling+a.WrongSums > 0
	switch {
	case !hasBadData && a.Unchecked > 0 && read.hasErrors() && read.answer.Wrong == 0:
		verdict, err = "some objects cannot be read, but the replicas that were not checked may be intact", healthError{ops.Unavailable}
	case hasBadData || read.hasErrors():
		verdict, err = "object data is lost or corrupt", healthError{ops.Unavailable}
	case a.Bad > 0 && a.Repaired:
		verdict = "replicas were missing or damaged, and have been repaired"
		err = incompleteError(verdict)
	case a.Bad > 0:
		verdict, err = "replicas are missing or damaged", healthError{ops.Degraded}
	case a.Metadata != nil && a.Metadata.Stopped:
		verdict, err = "the database of the metadata is damaged, so no object was checked", healthError{ops.Degraded}
	case a.Metadata != nil && a.Metadata.Damaged > 0:
		verdict, err = "a copy of the metadata is damaged", healthError{ops.Degraded}
	case a.Metadata != nil && a.Metadata.Unchecked > 0:
		verdict, err = "the metadata of some coordinators could not be checked", healthError{ops.Degraded}
	case a.Metadata != nil && a.Metadata.Repaired > 0:
		verdict = "a copy of the metadata was damaged, and has been repaired"
		err = incompleteError(verdict)
	case !a.Sound:
		verdict, err = "some replicas or objects could not be checked", healthError{ops.Degraded}
	}
	if m := a.Metadata; m != nil {
		verdict += fmt.Sprintf("\nmetadata    %d coordinators, %d not checked; %d files damaged, %d repaired", m.Coordinators, m.Unchecked, m.Damaged, m.Repaired)
	}
	if perr := j.print(a, "verdict     %s\n"+
		"references  %d objects, %d parts; %d dangling\n"+
		"checksums   %d compared, %d wrong, %d could not be read\n"+
		"replicas    %d for %d blobs in %d runs; %d bad, %d blobs lost, %d not checked, %s read\n"+
		"repair      %d replicas to repair, %d of them new\n"+
		"volumes     hold %d blobs; %d without a run, %d deleted and waiting",
		verdict, a.Objects, a.Parts, a.Dangling, a.Sums, a.WrongSums, a.SumsUnread,
		a.Replicas, a.Blobs, a.Runs, a.Bad, a.Lost, a.Unchecked, bytesText(uint64(a.Bytes)),
		a.UnderReplicated, a.Reported, a.Held, a.Orphans, a.Dying); perr != nil {
		return perr
	}
	return err
}

func newRepair(e *env) *cobra.Command {
	var conn connection
	var q ops.RepairRequest
	c := &cobra.Command{
		Use: "repair", Short: "Repair missing and damaged replicas now",
		Long: "Repair all replicas that are known to be missing or damaged, including those whose repair " +
			"failed recently. The command waits until none is left or there has been no progress for 20 " +
			"seconds. Requires root credentials.\n\n" +
			"Repair also runs automatically in the background. To find damage that is not known yet, " +
			"run minikv verify. After a restore, the command first searches all volumes for " +
			"the data.\n\n" +
			"Exits with 8 if replicas are left to repair, or if shards have too few reachable volumes " +
			"to be read, and with 0 otherwise.",
		Args: noArgs,
	}
	conn.add(c, e)
	c.Flags().BoolVar(&q.DryRun, "dry-run", false, "list the replicas to repair, without repairing them")
	c.RunE = func(cmd *cobra.Command, _ []string) error {
		cl, err := conn.open()
		if err != nil {
			return err
		}
		e.interrupted = "repair continues in the background; minikv status shows its progress"
		j := newJobPrinter(e)
		defer j.end()
		a, err := ops.Call(cmd.Context(), cl, ops.Repair, &q, func(line json.RawMessage) error { return j.repairEvent(line) })
		if err != nil {
			return err
		}
		err = j.print(a, "%d replicas to repair, %d of them without a source; %d copied (%s); %d volumes are down",
			a.Missing, a.Unrepairable, a.Copied, bytesText(uint64(a.CopiedBytes)), a.VolumesAway)
		if err == nil && a.Unreadable > 0 && !e.json {
			err = j.print(a, "%d shards have too few reachable volumes to be checked or repaired: see minikv status", a.Unreadable)
		}
		if err == nil && (a.Missing > 0 || a.Unreadable > 0) {
			err = healthError{ops.Degraded}
		}
		return err
	}
	return c
}

func (j *jobPrinter) repairEvent(line json.RawMessage) error {
	var ev ops.RepairEvent
	if err := json.Unmarshal(line, &ev); err != nil {
		return err
	}
	if m := ev.Missing; m != nil {
		return j.print(ev, "%s on volume %d: %s since %s", m.Blob, m.Volume, m.Reason, time.UnixMilli(m.SinceMs).UTC().Format(time.RFC3339))
	}
	if p := ev.Progress; p != nil {
		j.line.Show(progress.State{What: "repairing", Done: p.Copied, Total: p.Copied + int64(p.Missing), Unit: "replicas",
			More: fmt.Sprintf("%s copied, %d without a source", bytesText(uint64(p.CopiedBytes)), p.Unrepairable)})
	}
	return nil
}

// deadShare converts the --dead flag to its value in a request. In a request, 0 selects the
// default, so a flag of 0 becomes a fraction that is less than one byte of any segment.
func deadShare(flag float64) float64 { return cmp.Or(flag, 1e-12) }

func newCompact(e *env) *cobra.Command {
	var conn connection
	var q ops.CompactRequest
	c := &cobra.Command{
		Use: "compact", Short: "Reclaim the disk space of deleted data now",
		Long: "Compact all volumes while the store keeps serving: rewrite the segments that contain " +
			"enough deleted data, and free their disk space. Volumes do this automatically when half of " +
			"a segment is deleted. Requires root credentials.",
		Args: noArgs,
	}
	conn.add(c, e)
	c.Flags().Float64Var(&q.Dead, "dead", 0.2, "minimum fraction of deleted data for a segment to be rewritten, 0 to 1")
	c.Flags().Uint32Var(&q.Volume, "volume", 0, "compact only the volume with this number; 0 means all")
	c.Flags().BoolVar(&q.Unnamed, "unnamed", false, "after a restore, let volumes delete unreferenced blobs again, as minikv resume does")
	e.addYesFlag(c, "--unnamed gives up the data that was written after the backup")
	c.RunE = func(cmd *cobra.Command, _ []string) error {
		cl, err := conn.open()
		if err != nil {
			return err
		}
		if q.Unnamed {
			if err := e.consent(cmd.Context(), func() (loss, error) { return unreferencedData(cmd.Context(), cl) }); err != nil {
				return err
			}
		}
		e.interrupted = "volumes still compact segments automatically when half of their data is deleted"
		q.Dead = deadShare(q.Dead)
		j, volumes := newJobPrinter(e), 0
		defer j.end()
		j.progress("compacting")
		a, err := ops.Call(cmd.Context(), cl, ops.Compact, &q, func(json.RawMessage) error {
			volumes++
			j.progress("compacting, %d volumes are done", volumes)
			return nil
		})
		if err != nil {
			return err
		}
		j.end()
		return printCompacted(e, a)
	}
	return c
}

func printCompacted(e *env, a *ops.CompactAnswer) error {
	failed := false
	var rows [][]string
	for _, v := range a.Volumes {
		failed = failed || v.Error != ""
		copied := bytesText(uint64(v.CopiedBytes))
		freed := bytesText(uint64(v.FreedBytes))
		rows = append(rows, []string{fmt.Sprint(v.Volume), fmt.Sprint(v.Segments), copied, freed, orDash(v.Error)})
	}
	var err error
	if e.json {
		err = printJSON(e.out, a)
	} else {
		err = table(e.out, "VOLUME SEGMENTS COPIED FREED ERROR", rows)
		if slices.ContainsFunc(a.Volumes, func(v ops.CompactVolume) bool { return v.CopiedBytes > 0 }) {
			fmt.Fprintln(e.out, "FREED is net of the new segments, which also have room for later writes")
		}
		if a.QueuedBytes > 0 {
			fmt.Fprintf(e.out, "another %s of deleted data is kept for readers until %s at the latest (queue.delay), and can be compacted then\n",
				bytesText(a.QueuedBytes), time.UnixMilli(a.QueuedDueMs).UTC().Format("15:04 MST"))
		}
		if a.KeptBytes > 0 {
			fmt.Fprintf(e.out, "soft delete keeps another %s; see minikv undo status\n", bytesText(a.KeptBytes))
		}
	}
	if err == nil && failed {
		err = healthError{ops.Degraded}
	}
	return err
}
