package command

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"
	"go.uber.org/zap"

	"minikv/cmd/minikv/client"
	"minikv/internal/errs"
	"minikv/internal/node"
	"minikv/internal/node/process"
	"minikv/internal/ops"
)

// repoRestore holds the flags of minikv restore --repo.
type repoRestore struct {
	repoFlags
	backup string
}

// repoRestoreFlags are the flags of minikv restore that apply only with --repo.
var repoRestoreFlags = []string{"password-file", "backup", "code", "replication", "disks.shared"}

func (r *repoRestore) add(c *cobra.Command) {
	r.repoFlags.add(c)
	c.Flags().StringVar(&r.backup, "backup", "", backupFlagHelp)
	// config.Load reads these flags.
	c.Flags().String("code", "", "erasure code of the new store, as for minikv serve")
	c.Flags().String("replication", "", "replication factor of the new store, as for minikv serve")
	c.Flags().Bool("disks.shared", false, "allow data directories on the same file system, as for minikv serve")
}

// checkFlags refuses the flags that belong to the other kind of restore.
func (r *repoRestore) checkFlags(c *cobra.Command) error {
	others, problem := repoRestoreFlags, "needs --repo"
	if c.Flags().Changed("repo") {
		others, problem = []string{"from-coordinator", "yes", "lost-volumes", "disks.lost"}, "does not apply to --repo"
	}
	if i := slices.IndexFunc(others, c.Flags().Changed); i >= 0 {
		return usagef("--%s %s", others[i], problem)
	}
	return nil
}

func (r *repoRestore) run(e *env, c *cobra.Command) error {
	cfg, err := r.settings(c.Flags())
	if err != nil {
		return err
	}
	if disks := len(cfg.DataPaths()); c.Flags().Changed("replication") && cfg.Replication > disks {
		return usagef("--replication %d needs as many data directories, but there are %d: repeat --data", cfg.Replication, disks)
	}
	kmsKey, err := kmsKeyOfEnvironment()
	if err != nil {
		return usageError{err}
	}
	cfg.LogLevel = "error"
	process.LimitMemory(cfg.MemoryLimit, zap.NewNop())
	e.interrupted = "repeat the command to continue the restore"
	events := repoEvents{e.progress(), e}
	opt := node.Options{Config: cfg, Fatal: process.Exit, Log: e.err, FS: e.fs, MinIOKey: node.MinIOKey{Value: kmsKey}}
	restored, err := node.Restore(c.Context(), opt, r.backup,
		func(event any) error { return events.show(event.(ops.RepoEvent)) })
	events.End()
	if err != nil {
		return cmp.Or(c.Context().Err(), asRepoError(err)) // an interrupted start fails with other errors
	}
	if kmsKey != "" {
		fmt.Fprintln(e.err, "minikv:", kmsKeyNotice(e.files(), cfg.DataPaths()))
	}
	defer warnOfMinIOFolder(e, restored.Store, cfg.DataPaths()[0], restored.Backup.Time)
	restored.Store.Outer = nil // only the restore itself needs these encrypted keys
	if e.json {
		if err := printJSON(e.out, restored); err != nil {
			return err
		}
		return lossOf(restored.RepoLoadAnswer)
	}
	fmt.Fprintf(e.out, "restored %s\n", backupText(&restored.Backup))
	if restored.Kept != "" {
		fmt.Fprintf(e.out, "The metadata of the empty store that was there is in %s.\n", restored.Kept)
	}
	printNotRestored(e.out, restored.RepoLoadAnswer)
	printRevived(e.out, restored.Store.Revived)
	fmt.Fprintf(e.out, "\nStart the server and check the store. %s\n", afterRepoRestore)
	return lossOf(restored.RepoLoadAnswer)
}

const afterRepoRestore = "If it replaces the original one, run minikv resume and minikv repo adopt."

