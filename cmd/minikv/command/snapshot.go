package command

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/ops"
)

func newSnapshot(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "snapshot", Short: "Manage named snapshots of buckets",
		Long: undoHeading + "a snapshot keeps the current objects of a bucket until it is removed, whatever " +
			"the soft delete period and the space limit are. It is made in constant time, and any S3 " +
			"client reads it as the bucket BUCKET--NAME-s3alias.",
		Args: noArgs, RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	var at string
	add := &cobra.Command{
		Use: "add BUCKET NAME", Aliases: []string{"create"}, Short: "Create a snapshot", Args: argsOf(2, 2),
		Long: "Create a snapshot of a bucket as it is now, or as it was at a moment that is still kept.\n\n" + momentHelp,
	}
	add.Flags().StringVar(&at, "at", "", "the `moment` of the snapshot, instead of now")
	runCall(e, add, func(ctx context.Context, cl *client.Client, args []string) (*ops.Snapshot, error) {
		if err := object.CheckSnapshotName(args[1]); err != nil {
			return nil, usagef("%s", errs.Message(err))
		}
		if err := e.resolveMoments(ctx, cl, args[0], &at); err != nil {
			return nil, err
		}
		return ops.Call(ctx, cl, ops.SnapshotAdd, &ops.SnapshotRequest{Bucket: args[0], Name: args[1], At: at}, nil)
	}, func(s *ops.Snapshot) error {
		_, err := fmt.Fprintf(e.out, "created the snapshot %s; read it as s3://%s/\n", s.Name, s.Alias)
		return err
	})
	list := &cobra.Command{Use: "ls BUCKET", Short: "List the snapshots of a bucket", Args: argsOf(1, 1)}
	runCall(e, list, func(ctx context.Context, cl *client.Client, args []string) ([]ops.Snapshot, error) {
		a, err := ops.Call(ctx, cl, ops.SnapshotList, &ops.SnapshotListRequest{Bucket: args[0]}, nil)
		if err != nil {
			return nil, err
		}
		return a.Snapshots, nil
	}, func(all []ops.Snapshot) error {
		var rows [][]string
		for _, s := range all {
			rows = append(rows, []string{s.Name, utcText(s.TimeMs), s.Alias})
		}
		return table(e.out, "NAME TIME ALIAS", rows)
	})
	remove := &cobra.Command{Use: "rm BUCKET NAME", Short: "Remove a snapshot", Args: argsOf(2, 2)}
	runCall(e, remove, func(ctx context.Context, cl *client.Client, args []string) (*ops.Snapshot, error) {
		return ops.Call(ctx, cl, ops.SnapshotRemove, &ops.SnapshotRequest{Bucket: args[0], Name: args[1]}, nil)
	}, func(s *ops.Snapshot) error {
		_, err := fmt.Fprintf(e.out, "removed the snapshot %s\n", s.Name)
		return err
	})
	c.AddCommand(add, list, remove)
	return c
}

func newDiff(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "diff BUCKET[/PREFIX] FROM [TO]", Short: "List the keys that differ between two moments", Args: argsOf(2, 3),
		Long: undoHeading + "print a line for each key that was added, modified or deleted between two moments: " +
			"the kind, the key, the size, the time and the caller, separated by tabs. TO is now by default. " +
			"With --json, each line is a JSON object.\n\n" + momentHelp,
		Example: "  minikv diff photos 2h\n  minikv diff photos/2026/ before-import after-import",
	}
	var conn connection
	conn.add(c, e)
	c.RunE = func(cmd *cobra.Command, args []string) error {
		bucket, prefix, err := cutBucket(args[0])
		if err != nil {
			return err
		}
		cl, err := conn.open()
		if err != nil {
			return err
		}
		q := &ops.DiffRequest{Bucket: bucket, Prefix: prefix, From: args[1], To: argAt(args, 2)}
		if err := e.resolveMoments(cmd.Context(), cl, bucket, &q.From, &q.To); err != nil {
			return err
		}
		for q != nil {
			a, err := ops.Call(cmd.Context(), cl, ops.UndoDiff, q, nil)
			if err != nil {
				return err
			}
			for _, c := range a.Changes {
				err := printLine(e, c, "%s\t%s\t%d\t%s\t%s\n", c.Kind, printable(c.Key), c.Size, utcText(c.TimeMs), actorText(c))
				if err != nil {
					return err
				}
			}
			q = a.Next
		}
		return nil
	}
	return c
}
