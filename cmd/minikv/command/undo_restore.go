package command

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/cmd/minikv/progress"
	"minikv/gateway/identity"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/throttle"
)

const (
	planLinesMax = 20 // changes printed for each bucket in a plan
	// restoreEvery is the interval at which running restore jobs are polled.
	restoreEvery = 200 * time.Millisecond
)

const restoreHelp = "Without --yes, the command prints a plan and changes nothing. With it, the store runs a job " +
	"that survives crashes, and the command waits for it. The exit code is 8 if keys, settings or buckets were " +
	"left out, or if --key, --user or --lifecycle selects no change."

// leftOutError reports that a restore or a purge did only part of what was requested. It causes the
// exit code ExitDegraded.
type leftOutError struct{ what string }

func (leftOutError) ExitCode() (int, exitRank) { return ExitDegraded, rankResult }

func (e leftOutError) Error() string { return e.what }

func newUndelete(e *env) *cobra.Command {
	q := &ops.RestoreRequest{Undelete: true}
	c := &cobra.Command{
		Use: "undelete BUCKET[/PREFIX]", Short: "Bring back what was deleted; for overwrites, use undo restore", Args: argsOf(1, 1),
		Long: undoHeading + "give each key that has no object the last one that it had. Nothing is " +
			"replaced. A deleted bucket is created again with its configuration.\n\n" + restoreHelp +
			" It is also 8 if nothing is undeleted from a bucket whose period was shortened for lack of space.\n\n" + momentHelp,
		Example: "  minikv undelete photos/2026/\n  minikv undelete photos --since 2h --yes",
	}
	c.Flags().StringVar(&q.To, "since", "", "only objects deleted since this `moment`")
	runRestore(e, c, q)
	return c
}

func newUndoRestore(e *env) *cobra.Command {
	q := new(ops.RestoreRequest)
	c := &cobra.Command{
		Use: "restore [BUCKET[/PREFIX]] --to MOMENT", Short: "Revert all changes since a moment; undelete reverts only deletes", Args: argsOf(0, 1),
		Long: "Revert the changes since a moment: deleted and overwritten objects return, and newer ones are " +
			"deleted. With --key or --user, only the changes of that caller are reverted, including those of " +
			"the bucket's configuration. A key or setting that somebody else has changed later stays as it is, and is reported.\n\n" + restoreHelp + "\n\n" + momentHelp,
		Example: "  minikv undo restore photos --to 2026-12-25T18:30:00Z\n  minikv undo restore --to 3h --key AKIAEXAMPLE --yes",
	}
	c.Flags().StringVar(&q.To, "to", "", "the `moment` to return to")
	c.Flags().StringVar(&q.Until, "until", "", "keep the changes from this `moment` on")
	c.Flags().StringVar(&q.Group, "group", "", "instead of --to, revert only the group with this `id` from minikv undo changes")
	c.Flags().BoolVar(&q.WithNew, "with-new", false, "with --group, also delete what its caller created between the first and last change")
	c.Flags().BoolVar(&q.Partial, "partial", false, "if the moment is no longer kept, restore the oldest one and delete nothing")
	runRestore(e, c, q)
	return c
}

