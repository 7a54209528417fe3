package command

import (
	"cmp"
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

const convertExitHelp = "Exits with 8 if the conversion is stuck, was stopped by a changed storage rule, or has left data that is shared, held or unreadable."

func newConvert(e *env) *cobra.Command {
	plan := &cobra.Command{
		Use: "plan [BUCKET]", Short: "Show what a conversion would do", Args: atMostOneBucket,
		Long: "Show how much data a conversion would move, how the disk space would change, and what would stay as it is.",
	}
	runCall(e, plan, func(ctx context.Context, cl *client.Client, args []string) (*ops.ConvertPlanAnswer, error) {
		return callPlanning(ctx, e, cl, ops.ConvertPlan, &ops.ConvertPlanRequest{Bucket: strings.Join(args, "")})
	}, func(a *ops.ConvertPlanAnswer) error { return e.printResult(a, "%s", convertPlanText(a)) })

	show := func(a *ops.ConvertStatusAnswer) error { return e.printResult(a, "%s", convertStatusText(a)) }
	pause := &cobra.Command{Use: "pause", Short: "Pause the conversion", Args: noArgs,
		Long: "Pause the conversion. It may stay paused for good, or be replaced by a new one."}
	runCall(e, pause, func(ctx context.Context, cl *client.Client, _ []string) (*ops.ConvertStatusAnswer, error) {
		return ops.Call(ctx, cl, ops.ConvertPause, &ops.None{}, nil)
	}, show)

	resume := &cobra.Command{Use: "resume", Short: "Continue the conversion, or change its rate limit", Args: noArgs,
		Long: "Continue a paused conversion. With --limit, also change the rate limit, which otherwise stays."}
	limit := addConvertLimit(resume)
	runCall(e, resume, func(ctx context.Context, cl *client.Client, _ []string) (*ops.ConvertStatusAnswer, error) {
		rate, err := limit()
		if err != nil {
			return nil, err
		}
		return ops.Call(ctx, cl, ops.ConvertResume, &ops.ConvertResumeRequest{BytesPerSecond: rate}, nil)
	}, show)

	status := &cobra.Command{Use: "status", Short: "Show the progress of the conversion", Args: noArgs,
		Long: "Show the state of the last conversion. " + convertExitHelp}
	wait := status.Flags().Bool("wait", false, "wait until the conversion is done or paused")
	runClient(e, status, func(ctx context.Context, cl *client.Client, _ []string) error {
		return e.showConversion(ctx, cl, *wait)
	})

	return parentCommand("convert", "Move existing objects between replicas and erasure codes",
		"Give existing objects the code that new ones get from the default pool and the storage rules, while the store "+
			"serves. Versions, ETags, times, locks and encryption stay as they are. Requires root credentials.",
		plan, newConvertStart(e), pause, resume, status)
}

func atMostOneBucket(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	return oneArg("bucket")(cmd, args)
}

// addConvertLimit adds --limit, and returns a function that parses it, or returns nil without it.
func addConvertLimit(c *cobra.Command) func() (*uint64, error) {
	text := c.Flags().String("limit", "", "rate limit in bytes per second; 0 means no limit")
	typeFlags(c, "size", "limit")
	return func() (*uint64, error) {
		if !c.Flags().Changed("limit") {
			return nil, nil
		}
		n, err := units.ParseSize(*text)
		if err != nil {
			return nil, usagef("--limit: %w", err)
		}
		return new(uint64(n)), nil
	}
}

func newConvertStart(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "start [BUCKET]", Short: "Start a conversion in the background", Args: atMostOneBucket,
		Example: "  minikv convert start --limit 100MiB\n  minikv convert start photos --yes --wait",
		Long: "Show the plan, and start the conversion. It continues after restarts. If objects would survive fewer lost disks, the " +
			"command asks first, or needs --yes.\n\n" +
			"Earlier metadata backups (minikv backup FILE) lose the converted objects, so the command needs a complete backup " +
			"in a repository, or --no-backup.",
	}
	var q ops.ConvertStartRequest
	c.Flags().BoolVar(&q.NoBackup, "no-backup", false, "start without a complete backup in a repository")
	e.addYesFlag(c, "a conversion after which objects survive fewer lost disks")
	wait := c.Flags().Bool("wait", false, "wait for the conversion, as minikv convert status --wait does")
	limit := addConvertLimit(c)
	runClient(e, c, func(ctx context.Context, cl *client.Client, args []string) error {
		rate, err := limit()
		if err != nil {
			return err
		}
		q.Bucket, q.BytesPerSecond = strings.Join(args, ""), *cmp.Or(rate, new(uint64))
		if err := e.consent(ctx, func() (loss, error) { return e.weakenedByConversion(ctx, cl, q.Bucket) }); err != nil {
			return err
		}
		plan, err := callPlanning(ctx, e, cl, ops.ConvertStart, &q)
		if err != nil {
			return err
		}
		if e.json && *wait { // the output is a single JSON document
			return e.showConversion(ctx, cl, true)
		}
		text := convertPlanText(plan)
		if err := e.printResult(plan, "%sThe conversion has started; minikv convert status shows it.\n", text); err != nil || !*wait {
			return err
		}
		return e.showConversion(ctx, cl, true)
	})
	return c
}

