package command

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/internal/config"
	"minikv/internal/ops"
)

const undoHeading = "Soft delete and point-in-time restore: "

// argsOf accepts between least and most arguments, none of which may be empty.
func argsOf(least, most int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) < least || len(args) > most || slices.Contains(args, "") {
			return usagef("wrong or empty arguments; usage: %s", cmd.UseLine())
		}
		return nil
	}
}

// argAt returns args[i], or "" if there is no such argument.
func argAt(args []string, i int) string {
	if i < len(args) {
		return args[i]
	}
	return ""
}

func newUndo(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "undo", Aliases: []string{"soft-delete", "pitr"}, Short: "Soft delete and point-in-time restore",
		Long: undoHeading + "a bucket keeps deleted and overwritten objects for a period, 24 hours in new " +
			"stores. Any S3 client reads a past moment as the read-only bucket " +
			"BUCKET--20261225t183000z-s3alias, and minikv undo restore returns to it.\n\n" +
			"See also minikv undelete, minikv snapshot and minikv diff. These commands need root " +
			"credentials, or a policy that names undo:Read, undo:Restore or undo:Configure.",
		Args: noArgs, RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	status := &cobra.Command{Use: "status [BUCKET]", Short: "Show what is kept, and how far back it reaches", Args: argsOf(0, 1)}
	runCall(e, status, func(ctx context.Context, cl *client.Client, args []string) (*ops.UndoStatusAnswer, error) {
		return undoStatus(ctx, cl, argAt(args, 0))
	}, func(a *ops.UndoStatusAnswer) error { return printUndoStatus(e, a) })
	c.AddCommand(status, newUndoList(e), newUndoChanges(e),
		newUndoRestore(e), newUndoJobs(e), newUndoCancel(e), newUndoSet(e), newUndoPurge(e))
	return c
}

// undoStatus returns the soft delete state of a bucket, or of all buckets if it is empty.
func undoStatus(ctx context.Context, cl *client.Client, bucket string) (*ops.UndoStatusAnswer, error) {
	all := &ops.UndoStatusAnswer{Buckets: []ops.BucketState{}}
	for {
		a, err := ops.Call(ctx, cl, ops.UndoStatus, &ops.UndoStatusRequest{Bucket: bucket, After: all.Next}, nil)
		if err != nil {
			return nil, err
		}
		all.DefaultSeconds = a.DefaultSeconds
		all.Buckets = append(all.Buckets, a.Buckets...)
		all.Next = a.Next
		if a.Next == "" {
			return all, nil
		}
	}
}

func printUndoStatus(e *env, a *ops.UndoStatusAnswer) error {
	fmt.Fprintf(e.out, "default period: %s\n", ops.PeriodText(a.DefaultSeconds))
	var rows [][]string
	for _, b := range a.Buckets {
		var notes []string
		if b.Own {
			notes = append(notes, "own period")
		}
		if b.DeletedMs != 0 {
			notes = append(notes, "deleted at "+utcText(b.DeletedMs))
		}
		if b.Origin {
			notes = append(notes, "keeps nothing while it has an origin")
		}
		if b.Shortened {
			notes = append(notes, "cut short for lack of space")
		}
		rows = append(rows, []string{
			b.Bucket, ops.PeriodText(b.Seconds), utcText(b.OldestMs), number(b.Objects), bytesText(b.Bytes + b.MetadataBytes),
			number(b.SnapshotCount), bytesText(b.SnapshotBytes), orDash(strings.Join(notes, ", ")),
		})
	}
	return table(e.out, "BUCKET PERIOD OLDEST KEPT SIZE SNAPSHOTS SNAPSHOT-SIZE NOTE", rows)
}

func newUndoList(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "ls BUCKET[/PREFIX]", Short: "List the deleted objects that can be brought back", Args: argsOf(1, 1),
		Long: "Print a line for each deleted object that minikv undelete would bring back: the key, the size, the " +
			"time and the caller of the deletion, separated by tabs. With --json, each line is a JSON object, " +
			"which also names an alias that has the object.",
	}
	var conn connection
	conn.add(c, e)
	c.RunE = func(cmd *cobra.Command, args []string) (err error) {
		q := new(ops.DeletedRequest)
		if q.Bucket, q.Prefix, err = cutBucket(args[0]); err != nil {
			return err
		}
		cl, err := conn.open()
		for more := true; more && err == nil; more = q.Token != "" {
			var a *ops.DeletedAnswer
			if a, err = ops.Call(cmd.Context(), cl, ops.UndoDeleted, q, nil); err != nil {
				return err
			}
			for _, o := range a.Objects {
				by := actorText(ops.Change{AccessKey: o.AccessKey, User: o.User, Lifecycle: o.Lifecycle})
				if err := printLine(e, o, "%s\t%d\t%s\t%s\n", printable(o.Key), o.Size, utcText(o.DeletedMs), by); err != nil {
					return err
				}
			}
			q.Token = a.Next
		}
		return err
	}
	return c
}