// runRestore adds the flags that minikv undelete and minikv undo restore share to c. It makes c
// print the plan of the restore q, or run the restore if --yes is set.
func runRestore(e *env, c *cobra.Command, q *ops.RestoreRequest) {
	var conn connection
	var yes, detach bool
	conn.add(c, e)
	c.Flags().StringVar(&q.AccessKey, "key", "", "only changes made with this `access-key`")
	c.Flags().StringVar(&q.User, "user", "", "only changes made by the user or role of this `name`, by ldap:LOGIN, or by root")
	c.Flags().BoolVar(&q.Lifecycle, "lifecycle", false, "only changes made by lifecycle rules")
	c.Flags().BoolVar(&q.Exact, "exact", false, "only the key that equals PREFIX")
	c.Flags().BoolVar(&q.AllAccounts, "all-accounts", false, "as the store's root, also restore buckets of other accounts")
	c.Flags().BoolVar(&yes, "yes", false, "carry out the plan")
	c.Flags().BoolVar(&detach, "no-wait", false, "with --yes, start the job without waiting for it")
	c.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if q.Bucket, q.Prefix, err = cutBucket(argAt(args, 0)); err != nil {
			return err
		}
		hasGoal := q.To != "" || q.Group != "" || q.Undelete
		if !hasGoal || (detach && !yes) {
			return usagef("a restore needs --to MOMENT or --group ID, and --no-wait needs --yes")
		}
		// A group already determines which changes are reverted.
		selectsChanges := q.To != "" || q.Until != "" || q.Filtered() || q.Exact
		if q.Group != "" && (q.Bucket == "" || selectsChanges) {
			return usagef("--group needs the BUCKET[/PREFIX] of minikv undo changes, and does not go with --to, --until, --key, --user, --lifecycle or --exact")
		}
		if q.WithNew && q.Group == "" {
			return usagef("--with-new needs --group ID")
		}
		cl, err := conn.open()
		if err != nil {
			return err
		}
		if err := e.resolveMoments(cmd.Context(), cl, q.Bucket, &q.To, &q.Until); err != nil {
			return err
		}
		if q.User, err = recordedUser(cmd.Context(), cl, q.User); err != nil {
			return err
		}
		if !yes {
			plan, err := ops.Call(cmd.Context(), cl, ops.UndoPlan, q, nil)
			if err != nil {
				return err
			}
			return cmp.Or(printRestorePlan(e, plan), unmatchedError(plan.RestoreReport))
		}
		a, err := ops.Call(cmd.Context(), cl, ops.UndoRestore, q, nil)
		if err != nil {
			return err
		}
		if !detach {
			if err := awaitRestore(cmd.Context(), e, cl, a); err != nil {
				return err
			}
		}
		return reportRestore(e, a)
	}
}

var accountDigits = regexp.MustCompile(`^\d{12}$`)

// recordedUser returns the name under which the history records a user's changes. For ldap:LOGIN
// and ldap:DN, that is the generated name.
func recordedUser(ctx context.Context, cl *client.Client, name string) (string, error) {
	// With an account's ID, the name is NAME:ACCOUNT for a local user who is called ldap.
	if entry, ok := strings.CutPrefix(name, identity.LDAPPrefix); !ok || accountDigits.MatchString(entry) {
		return name, nil
	}
	found, err := callIAM[userDetails](ctx, cl, "GetUser", request{"UserName": name})
	if err != nil {
		return "", fmt.Errorf("cannot look up --user %q (minikv undo changes shows a name that needs no lookup): %w", name, err)
	}
	return found.User.UserName, nil
}

func countsText(n ops.RestoreCounts) string {
	text := fmt.Sprintf("%d undeleted, %d reverted, %d deleted", n.Undeleted, n.Reverted, n.Deleted)
	if n.Versions > 0 {
		text += fmt.Sprintf(", %d versions restored", n.Versions)
	}
	if n.Conflicts > 0 {
		text += fmt.Sprintf(", %d left alone because of later changes", n.Conflicts)
	}
	return text
}

var planVerbs = map[string]string{"added": "undelete", "modified": "revert", "deleted": "delete", "versions": "versions", "conflict": "leave"}

func printRestorePlan(e *env, plan *ops.RestorePlan) error {
	if e.json {
		return printJSON(e.out, plan)
	}
	for _, p := range plan.Buckets {
		n := p.Counts
		fmt.Fprintf(e.out, "plan for %s: %s\n", p.Bucket, countsText(n))
		for _, c := range p.Changes[:min(len(p.Changes), planLinesMax)] {
			fmt.Fprintf(e.out, "  %-8s  %s  (changed %s by %s)\n", planVerbs[c.Kind], printable(c.Key), utcText(c.TimeMs), actorText(c))
		}
		note := func(applies bool, format string, args ...any) {
			if applies {
				fmt.Fprintf(e.out, "  "+format+"\n", args...)
			}
		}
		returns := n.Undeleted + n.Reverted
		note(len(p.Changes) > planLinesMax, "... and more; --json lists up to 1,000 keys")
		note(p.Recreate, "note: the deleted bucket is created again, with its policy and other configuration")
		note(p.Partial, "note: the moment is no longer kept; only later changes are reverted, and nothing is deleted")
		note(n.Public > 0, "note: %d objects return with a public ACL", n.Public)
		note(n.Unencrypted > 0, "note: %d unencrypted objects replace encrypted ones", n.Unencrypted)
		note(p.Retention && returns > 0, "note: up to %d objects get the bucket's default retention", returns)
		note(p.Lifecycle && returns > 0, "note: the bucket's lifecycle rules may expire up to %d objects again", returns)
	}
	printRestoreReport(e, plan.RestoreReport, "revert")
	if len(plan.Buckets) == 0 {
		_, err := fmt.Fprintln(e.out, "there is nothing to restore")
		return err
	}
	_, err := fmt.Fprintln(e.out, "Nothing was changed. Add --yes to carry out this plan.")
	return err
}

