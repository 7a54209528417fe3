package command

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/cmd/minikv/progress"
	"minikv/internal/ops"
	"minikv/internal/throttle"
	"minikv/internal/units"
)

const jobExitHelp = "Exits with 0 if the job finished without problems, with 8 if it found problems, and with 1 if it " +
	"failed, was canceled or was interrupted."

func newJobs(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "job", Short: "Run verify, repair, compact, a backup or origin copy in the background",
		Long: "A background job continues when its client disconnects. It runs on the leader, or, if it reads " +
			"objects, on the gateway at --endpoint. That node keeps the progress, findings and result of " +
			"its last 20 jobs. A job is interrupted when its node stops or loses leadership; start it " +
			"again then.\n\nStarting and canceling require root credentials. admin:ServerInfo allows listing.",
		Args: noArgs, RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	show := &cobra.Command{
		Use: "show ID", Short: "Show a job with its findings", Args: oneArg("job ID"),
		Long: "Show the state, progress and first 200 findings of a job.",
	}
	runCall(e, show, func(ctx context.Context, cl *client.Client, args []string) (*ops.JobInfo, error) {
		return findJob(ctx, cl, args[0])
	}, e.printJob)
	wait := &cobra.Command{
		Use: "wait ID", Short: "Wait until a job has ended", Args: oneArg("job ID"),
		Long: "Wait until a job has ended, and show it. " + jobExitHelp,
	}
	runClient(e, wait, func(ctx context.Context, cl *client.Client, args []string) error { return e.awaitJob(ctx, cl, args[0]) })
	cancel := &cobra.Command{
		Use: "cancel ID", Short: "Stop a job", Args: oneArg("job ID"),
		Long: "Stop a running job. What it has repaired, compacted or copied so far is kept.",
	}
	runCall(e, cancel, func(ctx context.Context, cl *client.Client, args []string) (*ops.JobInfo, error) {
		j, err := ops.Call(ctx, cl, ops.JobCancel, &ops.JobCancelRequest{ID: args[0]}, nil)
		return j, explainRestoreID(ctx, cl, args[0], err)
	}, e.printJob)
	c.AddCommand(newJobStart(e), newJobList(e), show, wait, cancel)
	return c
}