// printNotRestored prints what the operator has to supply, because no backup contains it.
func printNotRestored(w io.Writer, a *ops.RepoLoadAnswer) {
	fmt.Fprintln(w, "\nA backup has neither root's credentials nor the secrets of the configuration.")
	for _, note := range a.Notes {
		fmt.Fprintf(w, "Note: %s.\n", note)
	}
	if len(a.Settings) > 0 {
		fmt.Fprintln(w, "The original store also had these settings:")
	}
	for _, key := range slices.Sorted(maps.Keys(a.Settings)) {
		fmt.Fprintf(w, "  %s: %s\n", printable(key), printable(a.Settings[key]))
	}
}

func lossOf(a *ops.RepoLoadAnswer) error {
	problems := lacksOf(&a.Backup)
	if a.Lost > 0 {
		problems = append(problems, fmt.Sprintf("%d objects are listed but cannot be read, because no backup has an intact copy of their data", a.Lost))
	}
	return problemsError(problems)
}

func newRepoLoad(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "load NEWFILE", Short: "Restore a backup into a new cluster, if it does not fit on one node", Args: oneArg("file"),
		Example: "  minikv repo load loaded.backup --backup 12",
		Long: "Copy the data of a backup from the cluster's backup.to onto its volumes, and write the matching metadata to NEWFILE. " +
			"The cluster must be new and empty, with all nodes running. It refuses clients until you have restored that file " +
			"with minikv restore. After an interruption, repeat the command; it skips what the volumes have. Requires " +
			"root credentials.\n\nExits with 8 if the backup is incomplete or damaged.",
	}
	var q ops.RepoLoadRequest
	c.Flags().StringVar(&q.Backup, "backup", "", backupFlagHelp)
	runClient(e, c, func(ctx context.Context, cl *client.Client, args []string) error {
		file := args[0]
		if err := checkBackupFlag(c.Flags()); err != nil {
			return err
		}
		if err := checkNewFile(file); err != nil {
			return err
		}
		e.interrupted = "repeat the command to continue the restore"
		events := repoEvents{e.progress(), e}
		defer events.End()
		a, err := ops.Call(ctx, cl, ops.RepoLoad, &q, events.decode)
		if err != nil && exitCode(err) == ExitUnavailable {
			return fmt.Errorf("%w; %s", err, e.interrupted)
		}
		if err != nil {
			return err
		}
		request, err := json.Marshal(ops.RepoLoadRequest{Backup: a.Backup.ID})
		if err != nil {
			return err
		}
		if _, _, err := backupTo(file, func(w io.Writer) error {
			_, err := cl.Operate(ctx, ops.RepoLoaded.Spec, request, &chunkWriter{io.MultiWriter(w, events.Counter("writing the metadata", -1))})
			return err
		}); err != nil {
			return err
		}
		events.End()
		if e.json {
			if err := printJSON(e.out, a); err != nil {
				return err
			}
			return lossOf(a)
		}
		fmt.Fprintf(e.out, "loaded %s\n", backupText(&a.Backup))
		printNotRestored(e.out, a)
		fmt.Fprintf(e.out, `
To finish the restore:
  1. Stop every node, and move the directory coordinator out of each of their data directories.
  2. On one coordinator, run: minikv restore %s --data DIR
  3. Start all nodes and check the store. %s
`, errs.ShellWord(file), afterRepoRestore)
		return lossOf(a)
	})
	return c
}

// checkNewFile finds out before hours of copying whether the file can be created.
func checkNewFile(name string) error {
	if _, err := os.Lstat(name); err == nil || name == "-" {
		return usagef("%s exists already, or is not a file: name a new file for the metadata", name)
	}
	f, err := os.CreateTemp(filepath.Dir(name), filepath.Base(name)+".*.tmp")
	if err != nil {
		return usageError{err}
	}
	closeErr := f.Close()
	removeErr := os.Remove(f.Name())
	return cmp.Or(closeErr, removeErr)
}
