package command

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/transfer"
	"minikv/internal/object"
)

func newImport(e *env) *cobra.Command {
	var (
		conn  connection
		other otherStore
		o     transfer.Options
		names []string
	)
	c := &cobra.Command{
		Use: "import --from URL|FOLDER...", Short: "Import buckets from another S3 server or from a directory", Args: cobra.ArbitraryArgs,
		Example: "  export AWS_ACCESS_KEY_ID=... AWS_SECRET_ACCESS_KEY=...\n" +
			"  minikv import --from https://minio.lan:9000\n" +
			"  minikv import --from https://minio.lan:9000 --versions --follow\n" +
			"  minikv import --from https://minio.lan:9000 --verify\n" +
			"  minikv import --from https://minio.lan:9000 --read-through\n" +
			"  minikv import --users --from /mnt/disk1 /mnt/disk2 /mnt/disk3 /mnt/disk4\n" +
			"  minikv import --from /mnt/photos --bucket photos",
		Long: "Copy buckets from another S3 server into this store, for example to migrate from MinIO. " +
			"Bucket settings are copied, and objects keep their metadata, tags, ACLs, locks, encryption " +
			"and ETags.\n\n" +
			"The source can also be a directory written by minikv export. The files of any other " +
			"directory become objects in the bucket named by --bucket.\n\n" +
			"The data folder of a stopped MinIO server is read directly: name all its drives, or a range " +
			"such as /mnt/disk{1...4}. All versions are copied with their IDs and times, into keys that " +
			"this store does not have. This requires root credentials here, and MINIO_ROOT_USER, " +
			"MINIO_ROOT_PASSWORD and MINIO_KMS_SECRET_KEY as they were for MinIO.\n\n" +
			"The command is incremental: each run copies only objects that are missing or have changed " +
			"at the source. Objects that were changed in this store are kept and reported. At the end, " +
			"both sides are compared, and the report lists every property that was not copied. Accept " +
			"such a loss with --accept-loss.\n\n" +
			"With --follow, the command keeps running, and also deletes copies whose source object was " +
			"deleted. To cut over, stop the writers, wait for \"in step\" with a later time, press Ctrl-C " +
			"for a final pass and the report, and point the clients to this store. A second Ctrl-C " +
			"exits immediately.\n\n" +
			"The source's credentials come from the flags, or else from the same places as for the AWS " +
			"CLI (AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or a profile).\n\n" +
			"Exits with 8 if something differs or was not copied.",
	}
	conn.add(c, e)
	conn.describeS3Endpoint(c)
	other.add(c, "from", "the source")
	addTransfer(c, &o, &names, &other)
	e.addYesFlag(c, "an empty source empties its target, or --read-through erases a bucket's soft delete history")
	f := c.Flags()
	f.BoolVar(&o.Follow, "follow", false, "keep running and copy changes continuously")
	through := f.Bool("read-through", false, "serve objects from the source until they are copied, so that clients can switch first; "+
		"requires root credentials, and calls the REST API at MINIKV_ENDPOINT, or else at port 5000 of --endpoint")
	f.BoolVar(&o.Users, "users", false, "also copy users, access keys, groups and policies from a MinIO or minikv server, or from MinIO's data folder; requires admin "+
		"credentials on a source server and root credentials here")
	c.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if o.Buckets, err = parseBucketPairs(names); err != nil {
			return err
		}
		// The source is one of three kinds: MinIO's drives, another folder, or an S3 server.
		drives, err := minioDrives(&other, args)
		if err != nil {
			return err
		}
		if drives != nil {
			return importDrives(cmd, e, &conn, drives, o)
		}
		if o.Users && other.folder() {
			return usagef("--users needs a MinIO or minikv server as the source, or MinIO's drives: such a folder has no users")
		}
		onlyReports := o.Verify || o.DryRun
		changesMore := o.Follow || o.Versions || o.Delete || o.Overwrite
		plainCopy := !onlyReports && !changesMore && o.Prefix == ""
		if *through && (other.folder() || !plainCopy) {
			return usagef("--read-through is for whole buckets of an S3 server, and goes with --from, --bucket, --users, --accept-loss and credentials only")
		}
		to, err := conn.openS3(cmd.Context(), o.Parallel)
		if err != nil {
			return err
		}
		if other.folder() {
			from, err := transfer.OpenFolder(other.where)
			if err != nil {
				return err
			}
			return runTransfer(cmd.Context(), e, from, to, o)
		}
		from, err := other.open(cmd.Context(), o.Parallel)
		if err != nil {
			return err
		}
		if *through {
			return readThrough(cmd.Context(), e, &conn, from, to, o)
		}
		return runTransfer(cmd.Context(), e, from, to, o)
	}
	return c
}