func actorText(c ops.Change) string {
	if c.Lifecycle {
		return "lifecycle"
	}
	if c.User != "" {
		return printable(c.AccessKey + " of " + c.User)
	}
	return printable(orDash(c.AccessKey))
}

// printRestoreReport prints the part of a restore or its plan that is not about objects: settings,
// notes, skipped buckets and callers. verb, "revert" or "reverted", precedes each reverted setting.
func printRestoreReport(e *env, r ops.RestoreReport, verb string) {
	for _, s := range r.Settings {
		what := fmt.Sprintf("the setting %s of %s", printable(s.Setting), s.Bucket)
		if s.TimeMs != 0 {
			what += fmt.Sprintf(" (changed %s by %s)", utcText(s.TimeMs), actorText(ops.Change{AccessKey: s.AccessKey, User: s.User}))
		}
		if s.Remains != "" {
			fmt.Fprintf(e.out, "not reverted: %s: %s\n", what, s.Remains)
		} else {
			fmt.Fprintf(e.out, "%s %s\n", verb, what)
		}
	}
	for _, note := range r.Notes {
		fmt.Fprintf(e.out, "note: %s\n", note)
	}
	for _, s := range r.Skipped {
		fmt.Fprintf(e.out, "skipped %s: %s\n", s.Bucket, s.Reason)
	}
	if len(r.Callers) > 0 {
		fmt.Fprintln(e.out, "No change matches. These callers made changes in that time:")
	} else if r.Unmatched {
		fmt.Fprintln(e.out, "No change matches, and no other caller is known to have made one there in that time.")
	}
	for _, c := range r.Callers {
		fmt.Fprintf(e.out, "  %8d  %s\n", c.Changes, selectorText(c))
	}
}

// selectorText formats a caller as the flags that would select that caller's changes for a restore.
func selectorText(c ops.ChangingCaller) string {
	switch {
	case c.Lifecycle:
		return "--lifecycle"
	case c.AccessKey == "":
		return "no caller is recorded: anonymous requests, TTLs, or lifecycle rules under an older version"
	case c.User == "" && object.IsActor(c.AccessKey, "", "root"):
		c.User = "root"
	case c.User == "":
		return printable("--key " + c.AccessKey)
	}
	return printable("--key " + c.AccessKey + ", or --user " + c.User)
}

func unmatchedError(r ops.RestoreReport) error {
	if r.Unmatched {
		return leftOutError{"no change in that time matches --key, --user or --lifecycle"}
	}
	return nil
}

// awaitRestore polls the restore jobs in a, and updates a.Jobs, until none of them is running.
func awaitRestore(ctx context.Context, e *env, cl *client.Client, a *ops.RestoreJobs) error {
	e.interrupted = "the restore continues in the background; see minikv undo jobs"
	line, q := e.progress(), new(ops.RestoreJobsRequest)
	defer line.End()
	for _, job := range a.Jobs {
		q.IDs = append(q.IDs, job.ID)
	}
	for lastResponse := time.Now(); slices.ContainsFunc(a.Jobs, func(j ops.RestoreJob) bool { return j.State == "running" }); {
		if err := throttle.Sleep(ctx, restoreEvery); err != nil {
			return err
		}
		now, err := ops.Call(ctx, cl, ops.UndoJobs, q, nil)
		if err != nil && (ctx.Err() != nil || exitCode(err) != ExitUnavailable || time.Since(lastResponse) > unavailableMax) {
			return fmt.Errorf("%s: %w", e.interrupted, err)
		}
		if err != nil {
			throttle.NoteRetry(ctx, err)
			continue
		}
		var examined, changed uint64
		for _, job := range now.Jobs {
			examined, changed = examined+job.Counts.Examined, changed+job.Counts.Undeleted+job.Counts.Reverted+job.Counts.Deleted
		}
		a.Jobs, lastResponse = now.Jobs, time.Now()
		line.Show(progress.State{What: "restoring", Done: int64(examined), Unit: "keys", More: fmt.Sprintf("%d changed", changed)})
	}
	return nil
}

