package command

// This file has what the commands for buckets and objects share. Package objects does their work.

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/objectcmd"
	"minikv/cmd/minikv/transfer"
	"minikv/internal/client/s3client"
	"minikv/internal/errs"
	"minikv/internal/object"
)

const partialHelp = "Whatever fails or is skipped is named on standard error, and the command continues. It then " +
	"exits with 8, or with the code of the first failure if nothing succeeded."

// runStore adds the connection flags to c, and makes it call do with the store's S3 API.
func runStore(e *env, c *cobra.Command, do func(context.Context, *objectcmd.Store) error) {
	runStoreOn(e, c, new(connection), do)
}

func runStoreOn(e *env, c *cobra.Command, conn *connection, do func(context.Context, *objectcmd.Store) error) {
	conn.add(c, e)
	c.Flag("endpoint").Usage = "URL of the S3 API (MINIKV_S3_ENDPOINT) or of the REST API (MINIKV_ENDPOINT) (default " + endpointDefault + ")"
	c.RunE = func(cmd *cobra.Command, _ []string) error {
		store, err := conn.openStore(cmd.Context())
		if err != nil {
			return objectError{err}
		}
		if err := do(cmd.Context(), store); err != nil {
			return objectError{err}
		}
		return nil
	}
}

// objectError wraps an error of package objects.
type objectError struct{ error }

func (e objectError) Error() string { return transfer.Plain(e.error) }
func (e objectError) Unwrap() error { return e.error }

// ExitCode returns the exit code for the error, or 0 if the general rules decide it.
func (e objectError) ExitCode() (int, exitRank) {
	incomplete, _ := errors.AsType[objectcmd.Incomplete](e)
	switch {
	case incomplete.Done+incomplete.Untouched > 0:
		return ExitDegraded, rankObject
	case errors.As(e, new(objectcmd.UsageError)), errors.As(e, new(usageError)), errors.Is(e, s3client.ErrURL):
		return ExitUsage, rankObject
	case errors.Is(e, fs.ErrNotExist):
		return ExitNotFound, rankObject
	case s3client.Code(e) == "QuotaExceeded":
		return ExitFull, rankObject
	case s3client.Status(e) != 0:
		return statusCode(s3client.Status(e)), rankObject
	}
	return 0, rankObject
}

// about puts a path before an error. It returns nil if err is nil.
func about(p objectcmd.Path, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", printable(p.String()), err)
}

// remotePath parses BUCKET[/KEY] or its S3 URI. The bucket may be the alias of a past moment.
func remotePath(arg string) (objectcmd.Path, error) {
	bucket, key := object.SplitPath(arg)
	if _, err := object.ParseBucket(object.BucketOf(bucket)); err != nil {
		return objectcmd.Path{}, usagef("%q is not BUCKET or BUCKET/KEY: %s", arg, errs.Message(err))
	}
	return objectcmd.Path{Bucket: bucket, Key: key}, nil
}

// pathArgs makes c parse its arguments into the returned slice. If c has the flag --version-id, it
// applies to the only argument.
func pathArgs(c *cobra.Command, least, most int) *[]objectcmd.Path {
	paths := new([]objectcmd.Path)
	c.Args = func(c *cobra.Command, args []string) (err error) {
		if err := argsOf(least, most)(c, args); err != nil {
			return err
		}
		if *paths, err = parsePaths(args, remotePath); err != nil {
			return err
		}
		return applyVersion(c, *paths)
	}
	return paths
}

func parsePaths(args []string, parse func(string) (objectcmd.Path, error)) (paths []objectcmd.Path, err error) {
	paths = make([]objectcmd.Path, len(args))
	for i := 0; i < len(args) && err == nil; i++ {
		paths[i], err = parse(args[i])
	}
	return paths, err
}

func addVersionFlag(c *cobra.Command) {
	c.Flags().String("version-id", "", "version to use instead of the current one; see minikv ls --versions")
}

// applyVersion sets the version of the only path to the value of --version-id, if that is given.
func applyVersion(c *cobra.Command, paths []objectcmd.Path) error {
	f := c.Flag("version-id")
	if f == nil || !f.Changed {
		return nil
	}
	recursive, _ := c.Flags().GetBool("recursive") // false if c has no such flag
	oneObject := len(paths) == 1 && paths[0].Bucket != "" && paths[0].Key != ""
	if !oneObject || recursive || f.Value.String() == "" {
		return usagef("--version-id needs a value and exactly one object, and does not go with --recursive")
	}
	paths[0].Version = f.Value.String()
	return nil
}
