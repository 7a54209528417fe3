package command

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/internal/ops"
)

const replicationRights = "These commands require the root credentials of the bucket's account, or admin:SetBucketTarget; " +
	"admin:GetBucketTarget allows ls, status and wait."

// replicationError reports that a remote or a notification target is not in sync, or that a command
// with --all did not succeed for all buckets. It causes the exit code ExitDegraded.
type replicationError string

func (replicationError) ExitCode() (int, exitRank) { return ExitDegraded, rankResult }

func (e replicationError) Error() string { return string(e) }

func newReplicate(e *env) *cobra.Command {
	list := &cobra.Command{Use: "ls [BUCKET]", Short: "List replication rules", Args: argsOf(0, 1)}
	runCall(e, list, func(ctx context.Context, cl *client.Client, args []string) (*ops.ReplicationRules, error) {
		return ops.Call(ctx, cl, ops.ReplicateList, &ops.ReplicationScope{Bucket: argAt(args, 0)}, nil)
	}, func(a *ops.ReplicationRules) error { return ruleTable(e, a.Rules) })
	return parentCommand("replicate", "Replicate buckets to other S3 servers",
		"Replicate buckets to other S3 servers. Writes never wait for a remote: a worker sends them in the "+
			"background, in order for each key, and retries until they arrive. For disaster recovery, a bucket can "+
			"have a standby in a second minikv store: see standby, switch, promote and rejoin.\n\n"+replicationRights,
		append([]*cobra.Command{
			newReplicateAdd(e), list, newReplicateRemove(e), newReplicateStatus(e), newReplicateWait(e), newReplicateVerify(e),
			newReplicateResync(e), newReplicateSkip(e), newReplicateResume(e),
		}, standbyCommands(e)...)...)
}

// addRemoteFlag registers --remote, which limits a command to one remote.
func addRemoteFlag(c *cobra.Command, scope *ops.ReplicationScope) {
	c.Flags().StringVar(&scope.Remote, "remote", "", "only the remote with this `name`")
}

func newReplicateAdd(e *env) *cobra.Command {
	var flags remoteFlags
	var q ops.ReplicateAddRequest
	c := &cobra.Command{
		Use: "add BUCKET[/PREFIX] URL|REMOTE", Short: "Replicate a bucket to another S3 server", Args: argsOf(2, 2),
		Long: "Replicate the existing and all new objects of a bucket, with their deletions, to a URL or to a remote " +
			"that the bucket has. A missing bucket at the URL is created. Objects that are already there and differ " +
			"are left alone, and reported. Repeating the command replaces its rule.\n\n" + remoteHelp,
		Example: "  minikv replicate add photos https://s3.example.com/photos-copy\n  minikv replicate add logs/2026/ offsite --no-deletes",
	}
	flags.add(c, true)
	f := c.Flags()
	f.StringVar(&q.ID, "id", "", "ID of the rule (default: the name of the remote)")
	f.BoolVar(&q.NoDeletes, "no-deletes", false, "never delete anything at the remote")
	f.BoolVar(&q.NoExisting, "no-existing", false, "only replicate objects that are written from now on")
	f.StringVar(&q.StorageClass, "storage-class", "", "storage `class` of the replicas (default: that of each object)")
	f.StringVar(&q.KMSKey, "kms-key", "", "`key` at the remote for SSE-KMS objects (default: its default key)")
	runCall(e, c, func(ctx context.Context, cl *client.Client, args []string) (_ *ops.ReplicateAdded, err error) {
		if q.Bucket, q.Prefix, err = cutBucket(args[0]); err != nil {
			return nil, err
		}
		q.Name = args[1]
		if strings.ContainsAny(args[1], "/@") {
			remote, err := flags.request(q.Bucket, args[1])
			if err != nil {
				return nil, err
			}
			q.RemoteAddRequest = *remote
		} else if flags != (remoteFlags{}) {
			return nil, usagef("the settings of a remote need its URL; change those of an existing one with minikv remote set")
		}
		return ops.Call(ctx, cl, ops.ReplicateAdd, &q, nil)
	}, func(a *ops.ReplicateAdded) error {
		if a.Created {
			fmt.Fprintf(e.out, "created the bucket %s\n", a.Rule.URL)
		}
		_, err := fmt.Fprintf(e.out, "replicating %s to %s (remote %s, rule %s); follow it with: minikv replicate wait %s\n",
			printable(strings.TrimSuffix(a.Rule.Bucket+"/"+a.Rule.Prefix, "/")), a.Rule.URL, a.Rule.Remote, printable(a.Rule.ID), a.Rule.Bucket)
		return err
	})
	return c
}

func ruleTable(e *env, rules []ops.ReplicationRule) error {
	var rows [][]string
	for _, r := range rules {
		var filter []string
		if r.Prefix != "" {
			filter = append(filter, r.Prefix+"*")
		}
		for _, name := range slices.Sorted(maps.Keys(r.Tags)) {
			filter = append(filter, name+"="+r.Tags[name])
		}
		rows = append(rows, []string{
			r.Bucket, printable(r.ID), yesNo(r.Enabled), strconv.Itoa(r.Priority), orDash(printable(strings.Join(filter, ","))),
			yesNo(r.Deletes), yesNo(r.Existing), r.Remote, r.URL,
		})
	}
	return table(e.out, "BUCKET RULE ENABLED PRIORITY FILTER DELETES EXISTING REMOTE URL", rows)
}