func reportRestore(e *env, a *ops.RestoreJobs) error {
	keysLeft := slices.ContainsFunc(a.Jobs, func(j ops.RestoreJob) bool {
		stopped := j.State != "done" && j.State != "running"
		return stopped || j.Incomplete || j.Counts.Conflicts > 0
	})
	settingsLeft := slices.ContainsFunc(a.Settings, func(s ops.SettingChange) bool { return s.Remains != "" })
	if e.json {
		if err := printJSON(e.out, a); err != nil {
			return err
		}
	} else {
		for _, job := range a.Jobs {
			printRestoreJob(e, job)
		}
		printRestoreReport(e, a.RestoreReport, "reverted")
		if len(a.Jobs) == 0 {
			fmt.Fprintln(e.out, "there is nothing to restore")
		}
	}
	if keysLeft || settingsLeft || len(a.Skipped) > 0 {
		return leftOutError{"the restore has left out some keys, settings or buckets"}
	}
	if a.Shortened && !slices.ContainsFunc(a.Jobs, func(j ops.RestoreJob) bool { return j.State == "running" || j.Counts.Undeleted > 0 }) {
		return leftOutError{"nothing was undeleted, and lack of space has pushed out objects that were deleted earlier"}
	}
	return unmatchedError(a.RestoreReport)
}

func printRestoreJob(e *env, job ops.RestoreJob) {
	fmt.Fprintf(e.out, "%s: job %s is %s: %s\n", job.Bucket, job.ID, job.State, countsText(job.Counts))
	if job.Error != "" {
		fmt.Fprintf(e.out, "  %s\n", printable(job.Error))
	}
	if job.State == "waiting" {
		fmt.Fprintf(e.out, "  it continues by itself once that is resolved; to prevent that: minikv undo cancel %s\n", job.ID)
	}
	if job.Incomplete {
		fmt.Fprintln(e.out, "  the history did not reach back far enough: only what was still kept was restored")
	}
	for _, key := range job.Conflicts {
		fmt.Fprintf(e.out, "  changed later, left alone: %s\n", printable(key))
	}
	if n := job.Counts.Conflicts - uint64(len(job.Conflicts)); n > 0 {
		fmt.Fprintf(e.out, "  ... and %d more\n", n)
	}
	if n := job.Counts; n.Undeleted+n.Reverted+n.Deleted > 0 {
		fmt.Fprintf(e.out, "  to undo it: minikv undo restore %s --to %s --key restore-%[2]s\n", job.Bucket, job.ID)
	}
}

func newUndoJobs(e *env) *cobra.Command {
	c := &cobra.Command{Use: "jobs [ID]", Short: "List restore jobs, or show one", Args: argsOf(0, 1)}
	one := false
	runCall(e, c, func(ctx context.Context, cl *client.Client, args []string) (*ops.RestoreJobs, error) {
		one = len(args) == 1
		return ops.Call(ctx, cl, ops.UndoJobs, &ops.RestoreJobsRequest{IDs: args}, nil)
	}, func(a *ops.RestoreJobs) error {
		if one {
			printRestoreJob(e, a.Jobs[0])
			return nil
		}
		var rows [][]string
		for _, j := range a.Jobs {
			n := j.Counts
			rows = append(rows, []string{
				j.ID, printable(strings.TrimSuffix(j.Bucket+"/"+j.Prefix, "/")), j.State, utcText(j.StartedMs), number(n.Examined),
				number(n.Undeleted), number(n.Reverted), number(n.Deleted), number(n.Conflicts),
			})
		}
		return table(e.out, "ID BUCKET STATE STARTED EXAMINED UNDELETED REVERTED DELETED CONFLICTS", rows)
	})
	return c
}

func newUndoCancel(e *env) *cobra.Command {
	c := &cobra.Command{Use: "cancel ID", Short: "Stop a restore job; what it has done stays", Args: argsOf(1, 1)}
	runCall(e, c, func(ctx context.Context, cl *client.Client, args []string) (*ops.RestoreJobs, error) {
		return ops.Call(ctx, cl, ops.UndoCancel, &ops.RestoreJobsRequest{IDs: args}, nil)
	}, func(a *ops.RestoreJobs) error {
		printRestoreJob(e, a.Jobs[0])
		return nil
	})
	return c
}