func (e *env) weakenedByConversion(ctx context.Context, cl *client.Client, bucket string) (loss, error) {
	plan, err := callPlanning(ctx, e, cl, ops.ConvertPlan, &ops.ConvertPlanRequest{Bucket: bucket})
	if err != nil {
		return loss{}, err
	}
	text := bytesText(plan.WeakerBytes) + " would survive fewer lost disks than they do: see minikv pool list."
	return loss{count: plan.WeakerBytes, text: text}, nil
}

// callPlanning calls an operation that plans a conversion, and shows its progress.
func callPlanning[Q any](ctx context.Context, e *env, cl *client.Client, op ops.Op[Q, ops.ConvertPlanAnswer], q *Q) (*ops.ConvertPlanAnswer, error) {
	line := e.progress()
	defer line.End()
	return ops.Call(ctx, cl, op, q, func(event json.RawMessage) error {
		var sofar ops.ConvertPlanAnswer
		err := json.Unmarshal(event, &sofar)
		line.Show(progress.State{What: "planning", Done: int64(sofar.Bytes)})
		return err
	})
}

func convertPlanText(a *ops.ConvertPlanAnswer) string {
	text := "convert    nothing\n"
	if a.Runs > 0 {
		text = fmt.Sprintf("convert    %s in %d objects and parts, to %s\nspace      from %s to %s on the disks\nbackup     the next one copies %[1]s again\n",
			bytesText(a.Bytes), a.Runs, strings.Join(a.Codes, " and "), bytesText(a.RawBefore), bytesText(a.RawAfter))
	}
	if a.WeakerBytes > 0 {
		text += fmt.Sprintf("warning    %s will survive fewer lost disks: see minikv pool list\n", bytesText(a.WeakerBytes))
	}
	return text + stayingText(a.SharedBytes, a.HeldBytes, 0)
}

// stayingText describes the data that a conversion leaves as it is.
func stayingText(shared, held, unreadable uint64) (text string) {
	add := func(bytes uint64, why string) {
		if bytes > 0 {
			text += fmt.Sprintf("stays      %s that %s\n", bytesText(bytes), why)
		}
	}
	add(shared, "copies share")
	add(held, "soft delete or snapshots hold")
	add(unreadable, "cannot be read: minikv verify --deep names the objects")
	return text
}

func convertStatusText(a *ops.ConvertStatusAnswer) string {
	if a.State == ops.ConvertNone {
		return "no conversion was started\n"
	}
	text := fmt.Sprintf("state      %s, for %s\nconverted  %s of %s, which a backup copies again\n",
		a.State, cmp.Or(a.Bucket, "all buckets"), bytesText(a.ConvertedBytes), bytesText(max(a.PlannedBytes, a.ConvertedBytes)))
	if seen := a.ConvertedBytes + a.UnreadableBytes; a.State == ops.ConvertDone && seen < a.PlannedBytes {
		text += "skipped    " + bytesText(a.PlannedBytes-seen) + " whose objects have changed since the start\n"
	}
	switch {
	case a.Waiting != "":
		text += "waits for  " + a.Waiting + "\n"
	case a.State == ops.ConvertDone && a.ConvertedBytes > 0:
		text += "space      the old data is deleted after queue.delay; minikv compact then frees what is left of it\n"
	case a.State != ops.ConvertDone && a.BytesPerSecond > 0:
		text += "limit      " + bytesText(a.BytesPerSecond) + " per second\n"
	}
	return text + stayingText(a.SharedBytes, a.HeldBytes, a.UnreadableBytes)
}

func (e *env) showConversion(ctx context.Context, cl *client.Client, wait bool) error {
	e.interrupted = "the conversion continues; minikv convert pause stops it"
	line := e.progress()
	defer line.End()
	a, err := ops.Call(ctx, cl, ops.ConvertStatus, &ops.None{}, nil)
	if err != nil {
		return err
	}
	// Poll while the conversion runs. A cause of delay is printed only when it changes.
	for shown := ""; wait && a.State == ops.ConvertRunning; {
		line.Show(progress.State{What: "converting", Done: int64(a.ConvertedBytes), Total: int64(a.PlannedBytes)})
		if cause := cmp.Or(a.Error, a.Waiting); cause != "" && cause != shown {
			shown = cause
			if err := line.Print(e.err, "minikv: waiting: %s\n", cause); err != nil {
				return err
			}
		}
		if err := throttle.Sleep(ctx, 500*time.Millisecond); err != nil {
			return err
		}
		if a, err = ops.Call(ctx, cl, ops.ConvertStatus, &ops.None{}, nil); err != nil {
			return err
		}
	}
	line.End()
	if err := e.printResult(a, "%s", convertStatusText(a)); err != nil {
		return err
	}
	// The exit code tells scripts whether the conversion needs attention.
	switch {
	case a.Error != "":
		return incompleteError("the conversion is stuck, and keeps trying: " + a.Error)
	case a.Outdated:
		return incompleteError("the conversion has stopped, because a storage rule or pool has changed: run minikv convert start for a new plan")
	case wait && a.State == ops.ConvertPaused:
		return incompleteError("the conversion is paused: run minikv convert resume")
	case a.State == ops.ConvertDone && a.SharedBytes+a.HeldBytes+a.UnreadableBytes > 0:
		return incompleteError("some data was not converted")
	}
	return nil
}
