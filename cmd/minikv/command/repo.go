package command

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/cmd/minikv/progress"
	"minikv/internal/node/backups"
	"minikv/internal/ops"
)

func newRepo(e *env) *cobra.Command {
	return parentCommand("repo", "Back up the whole store with its data, unlike backup",
		"A repository holds encrypted, incremental backups of the whole store, in a directory or on an S3 server. Start "+
			"the server with backup.to and backup.password-file, and run minikv repo init. The server then makes a "+
			"backup every day.\n\nminikv repo restore brings back single objects and folders. minikv restore --repo restores "+
			"the whole store, also that of a cluster.",
		newRepoInit(e), newRepoBackup(e), newRepoList(e), newRepoVerify(e), newRepoRestore(e), newRepoServe(e),
		newRepoLoad(e), newRepoAdopt(e), newRepoHold(e))
}

func newRepoInit(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "init", Short: "Create the repository", Args: noArgs,
		Long: "Create the repository in the server's backup.to, which must be empty. Nothing else creates a repository, so " +
			"a backup never goes to an empty mount point. Requires root credentials.\n\n" +
			"Exits with 8 if another coordinator cannot use the repository.",
	}
	var q ops.RepoInitRequest
	c.Flags().BoolVar(&q.SingleWriter, "single-writer", false, "accept a target without If-None-Match or hard links, where two writers can destroy backups")
	runClient(e, c, func(ctx context.Context, cl *client.Client, _ []string) error {
		a, err := ops.Call(ctx, cl, ops.RepoInit, &q, nil)
		if err != nil {
			return err
		}
		schedule := "There is no schedule: run minikv repo backup."
		if a.EverySeconds > 0 {
			schedule = "The first backup starts now; minikv status shows it."
		}
		return cmp.Or(e.printResult(a, "created the repository %s\n%s\nKeep a copy of the passphrase elsewhere: nothing can be restored without it.\n",
			a.Repository, schedule), problemsError(a.Problems))
	})
	return c
}

// printResult prints a as JSON, or else the formatted text.
func (e *env) printResult(a any, format string, args ...any) error {
	if e.json {
		return printJSON(e.out, a)
	}
	_, err := fmt.Fprintf(e.out, format, args...)
	return err
}

// problemsError returns an error with the exit code 8, or nil if there are no problems.
func problemsError(problems []string) error {
	if len(problems) == 0 {
		return nil
	}
	return incompleteError(strings.Join(problems, "\nminikv: "))
}

// lacksOf returns a message for each thing that a backup lacks.
func lacksOf(b *ops.RepoBackupInfo) (problems []string) {
	for _, what := range b.Lacks {
		problems = append(problems, "the backup "+b.ID+" is incomplete: it lacks "+what)
	}
	return problems
}

func backupText(b *ops.RepoBackupInfo) string {
	objects := ops.CountText(b.Objects, "object")
	buckets := ops.CountText(b.Buckets, "bucket")
	return fmt.Sprintf("backup %s of %s: %s in %s, %s", b.ID, timeText(b.Time), objects, buckets, bytesText(b.Bytes))
}

// repoEvents shows the events of a backup or a restore.
type repoEvents struct {
	*progress.Line
	e *env
}

func (r repoEvents) show(event ops.RepoEvent) error {
	if p := event.Progress; p != nil {
		r.Show(progress.State{What: p.Step, Done: p.DoneBytes, Total: p.TotalBytes})
		return nil
	}
	return r.Print(r.e.err, "lost: %s\n", event.Lost)
}

func (r repoEvents) decode(raw json.RawMessage) error {
	var event ops.RepoEvent
	if err := json.Unmarshal(raw, &event); err != nil {
		return err
	}
	return r.show(event)
}

func addBackupFlags(e *env, c *cobra.Command, q *ops.RepoBackupRequest) {
	e.addYesFlag(c, "--drop-damaged deletes backups")
	c.Flags().BoolVar(&q.Check, "check", false, "read back the whole repository, and copy again what is damaged")
	c.Flags().BoolVar(&q.DropDamaged, "drop-damaged", false, "if the new backup is complete, delete the older ones that are damaged; implies --check")
}

