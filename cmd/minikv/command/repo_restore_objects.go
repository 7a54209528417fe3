package command

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/internal/ops"
)

func newRepoRestore(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "restore BUCKET[/KEY] [TARGET]", Short: "Get an object or a folder back from a backup",
		Example: "  minikv repo restore photos/cat.jpg\n  minikv repo restore photos/2026/ photos/recovered/ --backup 12\n" +
			"  minikv repo restore files/report.pdf --all-accounts --dry-run",
		Long: "Copy an object, a folder or all objects of a bucket from a backup into the running store: to their own keys, or to " +
			"TARGET, which is an existing bucket of the same account, with an optional folder or key. Requires root credentials, and " +
			"a gateway that has the backup settings. For recent deletions, minikv undelete is faster.\n\n" +
			"The copies keep their headers, tags, encryption and locks, but get no ACL. Equal objects are left alone, and " +
			"nothing is deleted. If others would be replaced, the command asks first. For noncurrent versions and SSE-C objects, " +
			"use minikv repo serve.\n\nExits with 3 if the backup has no such object, and with 8 if some could not be restored.",
	}
	var q ops.RepoRestoreRequest
	c.Flags().StringVar(&q.Backup, "backup", "", backupFlagHelp)
	c.Flags().BoolVar(&q.AllAccounts, "all-accounts", false, "allow the bucket of another account")
	c.Flags().BoolVar(&q.DryRun, "dry-run", false, "only show what would be restored, without checking quotas and KMS keys")
	e.addYesFlag(c, "replacing objects")
	paths := pathArgs(c, 1, 2)
	runClient(e, c, func(ctx context.Context, cl *client.Client, _ []string) error {
		q.Bucket, q.Key = (*paths)[0].Bucket, (*paths)[0].Key
		q.Overwrite = e.yes
		if len(*paths) == 2 {
			q.ToBucket, q.ToKey = (*paths)[1].Bucket, (*paths)[1].Key
		}
		e.interrupted = "repeat the command to restore the remaining objects"
		a, err := restoreObjects(ctx, e, cl, &q)
		if err != nil {
			return err
		}
		return printRestoreTotals(e, a)
	})
	return c
}

func restoreObjects(ctx context.Context, e *env, cl *client.Client, q *ops.RepoRestoreRequest) (*ops.RepoRestoreAnswer, error) {
	show := func(raw json.RawMessage) error {
		var r ops.RepoRestored
		if err := json.Unmarshal(raw, &r); err != nil {
			return err
		}
		return printRestoredObject(e, r)
	}
	a, err := ops.Call(ctx, cl, ops.RepoRestore, q, show)
	if err != nil || a.Conflicts == 0 {
		return a, err
	}
	text := fmt.Sprintf("This replaces objects that differ from those in backup %s (%d); --dry-run lists them.", a.Backup.ID, a.Conflicts)
	if err := e.consentTo(ctx, loss{count: a.Conflicts, text: text, otherwise: "name another target"}); err != nil {
		return nil, err
	}
	q.Backup, q.Overwrite = a.Backup.ID, true
	return ops.Call(ctx, cl, ops.RepoRestore, q, show)
}

func restoredVerb(dryRun bool) string {
	if dryRun {
		return "would restore"
	}
	return "restored"
}

func printRestoredObject(e *env, r ops.RepoRestored) error {
	if r.Error != "" {
		fmt.Fprintf(e.err, "minikv: %s: %s\n", printable(r.Source), printable(r.Error))
	}
	if r.Error != "" && !e.json {
		return nil
	}
	notes := ""
	if r.Replaces {
		notes += ", over another object"
	}
	if r.Private {
		notes += ", without its ACL"
	}
	return printLine(e, r, "%s %s%s\n", restoredVerb(r.DryRun), printable(r.Target), notes)
}

func printRestoreTotals(e *env, a *ops.RepoRestoreAnswer) error {
	err := printLine(e, a, "%s %d objects (%s) from backup %s of %s; %d were already there\n",
		restoredVerb(a.DryRun), a.Restored, bytesText(a.Bytes), a.Backup.ID, backupTime(&a.Backup), a.Unchanged)
	if err != nil {
		return err
	}
	if a.FolderLeft {
		fmt.Fprintln(e.err, "minikv: the backup also has a folder of that name; to restore it, end the name with a slash")
	}
	for _, lack := range lacksOf(&a.Backup) {
		fmt.Fprintln(e.err, "minikv: warning:", printable(lack))
	}
	if a.Failed > 0 {
		return incompleteError(fmt.Sprintf("%d objects could not be restored", a.Failed))
	}
	return nil
}
