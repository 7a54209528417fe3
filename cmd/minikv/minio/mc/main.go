// Package mc implements the subset of MinIO's client, mc, that startup scripts, health checks and
// interactive users need: aliases, buckets, objects, users and policies. It works with any S3
// store, and its admin commands work with minikv and MinIO. Its output and exit codes are close to
// those of MinIO's mc, because scripts depend on both.
//
// Begin reading at Main, and at session.root, which lists all commands. A place (store.go) is a
// parsed argument, which names either a local file or a bucket and key under an alias. The commands
// cp, mv and mirror run their copies as a batch (batch.go).
package mc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"sync"
	"syscall"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/emptyflags"
	"minikv/internal/buildinfo"
	"minikv/internal/minio/minioenv"
	"minikv/internal/textenc"
	"minikv/internal/throttle"
)

// MinIO's mc has only these two exit codes.
const (
	exitOK    = 0
	exitError = 1
)

// harmlessIfEmpty has the flags whose empty value does not widen a command.
const harmlessIfEmpty emptyflags.Set = `
	access-key api attr checksum config-dir description exec id limit-download limit-upload lookup output print region resolve
	secret-key storage-class alias/set/path config/host/add/path cp/tags mv/tags mirror/tags pipe/tags`

// session holds the streams and the global flags of one invocation of mc.
type session struct {
	in       io.Reader
	answers  *textenc.Lines // of in; nil before the first prompt
	out, err io.Writer

	json, quiet, insecure bool
	configDir             string // the value of --config-dir
	vars                  minioenv.Vars
	network               networkFlags
	outputMu              sync.Mutex // serializes the output of concurrent copies
}

// Main runs mc with the given arguments, and returns its exit code.
func Main(args []string) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // Let a second signal kill the process.
	vars, err := minioenv.Read(os.Environ())
	if err != nil {
		vars = minioenv.Vars{} // An invalid environment file is an error only for the server.
	}
	if setup, err := vars.Local(); err == nil {
		vars = setup.Vars
	}
	s := &session{in: os.Stdin, out: os.Stdout, err: os.Stderr, vars: vars}
	ctx = throttle.WithRetryNotice(ctx, func(cause error) { fmt.Fprintln(s.err, "mc: retrying after an error:", errorText(cause)) })
	root := s.root()
	root.SetArgs(args)
	if err := root.ExecuteContext(ctx); err != nil {
		s.printError(err)
		return exitError
	}
	return exitOK
}

// Commands returns the tree of commands, so that tests can list every command and flag.
func Commands() *cobra.Command { return new(session).root() }

// Has reports whether mc has a top-level command with this name.
func Has(name string) bool {
	return slices.ContainsFunc(Commands().Commands(), func(c *cobra.Command) bool { return c.Name() == name || c.HasAlias(name) })
}

func (s *session) root() *cobra.Command {
	root := &cobra.Command{
		Use: "mc", Short: "MinIO's client, as minikv has it", SilenceErrors: true, SilenceUsage: true,
		Long:    "MinIO's client, as minikv has it. A place is ALIAS/BUCKET/KEY, or a file.",
		Version: buildinfo.String() + "\ncompatible with mc version " + minioenv.MCRelease,

		CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true},
	}
	root.SetOut(s.out)
	root.SetErr(s.err)
	f := root.PersistentFlags()
	f.StringVarP(&s.configDir, "config-dir", "C", "", "folder of the configuration (MC_CONFIG_DIR, by default ~/.mc)")
	f.BoolVar(&s.json, "json", isOn("MC_JSON"), "print lines of JSON")
	f.BoolVarP(&s.quiet, "quiet", "q", isOn("MC_QUIET"), "show no progress")
	f.BoolVar(&s.insecure, "insecure", isOn("MC_INSECURE"), "take any certificate")
	// These flags are accepted and ignored, because this mc has neither colors nor a pager.
	for _, name := range []string{"no-color", "disable-pager"} {
		f.Bool(name, false, "")
		_ = f.MarkHidden(name) // The flag exists, so this cannot fail.
	}
	s.network.add(f)
	root.PersistentPreRunE = func(c *cobra.Command, _ []string) error {
		if err := emptyflags.Check(c, harmlessIfEmpty); err != nil {
			return err
		}
		return s.network.parse()
	}
	root.AddCommand(
		s.aliasCommand(), s.configCommand(), s.readyCommand(), s.pingCommand(),
		s.mb(), s.rb(), s.anonymous(), s.version(), s.tag(), s.quota(), s.ilm(), s.retention(), s.encrypt(), s.event(),
		s.ls(), s.cat(), s.head(), s.pipe(), s.stat(), s.rm(), s.du(), s.find(), s.cp(), s.mv(), s.mirror(), s.share(),
		s.admin(),
	)
	for name, why := range map[string]string{
		"watch":     "use `minikv watch`, or MinIO's own mc",
		"replicate": "use `minikv replicate`, or MinIO's own mc",
		"support":   "this is a service of MinIO, Inc.",
		"license":   "minikv needs none (Apache License 2.0)",
		"update":    "minikv is updated as it was installed",
		"batch":     "minikv has no batch jobs",
		"idp":       "identity providers are set up with `aws iam` (docs/guides/temporary-credentials.md)",
		"sql":       "minikv reads no objects for queries",
		"undo":      "use `aws s3api delete-object --version-id`",
	} {
		root.AddCommand(unsupportedCommand(name, why))
	}
	return root
}

// isOn reports whether an environment variable has a value that means true.
func isOn(name string) bool { return minioenv.Vars{name: os.Getenv(name)}.On(name) }

// unsupportedCommand returns a placeholder for a command of MinIO's mc that is not implemented.
// Running it fails with the explanation why.
func unsupportedCommand(name, why string) *cobra.Command {
	return &cobra.Command{Use: name, Hidden: true, DisableFlagParsing: true, RunE: func(*cobra.Command, []string) error {
		return fmt.Errorf("mc %s is not there: %s", name, why)
	}}
}

// group returns a command that only contains subcommands.
func group(use, short string, all ...*cobra.Command) *cobra.Command {
	c := &cobra.Command{Use: use, Short: short, Args: cobra.ArbitraryArgs, RunE: func(c *cobra.Command, args []string) error {
		if len(args) > 0 {
			return fmt.Errorf("%s has no command %q; see %s --help", c.CommandPath(), args[0], c.CommandPath())
		}
		return c.Help()
	}}
	c.AddCommand(all...)
	return c
}

// command returns a command that takes between least and most arguments. If most is negative, there
// is no upper limit.
func command(use, short string, least, most int, run func(ctx context.Context, args []string) error) *cobra.Command {
	return &cobra.Command{Use: use, Short: short, RunE: func(c *cobra.Command, args []string) error {
		tooMany := most >= 0 && len(args) > most
		if len(args) < least || tooMany {
			return fmt.Errorf("%s takes: %s", c.CommandPath(), use)
		}
		return run(c.Context(), args)
	}}
}

// withAliases adds alternative names to a command and returns it.
func withAliases(c *cobra.Command, aliases ...string) *cobra.Command {
	c.Aliases = append(c.Aliases, aliases...)
	return c
}

// errReported makes mc exit with an error without printing anything, because the failure has
// already been printed.
var errReported = errors.New("told already")