func newRepoBackup(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "backup", Short: "Make a backup now", Args: noArgs,
		Long: "Back up the whole store while it serves, and delete the backups that backup.keep no longer retains. The backup " +
			"has every write that was acknowledged before the command. It stops with the command; minikv job start backup " +
			"runs it in the background. Requires root credentials.\n\n" +
			"Exits with 8 if the backup lacks something, or the repository has a problem.",
	}
	var q ops.RepoBackupRequest
	addBackupFlags(e, c, &q)
	runClient(e, c, func(ctx context.Context, cl *client.Client, _ []string) error {
		e.interrupted = "the backup was stopped; earlier backups are not affected"
		if q.DropDamaged && !e.yes {
			a, err := e.backUp(ctx, cl, &ops.RepoBackupRequest{Check: true})
			if err != nil {
				return err
			}
			if len(a.Damaged) == 0 || len(a.Backup.Lacks) > 0 {
				return problemsError(append(lacksOf(&a.Backup), a.Problems...))
			}
			for _, b := range a.Damaged {
				q.DropOnly = append(q.DropOnly, b.ID)
			}
			text := "This makes another backup, and permanently deletes " + strings.Join(q.DropOnly, ", ") + "."
			if err := e.consentTo(ctx, loss{count: uint64(len(q.DropOnly)), text: text}); err != nil {
				return fmt.Errorf("no damaged backup was deleted: %w", err)
			}
		}
		a, err := e.backUp(ctx, cl, &q)
		if err != nil {
			return err
		}
		return problemsError(append(lacksOf(&a.Backup), a.Problems...))
	})
	return c
}

// backUp makes a backup, and prints its result.
func (e *env) backUp(ctx context.Context, cl *client.Client, q *ops.RepoBackupRequest) (*ops.RepoBackupAnswer, error) {
	events := repoEvents{e.progress(), e}
	a, err := ops.Call(ctx, cl, ops.RepoBackup, q, events.decode)
	events.End()
	if err != nil {
		return nil, err
	}
	var older strings.Builder
	for _, b := range a.Damaged {
		printDamagedBackup(&older, b)
	}
	for _, id := range a.Expired {
		fmt.Fprintln(&older, "deleted the expired backup", id)
	}
	for _, id := range a.Dropped {
		fmt.Fprintln(&older, "deleted the damaged backup", id)
	}
	return a, e.printResult(a, "%s; wrote %s\n%s", backupText(&a.Backup), bytesText(uint64(a.WrittenBytes)), &older)
}

func printDamagedBackup(w io.Writer, b ops.RepoDamagedBackup) {
	if b.Unknown != "" {
		fmt.Fprintf(w, "the contents of the damaged backup %s are unknown: %s\n", b.ID, b.Unknown)
		return
	}
	fmt.Fprintf(w, "the damaged backup %s of %s has %s that no intact backup has, not counting small, inline objects\n",
		b.ID, timeText(b.Time), ops.CountText(b.Unique, "object"))
	for _, name := range b.Examples {
		fmt.Fprintln(w, " ", name)
	}
	if more := b.Unique - int64(len(b.Examples)); more > 0 {
		fmt.Fprintf(w, "  and %d more\n", more)
	}
}

func newRepoList(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "list", Short: "List the backups", Args: noArgs,
		Example: "  minikv repo list\n  minikv repo list --repo /mnt/backup --password-file passphrase",
		Long: "List the backups, oldest first. With --repo, the command reads the repository itself and needs no server. " +
			"The state shows missing files of the newest backups, and damage that backups have found; minikv repo verify looks for more.\n\n" + repoAccessHelp,
	}
	var (
		conn  connection
		where repoFlags
		q     ops.RepoListRequest
	)
	conn.add(c, e)
	where.add(c)
	c.Flags().BoolVar(&q.All, "all", false, "also list backups that have expired, or that an intruder has hidden, if their files still exist")
	list := func(ctx context.Context) (*ops.RepoListAnswer, error) {
		if where == (repoFlags{}) {
			cl, err := conn.open()
			if err != nil {
				return nil, err
			}
			return ops.Call(ctx, cl, ops.RepoList, &q, nil)
		}
		r, _, err := where.open(ctx, e, c.Flags())
		if err != nil {
			return nil, err
		}
		defer r.Close()
		a, err := backups.List(ctx, r, q.All)
		return a, asRepoError(err)
	}
	c.RunE = func(cmd *cobra.Command, _ []string) error {
		a, err := list(cmd.Context())
		if err != nil {
			return err
		}
		if e.json {
			err = printJSON(e.out, a)
		} else {
			err = printBackups(e.out, a)
		}
		if err == nil && a.Damage != "" {
			err = incompleteError("the list was rebuilt from the manifests, because " + a.Damage)
		}
		return err
	}
	return c
}

