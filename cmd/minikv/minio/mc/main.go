// Package mc implements the subset of MinIO's client that startup scripts, health checks and people
// use: aliases, buckets, objects, users and policies. It works with any S3 store, and its admin
// commands with minikv and MinIO. What it prints and how it ends is close to the original, since
// scripts read both.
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

	"minikv/cmd/minikv/minio/env"
	"minikv/internal/buildinfo"
)

// The original knows two codes only.
const (
	exitOK    = 0
	exitError = 1
)

// session is one call of the program.
type session struct {
	in       io.Reader
	out, err io.Writer

	json, quiet, insecure bool
	configDir             string // of the configuration
	vars                  env.Vars
	network               networkFlags
	outputMu              sync.Mutex // one line after the other
}

// Main runs a command, and gives the exit code.
func Main(args []string) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal ends the process
	vars, err := env.Read(os.Environ())
	if err != nil {
		vars = env.Vars{} // it is the server's
	}
	s := &session{in: os.Stdin, out: os.Stdout, err: os.Stderr, vars: vars}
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

// Has says whether mc has a command of this name.
func Has(name string) bool {
	return slices.ContainsFunc(Commands().Commands(), func(c *cobra.Command) bool { return c.Name() == name || c.HasAlias(name) })
}

func (s *session) root() *cobra.Command {
	root := &cobra.Command{
		Use: "mc", Short: "MinIO's client, as minikv has it", SilenceErrors: true, SilenceUsage: true,
		Long:    "MinIO's client, as minikv has it. A place is ALIAS/BUCKET/KEY, or a file.",
		Version: buildinfo.String(), CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true},
	}
	root.SetOut(s.out)
	root.SetErr(s.err)
	f := root.PersistentFlags()
	f.StringVarP(&s.configDir, "config-dir", "C", "", "folder of the configuration (MC_CONFIG_DIR, by default ~/.mc)")
	f.BoolVar(&s.json, "json", isOn("MC_JSON"), "print lines of JSON")
	f.BoolVarP(&s.quiet, "quiet", "q", isOn("MC_QUIET"), "show no progress")
	f.BoolVar(&s.insecure, "insecure", isOn("MC_INSECURE"), "take any certificate")
	for _, name := range []string{"no-color", "disable-pager"} { // this mc has neither colors nor a pager
		f.Bool(name, false, "")
		_ = f.MarkHidden(name) // it exists
	}
	s.network.add(f)
	root.PersistentPreRunE = func(*cobra.Command, []string) error { return s.network.parse() }
	root.AddCommand(
		s.aliasCommand(), s.configCommand(), s.readyCommand(), s.pingCommand(),
		s.mb(), s.rb(), s.anonymous(), s.version(), s.tag(), s.quota(), s.ilm(), s.retention(), s.encrypt(), s.event(),
		s.ls(), s.cat(), s.head(), s.pipe(), s.stat(), s.rm(), s.du(), s.find(), s.cp(), s.mv(), s.mirror(), s.share(),
		s.admin(),
	)
	for name, why := range map[string]string{
		"watch": "use `minikv watch`, or MinIO's own mc", "replicate": "use `minikv replicate`, or MinIO's own mc",
		"support": "this is a service of MinIO, Inc.", "license": "minikv needs none (Apache License 2.0)", "update": "minikv is updated as it was installed",
		"batch": "minikv has no batch jobs", "idp": "identity providers are set up with `aws iam` (docs/guides/temporary-credentials.md)",
		"sql": "minikv reads no objects for queries", "undo": "use `aws s3api delete-object --version-id`",
	} {
		root.AddCommand(unsupportedCommand(name, why))
	}
	return root
}

// isOn says whether a variable is set to something that means yes.
func isOn(name string) bool { return env.Vars{name: os.Getenv(name)}.On(name) }

// unsupportedCommand is a command that the original has.
func unsupportedCommand(name, why string) *cobra.Command {
	return &cobra.Command{Use: name, Hidden: true, DisableFlagParsing: true, RunE: func(*cobra.Command, []string) error {
		return fmt.Errorf("mc %s is not there: %s", name, why)
	}}
}

// group is a command that has only others.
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

// command makes one with its arguments counted: at least min, and at most max unless that is
// negative.
func command(use, short string, least, most int, run func(ctx context.Context, args []string) error) *cobra.Command {
	return &cobra.Command{Use: use, Short: short, RunE: func(c *cobra.Command, args []string) error {
		if len(args) < least || most >= 0 && len(args) > most {
			return fmt.Errorf("%s takes: %s", c.CommandPath(), use)
		}
		return run(c.Context(), args)
	}}
}

// withAliases gives a command further names.
func withAliases(c *cobra.Command, aliases ...string) *cobra.Command {
	c.Aliases = append(c.Aliases, aliases...)
	return c
}

var errReported = errors.New("told already")
