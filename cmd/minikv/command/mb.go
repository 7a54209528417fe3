package command

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/objectcmd"
)

func newMb(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "mb BUCKET", Short: "Create a bucket",
		Example: "  minikv mb photos\n  minikv mb logs --quota 100GiB\n  minikv mb s3://contracts --object-lock",
	}
	var o objectcmd.BucketOptions
	c.Flags().BoolVar(&o.Versioning, "versioning", false, "keep all versions of objects")
	c.Flags().BoolVar(&o.ObjectLock, "object-lock", false, "allow retention periods and legal holds, which turns versioning on")
	c.Flags().Func("quota", "limit the bucket to this `size`, such as 100GiB", func(text string) (err error) {
		o.Quota, err = parseQuota(text)
		return err
	})
	ignore := c.Flags().BoolP("ignore-existing", "p", false, "succeed without a change if the bucket exists and has the requested settings")
	paths := pathArgs(c, 1, 1)
	runStore(e, c, func(ctx context.Context, store *objectcmd.Store) error {
		p, text := (*paths)[0], "created %s\n"
		err := store.MakeBucket(ctx, p.Bucket, o)
		created := err == nil
		if *ignore && errors.Is(err, objectcmd.ErrBucketExists) {
			text, err = "%s exists already\n", store.CheckBucket(ctx, p.Bucket, o)
		}
		if err != nil {
			return about(p, err)
		}
		return printLine(e, map[string]any{"bucket": p.Bucket, "created": created}, text, p)
	})
	return c
}

func newRb(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "rb BUCKET", Short: "Delete a bucket",
		Long: "Delete an empty bucket. With --force, first delete its objects, with all versions and delete markers. " +
			"Nothing is deleted if you may not delete the bucket, if it has snapshots, or if you can see that " +
			"object lock protects a version. " + maxDeleteHelp + "\n\n" + partialHelp + "\n\n" + undeleteHelp,
		Example: "  minikv rb scratch\n  minikv rb s3://scratch --force",
	}
	force := c.Flags().Bool("force", false, "also delete all objects and versions in the bucket")
	bulk := &bulkCommand{doing: "deleting", done: "deleted", quiet: true}
	bulk.addMaxDeleteFlag(c)
	paths := pathArgs(c, 1, 1)
	runStore(e, c, func(ctx context.Context, store *objectcmd.Store) error {
		p := (*paths)[0]
		remove := func(ctx context.Context, r *objectcmd.Run) error { return r.RemoveBucket(ctx, p.Bucket, *force) }
		if err := bulk.run(ctx, e, store, remove); err != nil {
			return about(p, err)
		}
		return printLine(e, map[string]any{"bucket": p.Bucket, "deleted": true}, "deleted %s\n", p)
	})
	return c
}
