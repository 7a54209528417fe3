package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"go.uber.org/zap"

	"minikv/cmd/minikv/progress"
	"minikv/internal/config"
	"minikv/internal/errs"
	"minikv/internal/node"
	"minikv/internal/node/backups"
	"minikv/internal/node/process"
	"minikv/internal/node/tempdir"
	"minikv/internal/storage/backuprepo"
	"minikv/internal/throttle"
	"minikv/internal/vfs"
)

// This file has the commands that read a repository without a server.

const (
	repoAccessHelp = "A repository on an S3 server needs MINIKV_BACKUP_ACCESS_KEY and MINIKV_BACKUP_SECRET_KEY."
	backupFlagHelp = "ID of the backup, from minikv repo list (default: the newest one)"
	scratchHelp    = "The metadata of the backup is unpacked into a private directory in TMPDIR, and removed at the end."
)

// repoFlags name a repository. They override the settings of the server.
type repoFlags struct{ location, passwordFile string }

func (r *repoFlags) add(c *cobra.Command) {
	c.Flags().StringVar(&r.location, "repo", "", "directory or URL of the backup repository (MINIKV_BACKUP_TO)")
	c.Flags().StringVar(&r.passwordFile, "password-file", "", "file with the passphrase of the repository (MINIKV_BACKUP_PASSWORD_FILE)")
	if c.Flags().Lookup("config") == nil {
		c.Flags().String("config", "", "configuration file of the server, for its backup settings (MINIKV_CONFIG)")
	}
	typeFlags(c, "path", "password-file", "config")
}

// settings loads the settings of a server, with this repository and without a schedule.
func (r *repoFlags) settings(flags *pflag.FlagSet) (*config.Config, error) {
	if err := checkBackupFlag(flags); err != nil {
		return nil, err
	}
	environ := append(os.Environ(), "MINIKV_BACKUP_EVERY=off", "MINIKV_BACKUP_LOCK=off",
		"MINIKV_BACKUP_TO="+r.location, "MINIKV_BACKUP_PASSWORD_FILE="+r.passwordFile) // an empty variable counts as unset
	cfg, err := config.Load(flags, environ)
	switch {
	case cfg != nil && !cfg.Backup.On():
		return nil, usagef("--repo: name the directory or the URL of the repository")
	case cfg != nil && cfg.Backup.PasswordFile == "":
		return nil, usagef("--password-file: name the file with the passphrase of the repository")
	case err != nil:
		return nil, usageError{err}
	}
	return cfg, nil
}

// checkBackupFlag refuses an empty --backup, which an unset variable in a script produces.
func checkBackupFlag(flags *pflag.FlagSet) error {
	if f := flags.Lookup("backup"); f != nil && f.Changed && f.Value.String() == "" {
		return usagef("--backup is empty: give an ID from minikv repo list, or leave the flag out")
	}
	return nil
}

func (r *repoFlags) open(ctx context.Context, e *env, flags *pflag.FlagSet) (*backuprepo.Repository, *config.Config, error) {
	cfg, err := r.settings(flags)
	if err != nil {
		return nil, nil, err
	}
	access := cfg.Backup.Access()
	access.FS = e.fs
	repository, err := backups.Open(ctx, &cfg.Backup, access)
	return repository, cfg, asRepoError(err)
}

// repoError gives an error of a repository the exit code that a server's response would have.
type repoError struct {
	error
	code int
}

func (e repoError) ExitCode() (int, exitRank) { return e.code, rankRepository }

func (e repoError) Unwrap() error { return e.error }

func asRepoError(err error) error {
	switch {
	case errs.Is(err, errs.NoSuchKey), errors.Is(err, backuprepo.ErrNoRepository):
		return repoError{err, ExitNotFound}
	case errs.Is(err, errs.Unavailable):
		return repoError{err, ExitUnavailable}
	case errs.Is(err, errs.Invalid), errors.As(err, new(node.SettingError)):
		return usageError{err}
	}
	return err
}

