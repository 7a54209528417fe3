package command

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/coordinator/meta"
	"minikv/internal/ops"
)

func newResume(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "resume", Short: "Resume expiration and garbage collection after a restore", Args: noArgs,
		Example: "  minikv resume\n  minikv resume --keep-unreferenced",
		Long: "After minikv restore, no object expires and no unreferenced blob is deleted until you run " +
			"this command. Requires root credentials.\n\n" +
			"First check that you restored the right backup. Remove the lifecycle rules that were " +
			"removed after the backup, and set the retention periods and legal holds again that were " +
			"set after it.\n\n" +
			"After the command, objects that are due expire, and the data of everything written after " +
			"the backup is permanently deleted. If there is any, the command asks first, or needs --yes. " +
			"If objects have been moved out of MinIO's folder since the backup, " +
			"that includes their only copy, so the command is refused without --discard-moved.",
	}
	var q ops.ResumeRequest
	c.Flags().BoolVar(&q.KeepUnreferenced, "keep-unreferenced", false, "resume only expiration, and keep the data that was written after the backup")
	c.Flags().BoolVar(&q.DiscardMoved, "discard-moved", false, "give up the objects that have been moved out of MinIO's folder since the backup")
	e.addYesFlag(c, "giving up the data that was written after the backup")
	runCall(e, c, func(ctx context.Context, cl *client.Client, _ []string) (*ops.ResumeAnswer, error) {
		if !q.KeepUnreferenced && !q.DiscardMoved {
			if err := e.consent(ctx, func() (loss, error) { return unreferencedData(ctx, cl) }); err != nil {
				return nil, err
			}
		}
		return ops.Call(ctx, cl, ops.Resume, &q, nil)
	}, func(a *ops.ResumeAnswer) error {
		blobs := "deleted"
		if a.CollectionPaused {
			blobs = "kept until you run minikv resume without --keep-unreferenced"
		}
		_, err := fmt.Fprintf(e.out, "objects expire when they are due; unreferenced blobs are %s\n", blobs)
		return err
	})
	return c
}

// unreferencedData counts the blobs that a restored store keeps until it resumes.
func unreferencedData(ctx context.Context, cl *client.Client) (loss, error) {
	status, err := ops.Call(ctx, cl, ops.Status, &ops.None{}, nil)
	if err != nil || !status.CollectionPaused {
		return loss{}, err
	}
	if slices.ContainsFunc(status.Problems, func(p ops.Problem) bool { return p.Code == ops.ProblemMovedSinceBackup.Code }) {
		return loss{}, nil // The server refuses the request, and names the greater loss.
	}
	l := loss{otherwise: "keep the data with minikv resume --keep-unreferenced"}
	const text = "This permanently deletes the data that was written after the backup: "
	if slices.ContainsFunc(status.Volumes, func(v ops.StatusVolume) bool { return !v.Up && v.Shards > 0 }) {
		l.count, l.text = 1, text+"it cannot be counted while a volume is down."
		return l, nil
	}
	a, err := ops.Call(ctx, cl, ops.Verify, new(ops.VerifyRequest), func(json.RawMessage) error { return nil })
	if err != nil {
		return l, fmt.Errorf("counting the data that was written after the backup, which --yes skips: %w", err)
	}
	l.count, l.text = uint64(a.Orphans), text+ops.CountText(a.Orphans, "blob")+" on the volumes."
	return l, nil
}

// pausedAfterRestore is the notice in the help and the output of minikv restore.
const pausedAfterRestore = "Nothing expires (lifecycle rules, TTLs, incomplete uploads) and no unreferenced blob is deleted until you run minikv resume."

// printRevived prints the items that a restore brings back from the backup, such as access keys and
// lifecycle rules. The operator has to check them before running minikv resume.
func printRevived(w io.Writer, r meta.Revived) {
	fmt.Fprintf(w, `
%s
Check first what the restore revives, even if it was removed, disabled or changed after the backup:
  access keys: %s
  users and roles, with their policies: %s
  sessions: temporary credentials that came from these and have not expired
  KMS keys: %s
  buckets with lifecycle rules: %s
  bucket policies, ACLs and TTLs
It forgets retentions and legal holds that were set or extended after the backup, and object lock that was enabled after it.
  buckets with object lock: %s
`, pausedAfterRestore, namesText(r.AccessKeys), namesText(r.Users), namesText(r.KMSKeys), namesText(r.LifecycleBuckets), namesText(r.LockedBuckets))
}

func namesText(n meta.Names) string {
	text := strings.Join(n.First, ", ")
	switch more := n.Count - len(n.First); {
	case n.Count == 0:
		return "none"
	case more > 0:
		return fmt.Sprintf("%s and %d more", text, more)
	}
	return text
}