func newReplicateRemove(e *env) *cobra.Command {
	var q ops.ReplicateRemoveRequest
	c := &cobra.Command{
		Use: "rm BUCKET [RULE]", Short: "Remove replication rules", Args: argsOf(1, 2),
		Long: "Remove a rule, the rules of a remote, or all rules of a bucket, and the remotes that no other rule " +
			"names. Changes that were not sent yet are dropped, so the command then asks first, or needs --yes. Nothing is " +
			"deleted at the remote.",
		Example: "  minikv replicate rm photos --all",
	}
	addRemoteFlag(c, &q.ReplicationScope)
	c.Flags().BoolVar(&q.All, "all", false, "all rules of the bucket")
	e.addYesFlag(c, droppingUnsent)
	runCall(e, c, func(ctx context.Context, cl *client.Client, args []string) (*ops.ReplicationRules, error) {
		q.Bucket, q.ID = args[0], argAt(args, 1)
		if q.Check() != nil {
			return nil, usagef("name either a rule or --remote, or use --all; minikv replicate ls lists the rules")
		}
		if err := e.consent(ctx, func() (loss, error) { return unsentOfRules(ctx, cl, &q) }); err != nil {
			return nil, err
		}
		return ops.Call(ctx, cl, ops.ReplicateRemove, &q, nil)
	}, func(a *ops.ReplicationRules) error {
		for _, r := range a.Rules {
			fmt.Fprintf(e.out, "removed the rule %s; %s keeps its objects\n", printable(r.ID), r.URL)
		}
		return nil
	})
	return c
}

func newReplicateResync(e *env) *cobra.Command {
	var q ops.ReplicateResyncRequest
	c := &cobra.Command{
		Use: "resync BUCKET", Short: "Compare all objects with the remote, and send those that differ", Args: oneArg("bucket"),
		Long: "Start a scan that compares all current objects under the rules with the remote, and sends those that " +
			"are missing or differ. It overwrites objects at the remote, whoever wrote them. minikv replicate verify " +
			"shows beforehand what that affects.",
	}
	addRemoteFlag(c, &q.ReplicationScope)
	c.Flags().BoolVar(&q.Delete, "delete", false, "also delete the objects that only the remote has, under rules that replicate deletions")
	c.Flags().BoolVar(&q.Deep, "deep", false, "also read the data of these objects at the remote, and replace what differs or cannot be read")
	e.addYesFlag(c, "--delete empties the remote of an empty bucket")
	runCall(e, c, func(ctx context.Context, cl *client.Client, args []string) (*ops.ReplicationAnswer, error) {
		q.Bucket = args[0]
		if err := e.consent(ctx, func() (loss, error) { return emptiedByResync(ctx, cl, &q) }); err != nil {
			return nil, err
		}
		return ops.Call(ctx, cl, ops.ReplicateResync, &q, nil)
	}, func(a *ops.ReplicationAnswer) error {
		for _, r := range a.Replications {
			fmt.Fprintf(e.out, "started a resync of %s to %s; follow it with: minikv replicate wait %[1]s\n", r.Bucket, r.URL)
		}
		return nil
	})
	return c
}

func newReplicateSkip(e *env) *cobra.Command {
	var q ops.ReplicateSkipRequest
	c := &cobra.Command{
		Use: "skip BUCKET [KEY]", Short: "Give up changes that keep failing", Args: argsOf(1, 2),
		Long: "Give up the parked change of a key, or those of all keys. Later changes of these keys are tried next. " +
			"--all also accepts the objects that were left out and the changes that were lost. The remote then lacks " +
			"them until minikv replicate resync, and minikv replicate verify names them. For damaged data, both need --deep.",
	}
	addRemoteFlag(c, &q.ReplicationScope)
	c.Flags().BoolVar(&q.All, "all", false, "all keys")
	runCall(e, c, func(ctx context.Context, cl *client.Client, args []string) (*ops.ReplicateSkipped, error) {
		q.Bucket, q.Key = args[0], argAt(args, 1)
		if q.Check() != nil {
			return nil, usagef("name either a key or use --all; minikv replicate status lists the parked keys")
		}
		return ops.Call(ctx, cl, ops.ReplicateSkip, &q, nil)
	}, func(a *ops.ReplicateSkipped) error {
		_, err := fmt.Fprintf(e.out, "parked changes skipped: %d; left-out objects accepted: %d; lost changes accepted: %d\n", a.Changes, a.Omitted, a.Lost)
		return err
	})
	return c
}

func newReplicateResume(e *env) *cobra.Command {
	var q ops.ReplicationScope
	c := &cobra.Command{
		Use: "resume BUCKET", Short: "Resume replication after the restore of a backup", Args: oneArg("bucket"),
		Long: "Resume replication after the restore of a backup. It is paused until then, because the remote may " +
			"have newer data than the backup. minikv replicate verify lists it: copy back what you need first.",
	}
	addRemoteFlag(c, &q)
	runCall(e, c, func(ctx context.Context, cl *client.Client, args []string) (*ops.ReplicationAnswer, error) {
		q.Bucket = args[0]
		return ops.Call(ctx, cl, ops.ReplicateResume, &q, nil)
	}, func(a *ops.ReplicationAnswer) error {
		for _, r := range a.Replications {
			fmt.Fprintf(e.out, "replicating %s to %s\n", r.Bucket, r.URL)
		}
		return nil
	})
	return c
}