// runOnRepository makes c open a repository, and call run with it and the path of a scratch
// directory. The repository may also be the command's argument.
func runOnRepository(e *env, c *cobra.Command, run func(ctx context.Context, r *backuprepo.Repository, cfg *config.Config, scratch string) error) {
	var where repoFlags
	where.add(c)
	c.Flags().BoolVar(&e.json, "json", false, "print JSON")
	c.RunE = func(cmd *cobra.Command, args []string) error {
		namedTwice := len(args) == 1 && where.location != ""
		if len(args) > 1 || namedTwice {
			return usagef("%s takes one repository; see %[1]s --help", cmd.CommandPath())
		}
		where.location += strings.Join(args, "")
		r, cfg, err := where.open(cmd.Context(), e, cmd.Flags())
		if err != nil {
			return err
		}
		defer r.Close()
		// Neither a closed terminal nor a closed pipe may leave decrypted metadata behind.
		ctx, stop := cancelOnHangup(cmd.Context())
		defer stop()
		signal.Ignore(syscall.SIGPIPE)
		private, err := tempdir.New(os.TempDir(), tempdir.Repo)
		if err != nil {
			return tempdir.Explain(err)
		}
		err = asRepoError(tempdir.Explain(run(ctx, r, cfg, private.Content())))
		removeErr := private.Remove()
		return cmp.Or(err, removeErr)
	}
}

func newRepoVerify(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "verify [REPOSITORY]", Short: "Check the backups for damage, without a server",
		Example: "  minikv repo verify /mnt/backup --password-file passphrase --deep\n  minikv repo verify --config /etc/minikv/minikv.yaml",
		Long: "Check that every file of every backup exists and has the right size, and read all but the object data. With " +
			"--deep, also read and decrypt that. The command names the objects that damage affects, and changes nothing. " +
			scratchHelp + " " + repoAccessHelp + "\n\nExits with 8 if a file is damaged, a backup is incomplete, or there is none.",
	}
	o := backups.VerifyOptions{FS: vfs.OS()}
	c.Flags().BoolVar(&o.Deep, "deep", false, "read all data, and check that each backup has all that its objects need")
	c.Flags().StringVar(&o.Backup, "backup", "", "check only the backup with this ID")
	runOnRepository(e, c, func(ctx context.Context, r *backuprepo.Repository, _ *config.Config, scratch string) error {
		o.Scratch = scratch
		result, err := verifyRepository(ctx, e, r, o)
		if err != nil {
			return err
		}
		switch err = printVerified(e, result); {
		case err != nil || result.Sound:
			return err
		case len(result.Backups) == 0:
			return incompleteError("the repository has no backup")
		}
		return incompleteError("the repository has damaged files or incomplete backups")
	})
	return c
}

// verifyRepository calls backups.Verify, and shows its progress and findings.
func verifyRepository(ctx context.Context, e *env, r *backuprepo.Repository, o backups.VerifyOptions) (*backups.Verified, error) {
	line := e.progress()
	defer line.End()
	var drawing sync.WaitGroup
	defer drawing.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	o.Started = func(c *backuprepo.Checker, bytes int64) {
		if !o.Deep {
			bytes = 0
		}
		drawing.Go(func() {
			for throttle.Sleep(ctx, 200*time.Millisecond) == nil {
				line.Show(progress.State{What: "verifying", Done: c.BytesRead.Load(), Total: bytes})
			}
		})
	}
	o.Report = func(f backups.Finding) error {
		switch {
		case e.json:
			return printJSON(e.out, f)
		case f.File != "":
			return line.Print(e.out, "%s\n", f.File)
		}
		return line.Print(e.out, "lost in backup %s: %s\n", f.Backup, f.Object)
	}
	return backups.Verify(ctx, r, o)
}

