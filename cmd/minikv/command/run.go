package command

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"strings"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/runcmd"
	"minikv/internal/config"
)

const runHelp = `Start a throwaway store for tests; minikv serve keeps its data. The store lives in a new
temporary directory, which is deleted when it stops. By default, it has free ports on loopback and
random credentials. It answers only once its buckets are filled, and it ignores the server settings
in the environment.

With a command, the store runs as long as the command does. The command gets AWS_ENDPOINT_URL,
credentials, the region and minikv's client variables. Inherited AWS and minikv variables are
dropped, and the AWS configuration files are replaced by empty ones. Signals are passed on, and the
exit code is that of the command.

Without a command, the variables are printed when the store is ready, and it runs until a signal
stops it.`

func newRun(e *env) *cobra.Command {
	c := &cobra.Command{
		Use: "run [COMMAND]...", Short: "Start a throwaway store for tests; serve keeps its data", Long: runHelp,
		Example: "  minikv run --bucket photos=./testdata -- pytest\n" +
			"  minikv run --bucket uploads:versioned -- go test ./...\n" +
			"  minikv run --s3 127.0.0.1:9000 --access-key test --secret-key test-secret",
	}
	f := c.Flags()
	f.SetInterspersed(false) // flags after the command's name are its own
	o := runcmd.Options{Flags: f, Log: e.err}
	buckets := f.StringArray("bucket", nil, "bucket to create, as NAME, or as NAME=DIR to fill it with the files of a directory; "+
		"NAME may end with options such as :versioned or :download; may be repeated")
	f.StringVar(&o.AccessKey, "access-key", "", "root access key of the store (default: random)")
	f.StringVar(&o.SecretKey, "secret-key", "", "root secret key of the store; other local users can see flags (default: random)")
	f.BoolVar(&e.json, "json", false, "without a command, print the variables as one line of JSON")
	runcmd.AddFlags(f)
	typeFlags(c, "address", "s3", "rest")
	typeFlags(c, "path", "setup")
	c.RunE = func(cmd *cobra.Command, args []string) error {
		switch {
		case (o.AccessKey == "") != (o.SecretKey == ""):
			return usagef("--access-key and --secret-key must be set together")
		case e.json && len(args) > 0:
			return usagef("--json does not go with a command, which has the standard output to itself")
		case cmd.ArgsLenAtDash() == 0 && len(args) == 0:
			return usagef("the command after -- is missing")
		}
		if err := config.CheckRootKeys(o.AccessKey, o.SecretKey); err != nil {
			return usagef("--%w", err)
		}
		for _, text := range *buckets {
			b, err := runcmd.ParseBucket(text)
			if err != nil {
				return usagef("--bucket %q: %w", text, err)
			}
			o.Buckets = append(o.Buckets, b)
		}
		if len(args) == 0 {
			return serveThrowaway(cmd.Context(), e, o)
		}
		return runWithThrowaway(cmd.Context(), e, o, args)
	}
	return c
}

func openThrowaway(ctx context.Context, o runcmd.Options) (*runcmd.Store, error) {
	store, err := runcmd.Open(ctx, o)
	if errors.As(err, new(runcmd.OptionError)) {
		return nil, usageError{err}
	}
	if err != nil && ctx.Err() != nil {
		return nil, ctx.Err()
	}
	return store, err
}

// serveThrowaway runs a store until a signal arrives.
func serveThrowaway(ctx context.Context, e *env, o runcmd.Options) (err error) {
	ctx, stop := signal.NotifyContext(ctx, runcmd.Signals()...)
	defer stop()
	store, err := openThrowaway(ctx, o)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	if e.json {
		err = json.NewEncoder(e.out).Encode(store.Variables())
	} else {
		_, err = io.WriteString(e.out, store.Exports()+"# The store is ready. Stopping it deletes its data.\n")
	}
	if err != nil {
		return err
	}
	return store.Wait(ctx)
}

// runWithThrowaway runs a store until a command ends. A signal does not stop the store, because the
// command may need it to clean up.
func runWithThrowaway(ctx context.Context, e *env, o runcmd.Options, args []string) error {
	if _, err := exec.LookPath(args[0]); err != nil {
		return notStarted{err}
	}
	signals := make(chan os.Signal, len(runcmd.Signals()))
	signal.Notify(signals, runcmd.Signals()...)
	defer signal.Stop(signals)
	starting, stop := signal.NotifyContext(ctx, runcmd.Signals()...)
	store, err := openThrowaway(starting, o)
	stop()
	if err != nil && len(signals) > 0 {
		return commandExit(runcmd.SignalCode(<-signals))
	}
	if err != nil {
		return err
	}
	if names := runcmd.DroppedSettings(); len(names) > 0 {
		fmt.Fprintf(e.err, "minikv: note: the command does not inherit %s; to pass a variable on, begin the command with env NAME=VALUE\n",
			strings.Join(names, ", "))
	}
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stdin = e.in
	cmd.Stdout, cmd.Stderr = e.out, e.err
	code, err := store.Run(cmd, signals)
	if err := store.Close(); err != nil {
		fmt.Fprintln(e.err, "minikv: warning: removing the store:", err)
	}
	switch {
	case err != nil:
		return notStarted{err}
	case code != ExitOK:
		return commandExit(code)
	}
	return nil
}

// commandExit is the exit code of the command of minikv run. No message is printed for it.
type commandExit int

func (c commandExit) Error() string             { return fmt.Sprint("exit status ", int(c)) }
func (c commandExit) ExitCode() (int, exitRank) { return int(c), rankResult }

// notStarted is the error for a command that cannot be started. It has the exit codes of a shell.
type notStarted struct{ error }

func (e notStarted) ExitCode() (int, exitRank) {
	const notExecutable, notFound = 126, 127
	if errors.Is(e.error, exec.ErrNotFound) || errors.Is(e.error, fs.ErrNotExist) {
		return notFound, rankResult
	}
	return notExecutable, rankResult
}
