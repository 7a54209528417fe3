package command

import (
	"context"
	"math"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/objectcmd"
)

const undeleteHelp = "While soft delete keeps the objects, minikv undelete brings them back."

func newRm(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "rm BUCKET/KEY...", Short: "Delete S3 objects or folders; for a REST key, use delete",
		Long: "Delete objects. With --recursive, delete all objects in a folder or a bucket: photos/2026 means " +
			"photos/2026/, and leaves photos/2026-private/ alone. In a bucket with versioning, the versions stay " +
			"behind a delete marker. An object that does not exist is a failure with the exit code 3.\n\n" +
			"With --incomplete, abort the incomplete multipart uploads of those keys instead, and leave the objects alone. " +
			"That cannot be undone, so with --recursive the command asks first.\n\n" +
			maxDeleteHelp + "\n\n" + filterHelp + "\n\n" + partialHelp + "\n\n" + undeleteHelp,
		Example: "  minikv rm photos/cat.jpg\n  minikv rm --recursive --dry-run s3://photos/2026/\n  minikv rm --incomplete --recursive photos",
	}
	bulk := &bulkCommand{doing: "deleting", done: "deleted"}
	bulk.addFlags(c)
	bulk.addMaxDeleteFlag(c)
	recursive := c.Flags().BoolP("recursive", "r", false, "delete all objects in the folder or bucket")
	incomplete := c.Flags().Bool("incomplete", false, "abort incomplete multipart uploads instead of deleting objects")
	e.addYesFlag(c, "emptying a bucket or aborting uploads; also spelled --force")
	acceptFlagSpelling(c, "force", "yes")
	var filter objectcmd.Filter
	addFilterFlags(c, &filter)
	addVersionFlag(c)
	paths := pathArgs(c, 1, math.MaxInt)
	runStoreOn(e, c, &bulk.conn, func(ctx context.Context, store *objectcmd.Store) error {
		if filter.IsSet() && !*recursive {
			return usagef("--exclude and --include need --recursive")
		}
		if err := filter.CheckDeletion(); err != nil {
			return err
		}
		if *incomplete && c.Flags().Changed("version-id") {
			return usagef("an incomplete upload has no version; leave out --version-id")
		}
		return bulk.run(ctx, e, store, func(ctx context.Context, r *objectcmd.Run) error {
			if *incomplete {
				return r.AbortUnfinished(ctx, *paths, *recursive, filter)
			}
			return r.Remove(ctx, *paths, *recursive, filter)
		})
	})
	return c
}