func newJobStart(e *env) *cobra.Command {
	start := &cobra.Command{
		Use: "start", Short: "Start a background job", Long: "Start a background job and print its ID.",
		Example: "  minikv job start verify --deep --limit 100MiB\n  minikv job start compact --wait",
		Args:    noArgs, RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	// add registers a subcommand that starts op as a job. request builds the operation's request after
	// the flags are parsed.
	add := func(use, short string, op ops.Spec, request func(args []string) (any, error)) *cobra.Command {
		c := &cobra.Command{Use: use, Short: short, Args: noArgs, Long: short + ", in the background. Prints the job's ID."}
		wait := c.Flags().Bool("wait", false, "wait for the job and show it, as minikv job wait does")
		runClient(e, c, func(ctx context.Context, cl *client.Client, args []string) error {
			q, err := request(args)
			if err != nil {
				return err
			}
			body, err := json.Marshal(q)
			if err != nil {
				return usageError{err}
			}
			j, err := ops.Call(ctx, cl, ops.JobStart, &ops.JobStartRequest{Operation: op.Name, Request: body}, nil)
			switch {
			case err != nil:
				return err
			case *wait:
				return e.awaitJob(ctx, cl, j.ID)
			case e.json:
				err = printJSON(e.out, j)
			default:
				_, err = fmt.Fprintln(e.out, j.ID)
			}
			if j.Error != "" {
				return jobOutcome(j)
			}
			return err
		})
		start.AddCommand(c)
		return c
	}
	var limit, bucket string
	rate := func() (int64, error) {
		n, err := units.ParseSize(limit)
		if err != nil {
			return 0, usagef("--limit: %w", err)
		}
		return n, nil
	}
	addLimit := func(c *cobra.Command) {
		c.Flags().StringVar(&limit, "limit", "0", "read rate limit in bytes per second; 0 means no limit")
		typeFlags(c, "size", "limit")
	}

	var verify ops.VerifyRequest
	c := add("verify", "Check the replicas against the metadata", ops.Verify.Spec, func([]string) (_ any, err error) {
		verify.BytesPerSecond, err = rate()
		return verify, err
	})
	c.Flags().BoolVar(&verify.Deep, "deep", false, "also read and verify every replica")
	c.Flags().BoolVar(&verify.Repair, "repair", false, "repair the missing and damaged replicas that are found")
	addLimit(c)

	c = add("verify-contents", "Read every object and compare it with its ETag and checksums", ops.VerifyContents.Spec, func([]string) (any, error) {
		n, err := rate()
		return ops.ContentsRequest{Bucket: bucket, BytesPerSecond: n}, err
	})
	c.Flags().StringVar(&bucket, "bucket", "", "read only the objects of this bucket")
	addLimit(c)

	var repair ops.RepairRequest
	c = add("repair", "Repair missing and damaged replicas", ops.Repair.Spec, func([]string) (any, error) { return repair, nil })
	c.Flags().BoolVar(&repair.DryRun, "dry-run", false, "list the replicas to repair, without repairing them")

	var compact ops.CompactRequest
	c = add("compact", "Reclaim the disk space of deleted data", ops.Compact.Spec, func([]string) (any, error) {
		compact.Dead = deadShare(compact.Dead)
		return compact, nil
	})
	c.Flags().Float64Var(&compact.Dead, "dead", 0.2, "minimum fraction of deleted data for a segment to be rewritten, 0 to 1")
	c.Flags().Uint32Var(&compact.Volume, "volume", 0, "compact only the volume with this number; 0 means all")

	var backup ops.RepoBackupRequest
	c = add("backup", "Back up the whole store to its repository", ops.RepoBackup.Spec, func([]string) (any, error) {
		if backup.DropDamaged && !e.yes {
			return nil, usagef("a job cannot ask before it deletes damaged backups; add --yes, or run minikv repo backup --drop-damaged")
		}
		return backup, nil
	})
	addBackupFlags(e, c, &backup)

	c = add("origin-copy BUCKET", "Copy the remaining objects from a bucket's origin", ops.OriginCopy.Spec, func(args []string) (any, error) {
		return ops.OriginCopyRequest{Bucket: args[0]}, nil
	})
	c.Args = oneArg("bucket")
	return start
}

func findJob(ctx context.Context, cl *client.Client, id string) (*ops.JobInfo, error) {
	a, err := ops.Call(ctx, cl, ops.JobList, &ops.JobListRequest{ID: id}, nil)
	if err != nil {
		return nil, explainRestoreID(ctx, cl, id, err)
	}
	if len(a.Jobs) != 1 {
		return nil, fmt.Errorf("the server returned %d jobs for the ID %q", len(a.Jobs), id)
	}
	return &a.Jobs[0], nil
}

func (e *env) awaitJob(ctx context.Context, cl *client.Client, id string) error {
	e.interrupted = "the job continues; minikv job cancel " + id + " stops it"
	line := e.progress()
	defer line.End()
	for {
		j, err := findJob(ctx, cl, id)
		if err != nil {
			return err
		}
		if j.State != ops.JobRunning {
			line.End()
			if e.json {
				err = printJSON(e.out, j)
			} else {
				err = e.printJob(j)
			}
			if err != nil {
				return err
			}
			return jobOutcome(j)
		}
		line.Show(progress.State{What: j.Operation, More: jobSummary(j)})
		if err := throttle.Sleep(ctx, 500*time.Millisecond); err != nil {
			return err
		}
	}
}

// jobOutcome returns an error if a job has not finished or has found problems, and nil otherwise.
func jobOutcome(j *ops.JobInfo) error {
	switch {
	case j.State != ops.JobFinished:
		return fmt.Errorf("the job %s did not finish: %s", j.ID, strings.TrimSuffix(j.State+": "+j.Error, ": "))
	case j.Problems:
		return incompleteError("the job " + j.ID + " found problems")
	}
	return nil
}

func jobState(j *ops.JobInfo) string {
	if j.Problems {
		return j.State + " with problems"
	}
	return j.State
}

func (e *env) printJob(j *ops.JobInfo) error {
	var b strings.Builder
	field := func(name, value string) {
		if value != "" {
			fmt.Fprintf(&b, "%-10s %s\n", name, printable(value))
		}
	}
	field("id", j.ID)
	field("operation", j.Operation+" "+string(j.Request))
	field("node", j.Node)
	field("state", jobState(j))
	field("error", j.Error)
	field("started", timeText(j.Started))
	if j.Ended != nil {
		field("ended", fmt.Sprintf("%s, after %s", timeText(*j.Ended), j.Ended.Sub(j.Started).Round(time.Millisecond)))
	}
	field("progress", jobSummary(j))
	if j.FindingCount > 0 {
		field("findings", fmt.Sprintf("%d, of which %d are shown", j.FindingCount, len(j.Findings)))
	}
	for _, f := range j.Findings {
		field("", string(f))
	}
	_, err := fmt.Fprint(e.out, b.String())
	return err
}

// jobSummary formats the latest progress totals of a job as one line.
func jobSummary(j *ops.JobInfo) string {
	switch j.Operation {
	case ops.Verify.Name:
		return summarize(j, func(a *ops.VerifyAnswer) string {
			return fmt.Sprintf("%d objects, %d replicas, %s read; %d bad, %d lost, %d not checked",
				a.Objects, a.Replicas, bytesText(uint64(a.Bytes)), a.Bad+a.Dangling+a.WrongSums, a.Lost, a.Unchecked)
		})
	case ops.VerifyContents.Name:
		return summarize(j, func(a *ops.ContentsAnswer) string {
			return fmt.Sprintf("%d objects, %s read; %d wrong, %d unreadable, %d skipped",
				a.Objects, bytesText(uint64(a.Bytes)), a.Wrong, a.Unread, a.Sealed+a.Changed)
		})
	case ops.Repair.Name:
		return summarize(j, func(a *ops.RepairAnswer) string {
			return fmt.Sprintf("%d replicas copied, %d left, %d without a source", a.Copied, a.Missing, a.Unrepairable)
		})
	case ops.Compact.Name:
		return summarize(j, func(a *ops.CompactAnswer) string {
			var freed int64
			for _, v := range a.Volumes {
				freed += v.FreedBytes
			}
			return fmt.Sprintf("%d volumes, %s freed", len(a.Volumes), bytesText(uint64(max(freed, 0))))
		})
	case ops.RepoBackup.Name:
		return summarize(j, repoProgressText)
	case ops.OriginCopy.Name:
		return summarize(j, func(a *ops.OriginCopied) string {
			text := fmt.Sprintf("%d objects, %s copied; %d failed", a.Objects, bytesText(a.Bytes), a.Failed)
			for _, l := range a.Losses {
				text += "; lacks " + l.Property
			}
			return text
		})
	}
	return ""
}

func summarize[A any](j *ops.JobInfo, text func(*A) string) string {
	a := new(A)
	if json.Unmarshal(j.Progress, a) != nil {
		return ""
	}
	return text(a)
}