func printVerified(e *env, v *backups.Verified) error {
	if e.json {
		return printJSON(e.out, v)
	}
	var rows [][]string
	for _, b := range v.Backups {
		result := "ok"
		switch {
		case b.Unrestorable:
			result = "cannot be restored"
		case b.Lost > 0:
			result = fmt.Sprintf("%d objects are lost", b.Lost)
		case len(b.Lacks) > 0:
			result = "lacks " + strings.Join(b.Lacks, "; ")
		case b.Damaged:
			result = "has damaged files, which cost no object"
		case b.Healed:
			result = "ok; a later backup has replaced its damaged data"
		}
		rows = append(rows, []string{b.ID, backupTime(&b.RepoBackupInfo), fmt.Sprint(b.Objects), result})
	}
	unread := "; the object data was not read, which --deep does"
	if v.Deep {
		unread = ""
	}
	if err := table(e.out, "ID TIME OBJECTS RESULT", rows); err != nil {
		return err
	}
	return e.printResult(v, "%d files checked, %s read, %d damaged%s\n", v.Files, bytesText(uint64(v.BytesRead)), v.DamagedFiles, unread)
}

func newRepoServe(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "serve [REPOSITORY]", Short: "Serve a backup read-only, for any S3 client",
		Example: "  minikv repo serve /mnt/backup --password-file passphrase --backup 12",
		Long: "Serve a backup through the S3 API on a loopback port, until Ctrl-C. The command prints a random access key, which " +
			"can read every bucket; no other credentials are accepted. Use any S3 client, or minikv import to copy a bucket " +
			"or a prefix into a running store. " + scratchHelp + " " + repoAccessHelp,
	}
	id := c.Flags().String("backup", "", backupFlagHelp)
	port := c.Flags().Uint16("port", 0, "port on 127.0.0.1 (default: any free one)")
	runOnRepository(e, c, func(ctx context.Context, r *backuprepo.Repository, cfg *config.Config, scratch string) error {
		process.LimitMemory(cfg.MemoryLimit, zap.NewNop())
		m, err := backups.Select(ctx, r, *id)
		if err != nil {
			return err
		}
		listener, err := new(net.ListenConfig).Listen(ctx, "tcp", fmt.Sprint("127.0.0.1:", *port))
		if err != nil {
			return err
		}
		defer listener.Close()
		vault, err := node.Vault(cfg)
		if err != nil {
			return usageError{err}
		}
		view, err := backups.OpenView(ctx, r, m, backups.ViewOptions{
			FS: vfs.OS(), Scratch: scratch, Root: node.RootAccount(), Vault: vault, BodyBudget: cfg.BodyBudget,
		})
		if err != nil {
			return err
		}
		defer view.Close()
		for _, what := range m.Lacks {
			fmt.Fprintln(e.err, "minikv: warning: the backup lacks", what)
		}
		url := "http://" + listener.Addr().String()
		if err := e.printResult(map[string]string{"backup": m.ID(), "url": url, "access_key": view.AccessKey, "secret_key": view.SecretKey},
			"Serving backup %s of %s until Ctrl-C. To copy a bucket into a running store:\n\n"+
				"  export AWS_ACCESS_KEY_ID=%s AWS_SECRET_ACCESS_KEY=%s\n  minikv import --from %s --bucket BUCKET=NEW-BUCKET --versions\n",
			m.ID(), timeText(m.Time), view.AccessKey, view.SecretKey, url); err != nil {
			return err
		}
		return serveUntilDone(ctx, listener, view)
	})
	return c
}

// serveUntilDone serves HTTP until ctx ends, and then aborts the requests and waits for them.
func serveUntilDone(ctx context.Context, l net.Listener, h http.Handler) error {
	var open sync.RWMutex
	server := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		open.RLock()
		defer open.RUnlock()
		h.ServeHTTP(w, r)
	})}
	defer open.Lock() // for good, because the caller closes h
	defer server.Close()
	defer context.AfterFunc(ctx, func() { server.Close() })()
	err := server.Serve(l)
	if ctx.Err() == nil {
		return err
	}
	return nil
}