func newExport(e *env) *cobra.Command {
	var (
		conn  connection
		other otherStore
		o     transfer.Options
		names []string
	)
	c := &cobra.Command{
		Use: "export --to URL|FOLDER", Short: "Export buckets to another S3 server or to a directory", Args: noArgs,
		Example: "  minikv export --to /mnt/backup --bucket photos\n  minikv export --to https://minio.lan:9000 --bucket photos=copy",
		Long: "Copy buckets from this store to another S3 server or to a directory. This is the reverse " +
			"of minikv import.\n\n" +
			"In a directory, each bucket becomes a subdirectory and each object a file named after its " +
			"key. Characters that are not valid in file names are written as %XX, and an object's " +
			"metadata is stored next to it in NAME%meta. minikv import --from reads such a directory " +
			"back.\n\n" +
			"The command is incremental: each run copies only objects that are missing or older in the " +
			"target. At the end, both sides are compared, and the report lists every property that was " +
			"not copied. Accept such a loss with --accept-loss.\n\n" +
			"Exits with 8 if something differs or was not copied.",
	}
	conn.add(c, e)
	conn.describeS3Endpoint(c)
	other.add(c, "to", "the target")
	addTransfer(c, &o, &names, &other)
	e.addYesFlag(c, "an empty source empties its target")
	c.RunE = func(cmd *cobra.Command, _ []string) (err error) {
		if o.Buckets, err = parseBucketPairs(names); err != nil {
			return err
		}
		if other.folder() && o.Versions {
			return usagef("--versions: a folder has only the newest version of each key")
		}
		from, err := conn.openS3(cmd.Context(), o.Parallel)
		if err != nil {
			return err
		}
		var to transfer.Store
		if other.folder() {
			to, err = transfer.CreateFolder(other.where)
		} else {
			to, err = other.open(cmd.Context(), o.Parallel)
		}
		if err != nil {
			return err
		}
		return runTransfer(cmd.Context(), e, from, to, o)
	}
	return c
}

// parallelMax is the largest value of --parallel, which limits the number of connections.
const parallelMax = 1000

// addTransfer registers the flags that minikv import and minikv export share, and their validation.
func addTransfer(c *cobra.Command, o *transfer.Options, names *[]string, other *otherStore) {
	f := c.Flags()
	f.StringArrayVar(names, "bucket", nil, "bucket to copy, or NAME=NEWNAME to rename it in the target; may be repeated (default: all buckets)")
	f.StringVar(&o.Prefix, "prefix", "", "copy only keys with this prefix")
	f.BoolVar(&o.Versions, "versions", false, "also copy noncurrent versions and delete markers")
	f.BoolVar(&o.DryRun, "dry-run", false, "list what would be copied, without copying")
	f.BoolVar(&o.Verify, "verify", false, "compare source and target, without copying")
	f.BoolVar(&o.Overwrite, "overwrite", false, "also overwrite objects that were changed in the target")
	f.BoolVar(&o.Delete, "delete", false, "delete objects from the target that the source does not have")
	f.StringSliceVar(&o.Accept, "accept-loss", nil, "properties that may be lost without causing exit code 8, as named in the report, such as "+
		"versions,acl")
	f.IntVar(&o.Parallel, "parallel", 32, "number of objects to copy concurrently")
	c.PreRunE = func(*cobra.Command, []string) error {
		hasCopyFlags := o.Follow || o.Delete || o.Overwrite || o.DryRun
		switch {
		case other.where == "":
			return usagef("--%s: name an S3 server, http://host:port, or a folder", other.flag)
		case o.Parallel < 1 || o.Parallel > parallelMax:
			return usagef("--parallel: %d is not allowed; allowed: 1 to %d", o.Parallel, parallelMax)
		case o.Verify && hasCopyFlags:
			return usagef("--verify only compares: it goes with none of --follow, --delete, --overwrite and --dry-run")
		case o.DryRun && o.Follow:
			return usagef("--dry-run and --follow do not go together")
		}
		return checkLosses(o.Accept)
	}
}