// printLine prints one item of a long list, as text or as one line of JSON.
func printLine(e *env, item any, format string, args ...any) error {
	if e.json {
		return json.NewEncoder(e.out).Encode(item)
	}
	_, err := fmt.Fprintf(e.out, format, args...)
	return err
}

func newUndoSet(e *env) *cobra.Command {
	var byDefault bool
	c := &cobra.Command{
		Use: "set [BUCKET] PERIOD", Short: "Set how long deleted and overwritten objects are kept",
		Long: "Set the soft delete period of a bucket, or with --default the store's default. PERIOD is a duration from 1s " +
			"to 365d, off, or default for a bucket that follows the default again.\n\n" +
			"A shorter period erases the older objects within seconds, and off erases all. If there are any, the command " +
			"asks first, or needs --yes.",
		Example: "  minikv undo set --default 24h\n  minikv undo set photos 7d\n  minikv undo set scratch off",
		Args: func(cmd *cobra.Command, args []string) error {
			if byDefault {
				return argsOf(1, 1)(cmd, args)
			}
			return argsOf(2, 2)(cmd, args)
		},
	}
	c.Flags().BoolVar(&byDefault, "default", false, "set the period of all buckets that have none of their own")
	e.addYesFlag(c, "erasing the objects that a shorter period no longer keeps")
	runCall(e, c, func(ctx context.Context, cl *client.Client, args []string) (*ops.UndoStatusAnswer, error) {
		period, err := periodArg(args[len(args)-1], byDefault)
		if err != nil {
			return nil, err
		}
		q := &ops.UndoSetRequest{Period: period}
		if !byDefault {
			q.Bucket = args[0]
		}
		if err := e.consent(ctx, func() (loss, error) { return erasedByPeriod(ctx, cl, *q) }); err != nil {
			return nil, err
		}
		return ops.Call(ctx, cl, ops.UndoSet, q, nil)
	}, func(a *ops.UndoStatusAnswer) error {
		if a.Erased != nil {
			fmt.Fprintf(e.out, "the shorter period erases %d kept objects (%s)\n", a.Erased.Objects, bytesText(a.Erased.Bytes))
		}
		return printUndoStatus(e, a)
	})
	return c
}

// periodArg checks a soft delete period, and returns it as servers of every release read it.
func periodArg(text string, ofStore bool) (string, error) {
	if strings.EqualFold(text, "default") && !ofStore {
		return "default", nil
	}
	period, err := config.ParseSoftDelete(text)
	if err != nil {
		return "", usagef("%q is not a soft delete period: give off, or a duration from 1s to 365d", text)
	}
	return ops.PeriodText(uint32(period / time.Second)), nil
}

// erasedByPeriod counts the history that q would erase.
func erasedByPeriod(ctx context.Context, cl *client.Client, q ops.UndoSetRequest) (loss, error) {
	q.DryRun = true
	a, err := ops.Call(ctx, cl, ops.UndoSet, &q, nil)
	if err != nil || a.Erased == nil {
		return loss{}, err
	}
	text := fmt.Sprintf("This shortens the soft delete period of %d buckets, and permanently erases %d kept objects (%s) now.",
		a.Erased.Buckets, a.Erased.Objects, bytesText(a.Erased.Bytes))
	return loss{count: a.Erased.Objects, text: text}, nil
}

func softDeleteText(s *ops.StatusSoftDelete) string {
	period := ops.PeriodText(s.DefaultSeconds)
	text := fmt.Sprintf("default period %s; %d objects (%s) are kept", period, s.Objects, bytesText(s.Bytes+s.MetadataBytes))
	if s.SnapshotBytes > 0 {
		text += fmt.Sprintf(", and %s by snapshots", bytesText(s.SnapshotBytes))
	}
	if s.RestoreJobs > 0 {
		text += fmt.Sprintf("; %d restore jobs", s.RestoreJobs)
	}
	return text
}