func printBackups(w io.Writer, a *ops.RepoListAnswer) error {
	var rows [][]string
	for _, b := range a.Backups {
		state, locked := "complete", "-"
		if len(b.Lacks) > 0 {
			state = "lacks " + strings.Join(b.Lacks, "; ")
		}
		if b.Damaged {
			state = "damaged"
		}
		if b.Held {
			state = "held, " + state
		}
		if b.LockedUntil != nil && b.LockedUntil.After(time.Now()) {
			locked = timeText(*b.LockedUntil)
		}
		rows = append(rows, []string{b.ID, backupTime(&b), fmt.Sprint(b.Objects), bytesText(b.Bytes), locked, state})
	}
	if err := table(w, "ID TIME OBJECTS SIZE LOCKED-UNTIL STATE", rows); err != nil {
		return err
	}
	_, err := fmt.Fprintf(w, "%s with %s in %s\n", ops.CountText(len(rows), "backup"), bytesText(uint64(a.Bytes)), a.Repository)
	return err
}

// backupTime returns "-" for a backup whose manifest cannot be read.
func backupTime(b *ops.RepoBackupInfo) string {
	if b.Time.IsZero() {
		return "-"
	}
	return timeText(b.Time)
}

func newRepoAdopt(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "adopt", Short: "Let this store write the backups, after a restore", Args: noArgs,
		Long: "Make this store the one that writes to the repository. A store that was restored or rolled back makes no backups " +
			"until then, because they would replace the existing ones over time. The store that wrote them stops making " +
			"backups, so do not run this after a test restore.\n\n" +
			"The command also rebuilds a damaged list of backups. It deletes nothing. Requires root credentials.",
	}
	var q ops.RepoAdoptRequest
	c.Flags().BoolVar(&q.Force, "force", false, "adopt although this store is unrelated to the newest backup, or older")
	runCall(e, c, func(ctx context.Context, cl *client.Client, _ []string) (*ops.RepoListAnswer, error) {
		return ops.Call(ctx, cl, ops.RepoAdopt, &q, nil)
	}, func(a *ops.RepoListAnswer) error {
		_, err := fmt.Fprintf(e.out, "this store writes to %s, which has %s\n", a.Repository, ops.CountText(len(a.Backups), "backup"))
		return err
	})
	return c
}

func newRepoHold(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "hold ID", Short: "Keep a backup until it is released", Args: oneArg("backup"),
		Example: "  minikv repo hold 12\n  minikv repo hold 12 --release",
		Long: "Keep a backup whatever backup.keep and --drop-damaged say, for example during an incident. A hold is no " +
			"protection from an intruder. The command first waits for a running backup. Requires root credentials.",
	}
	var q ops.RepoHoldRequest
	c.Flags().BoolVar(&q.Release, "release", false, "end the hold, so that the next backup may delete this one")
	runCall(e, c, func(ctx context.Context, cl *client.Client, args []string) (*ops.RepoBackupInfo, error) {
		q.Backup = args[0]
		return ops.Call(ctx, cl, ops.RepoHold, &q, nil)
	}, func(b *ops.RepoBackupInfo) error {
		verb := "released"
		if b.Held {
			verb = "holding"
		}
		_, err := fmt.Fprintln(e.out, verb, backupText(b))
		return err
	})
	return c
}

// backupStatusText describes the backups in minikv status.
func backupStatusText(a *ops.RepoStatusAnswer) string {
	text := "no complete backup in " + a.Repository
	switch {
	case !a.Read:
		text = "unknown, because " + a.Repository + " has not been read"
	case a.LastGood != nil:
		text = fmt.Sprintf("the last good one is %s of %s, in %s", a.LastGood.ID, timeText(a.LastGood.Time), a.Repository)
	}
	if a.Checked != nil {
		text += " (last checked " + timeText(*a.Checked) + ")"
	}
	switch {
	case a.Running != nil:
		return text + "\n         running: " + repoProgressText(a.Running)
	case a.Next != nil:
		return text + "; the next is due " + timeText(*a.Next)
	}
	return text
}

func repoProgressText(p *ops.RepoProgress) string {
	done := bytesText(uint64(p.DoneBytes))
	total := bytesText(uint64(p.TotalBytes))
	return fmt.Sprintf("%s, %s of %s; %s copied", p.Step, done, total, bytesText(uint64(p.CopiedBytes)))
}