// parseBucketPairs parses the values of --bucket. Each is NAME, or NAME=OTHER to rename the bucket
// in the target.
func parseBucketPairs(names []string) (all []transfer.Pair, err error) {
	for _, n := range names {
		from, to, other := strings.Cut(n, "=")
		if !other {
			to = from
		}
		from, fromKey := object.SplitPath(from)
		to, toKey := object.SplitPath(to)
		if from == "" || to == "" || fromKey != "" || toKey != "" {
			return nil, usagef("--bucket: %q is not allowed; allowed: NAME or NAME=OTHER, and --prefix for a part of the bucket", n)
		}
		all = append(all, transfer.Pair{From: from, To: to})
	}
	return all, nil
}

// differsError reports that source and target are not equal at the end of an import or export.
type differsError struct {
	// keys is the number of keys that differ.
	keys int64
	lost []string // lost properties that --accept-loss does not name
}

func (differsError) ExitCode() (int, exitRank) { return ExitDegraded, rankResult }

func (e differsError) Error() string {
	var parts []string
	if e.keys > 0 {
		parts = append(parts, fmt.Sprintf("%d keys differ", e.keys))
	}
	if len(e.lost) > 0 {
		parts = append(parts, "not everything is copied; to accept the losses above, add --accept-loss "+strings.Join(e.lost, ","))
	}
	if len(parts) == 0 {
		return "the two sides were not in step at the end: objects changed while they were copied"
	}
	return strings.Join(parts, "; ")
}

// differences returns a differsError for a transfer's report, or nil if source and target are
// equal.
func differences(report *transfer.Report) error {
	if report.Equal {
		return nil
	}
	differ := differsError{}
	for _, b := range report.Buckets {
		differ.keys += b.Missing + b.Differ + b.Changed + b.Failed
	}
	for _, l := range report.Losses {
		if !l.Accepted && !slices.Contains(differ.lost, l.Property) {
			differ.lost = append(differ.lost, l.Property)
		}
	}
	return differ
}

// signalDebounce is the period in which repeated signals count as one, because timeout(1) and
// wrappers such as sudo signal both the process and its process group.
const signalDebounce = 50 * time.Millisecond

// exitOnSecondSignal makes a second SIGINT or SIGTERM exit the process during the final pass of
// --follow. The signal's default action is not enough, because a shell starts background jobs with
// SIGINT ignored.
func exitOnSecondSignal(e *env) (stop func()) {
	signals, done := make(chan os.Signal, 2), make(chan struct{})
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	go func() {
		for i := range 2 {
			select {
			case <-signals:
			case <-done:
				return
			}
			if i == 0 {
				<-time.After(signalDebounce)
				for len(signals) > 0 {
					<-signals
				}
				fmt.Fprintln(e.err, "minikv: final pass: comparing everything once more; interrupt again to quit without a report")
			}
		}
		fmt.Fprintln(e.err, "minikv: interrupted before the final comparison; run the same command again to resume")
		os.Exit(ExitError)
	}()
	return func() {
		signal.Stop(signals)
		close(done)
	}
}

func runTransfer(ctx context.Context, e *env, from, to transfer.Store, o transfer.Options) error {
	return runAndReport(ctx, e, o, func(o transfer.Options) (*transfer.Transfer, error) { return transfer.New(ctx, from, to, o) })
}

// runAndReport runs the transfer that open returns, and prints its events, progress and report.
func runAndReport(ctx context.Context, e *env, o transfer.Options, open func(transfer.Options) (*transfer.Transfer, error)) error {
	j := newJobPrinter(e)
	defer j.end()
	if o.Follow {
		defer exitOnSecondSignal(e)()
	}
	o.Tell = func(ev transfer.Event) { _ = j.transferEvent(ev) }
	if !e.yes {
		o.Consent = func(ctx context.Context, count int64, text string) error {
			j.end()
			return e.consentTo(ctx, loss{count: uint64(count), text: text})
		}
	}
	t, err := open(o)
	if err != nil {
		return storeError{err}
	}
	e.interrupted = "the copied objects are kept; run the same command again to resume"
	stop := j.showTransferProgress(context.WithoutCancel(ctx), t)
	report, err := t.Run(ctx)
	stop()
	switch {
	case ctx.Err() != nil && !o.Follow:
		return ctx.Err()
	case err != nil:
		return storeError{err}
	}
	if err := j.printTransferReport(report); err != nil || o.DryRun {
		return err
	}
	return differences(report)
}
