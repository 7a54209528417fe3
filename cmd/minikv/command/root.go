// Package command implements the command-line interface (CLI) of minikv with cobra.
//
// Begin reading in root.go: [Run] executes a command line, and newRoot assembles the commands.
// exit_code.go maps errors to exit codes. Most other files define one command or a family of
// commands. Every command receives an env, which holds its input and output. A command that talks
// to a server gets its endpoint and credentials from a connection (connect.go), usually through
// runCall or runClient.
//
// [Tree], [CommandGroups] and [FlagGroups] expose the commands to the generators of man pages and
// documentation.
package command

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/signal"
	"runtime"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/internal/buildinfo"
	"minikv/internal/client/s3client"
	"minikv/internal/errs"
	"minikv/internal/throttle"
	"minikv/internal/vfs"
)

// Exit codes. Scripts may rely on them.
const (
	ExitOK           = 0
	ExitError        = 1 // any other failure
	ExitUsage        = 2 // the command line, the environment or a configuration file is wrong
	ExitNotFound     = 3 // no such key, bucket, user, ...
	ExitPrecondition = 4 // the condition of a conditional request is false
	ExitUnavailable  = 5 // no connection, or the server is unavailable; try again
	ExitDenied       = 6 // credentials are missing or wrong, or lack a permission
	ExitFull         = 7 // the store has no room, or a quota is reached
	// ExitDegraded means that the command ran, but found problems or left work undone. For minikv
	// status, something is down, missing or full, but all requests are served.
	ExitDegraded = 8
)

const exitHelp = `
Exit codes: 0 done, 1 failed, 2 usage or configuration, 3 not found, 4 a condition is false,
5 unavailable (try again), 6 access denied, 7 the store or a quota is full, 8 degraded, bad or left over (status, verify, repair, compact, import, export).

The commands diff and metadata diff exit with 8 if they find differences.`

// usageError is an error in the command line, the environment or a configuration file. It causes
// the exit code ExitUsage.
type usageError struct{ error }

func (usageError) ExitCode() (int, exitRank) { return ExitUsage, rankUsage }

func (e usageError) Unwrap() error { return e.error }

func usagef(format string, args ...any) error { return usageError{fmt.Errorf(format, args...)} }

// env holds the input, the output and the shared state of one run of the command line.
type env struct {
	in       io.Reader
	out, err io.Writer
	// json is the value of the --json flag.
	json bool
	// yes is the value of the --yes flag of a command that calls consent.
	yes bool

	args []string // the command line, as it was typed

	fs        vfs.FS            // see Machine
	transport http.RoundTripper // see Machine
	minio     *MinIOServer      // see Machine

	// keysFrom names the source of the credentials, for error messages. It is empty if there are no
	// credentials.
	keysFrom string
	// interrupted, if not empty, is printed when a signal interrupts the command. It describes the
	// state in which the interruption leaves the work.
	interrupted string
}

// files returns the file system of the data directories.
func (e *env) files() vfs.FS {
	if e.fs == nil {
		return vfs.OS()
	}
	return e.fs
}

// Main runs the command line with the process's standard streams and returns the exit code. SIGINT
// and SIGTERM cancel the command.
func Main(args []string) int {
	return runUntilSignal(Machine{In: os.Stdin, Out: os.Stdout, Err: os.Stderr}, args)
}

func runUntilSignal(m Machine, args []string) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal ends the process
	return Run(ctx, m, args)
}

// Machine holds the standard streams, the file system and the network that a command uses. The
// simulator supplies its own.
type Machine struct {
	In       io.Reader
	Out, Err io.Writer
	// FS, if set, holds the data directories of minikv restore. Other files are always those of the
	// operating system.
	FS vfs.FS
	// Transport, if set, carries the requests to the REST API.
	Transport http.RoundTripper

	minio *MinIOServer // see MinIOServer.Main
}

// Run runs a command line on a machine, and returns the exit code.
func Run(ctx context.Context, m Machine, args []string) int {
	e := &env{in: m.In, out: m.Out, err: m.Err, args: args, fs: m.FS, transport: m.Transport, minio: m.minio}
	root := newRoot(e)
	root.SetArgs(args)
	root.SetIn(e.in)
	root.SetOut(e.out)
	root.SetErr(e.err)
	err := root.ExecuteContext(throttle.WithRetryNotice(ctx, e.noteRetry))
	switch {
	case errors.As(err, new(commandExit)):
	case ctx.Err() != nil && errors.Is(err, context.Canceled):
		fmt.Fprintln(e.err, "minikv: "+strings.TrimSuffix("interrupted: "+e.interrupted, ": "))
	case err != nil:
		fmt.Fprintln(e.err, "minikv:", errs.Plain(err))
		if e.keysFrom != "" && credentialsRejected(err) {
			fmt.Fprintln(e.err, "minikv: the server does not accept the credentials from", e.keysFrom)
		}
		if e.keysFrom == "" && errors.As(err, new(objectError)) && exitCode(err) == ExitDenied {
			fmt.Fprintln(e.err, "minikv:", credentialsHint)
		}
		if h := hint(err); h != "" {
			fmt.Fprintln(e.err, "minikv:", h)
		}
	}
	return exitCode(err)
}

func newRoot(e *env) *cobra.Command {
	root := &cobra.Command{
		Use:   "minikv",
		Short: "An S3-compatible object store in one binary",
		Long: "minikv is an S3-compatible object store in one binary. Start a server with minikv serve. " +
			"The other commands manage a store and work with its data.\n" +
			exitHelp,
		SilenceUsage:  true,
		SilenceErrors: true,
		Args:          cobra.ArbitraryArgs,
	}
	// Cobra's own flag would need a template, which keeps the linker from dropping unused methods.
	version := root.Flags().BoolP("version", "v", false, "version for minikv")
	root.RunE = func(cmd *cobra.Command, args []string) error {
		if *version {
			_, err := fmt.Fprintln(cmd.OutOrStdout(), buildinfo.String())
			return err
		}
		if err := noArgs(cmd, args); err != nil {
			return err
		}
		return cmd.Help()
	}
	root.CompletionOptions.HiddenDefaultCmd = false
	root.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return usageError{err} })
	root.AddCommand(
		newServe(e), newRun(e), newPut(e), newGet(e), newDelete(e), newRange(e), newBatch(e),
		newLs(e), newMb(e), newRb(e), newCp(e), newMv(e), newSync(e), newDu(e), newRm(e), newCat(e), newStat(e),
		newBuckets(e), newBucket(e), newFind(e), newZip(e), newPresign(e), newSelfCan(e),
		newStatus(e), newHealthcheck(e),
		newNode(e),
		newDisk(e),
		newPool(e),
		newRebalance(e),
		newRaft(e), newMetadata(e),
		newVerify(e), newRepair(e), newCompact(e),
		newRepo(e), newBackup(e),
		newRestore(e), newResume(e), newClock(e),
		newStorage(e), newConvert(e),
		newUndo(e), newUndelete(e), newSnapshot(e), newDiff(e),
		newTable(e),
		newWatch(e), newWorker(e),
		newFormat(e), newStore(e),
		newDoctor(e), newBench(e),
		newImport(e), newExport(e),
		newAccounts(e), newUsers(e), newGroups(e), newKeys(e), newRoles(e), newUsage(e), newQuota(e), newKeyring(e), newKMS(e),
		newOrigin(e), newNotify(e), newReplicate(e), newRemote(e),
		newJobs(e), newMetrics(e), newSettings(e), newTrace(e), newTop(e), newLog(e),
		newVolume(e), newPolicy(e), newCert(e), newVersion(e),
	)
	root.PersistentPreRunE = refuseEmptyValues
	acceptSpellings(root)
	setWrappedHelp(root)
	completeNames(root)
	root.InitDefaultCompletionCmd()
	// By default, cobra's completion command prints its help for any argument. Make an unknown
	// argument a usage error.
	if c, _, err := root.Find([]string{"completion"}); err == nil {
		c.Args, c.RunE = noArgs, func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
	}
	return root
}

func newVersion(e *env) *cobra.Command {
	c := &cobra.Command{Use: "version", Short: "Print the version", Args: noArgs}
	c.Flags().BoolVar(&e.json, "json", false, "print JSON")
	c.RunE = func(*cobra.Command, []string) error {
		if e.json {
			v, commit := buildinfo.Get()
			return printJSON(e.out, map[string]string{
				"version": v, "commit": commit, "go": runtime.Version(), "os": runtime.GOOS, "arch": runtime.GOARCH,
			})
		}
		_, err := fmt.Fprintln(e.out, buildinfo.String())
		return err
	}
	return c
}

func noArgs(cmd *cobra.Command, args []string) error {
	if len(args) > 0 && cmd.HasSubCommands() {
		similar := ""
		cmd.SuggestionsMinimumDistance = 2
		if names := cmd.SuggestionsFor(args[0]); len(names) > 0 {
			// A longer name explains more of what was typed: statsu is status rather than stat.
			slices.SortStableFunc(names, func(a, b string) int { return len(b) - len(a) })
			similar = "; did you mean " + strings.Join(names, " or ") + "?"
		}
		return usagef("unknown command %q%s; see %s --help", args[0], similar, cmd.CommandPath())
	}
	if len(args) > 0 {
		return usagef("%s: unknown argument %q; see minikv %s--help", cmd.CommandPath(), args[0], subcommand(cmd))
	}
	return nil
}

func subcommand(cmd *cobra.Command) string {
	if cmd.HasParent() {
		return cmd.Name() + " "
	}
	return ""
}

func oneKey(cmd *cobra.Command, args []string) error {
	if len(args) != 1 || args[0] == "" {
		return usagef("%s takes one key; see minikv %s --help", cmd.CommandPath(), cmd.Name())
	}
	return nil
}

// credentialsRejected reports whether the server rejected the credentials themselves, as opposed
// to denying a permission.
func credentialsRejected(err error) bool {
	if errors.As(err, new(objectError)) {
		return s3client.Code(err) == "InvalidAccessKeyId" || s3client.Code(err) == "SignatureDoesNotMatch"
	}
	answer, ok := errors.AsType[*client.Error](err)
	return ok && (answer.Status == 401 || answer.Code == "InvalidAccessKeyId" || answer.Code == "SignatureDoesNotMatch")
}

const credentialsHint = "set MINIKV_ACCESS_KEY and MINIKV_SECRET_KEY; for a server on this machine, --data DIR reads the root credentials from its data directory"

// hint returns advice on how to fix err in terms of the CLI's flags and variables, which the
// error's own text does not mention. It returns "" for most errors.
func hint(err error) string {
	var (
		answer  *client.Error
		unknown x509.UnknownAuthorityError
		named   x509.HostnameError
		load    benchError
		store   storeError
	)
	switch {
	// These errors come from an S3 server that may not be minikv, so the hints below do not apply.
	case doctorUnavailable(err), errors.As(err, &store):
		return ""
	case errors.As(err, &load):
		return load.hint()
	case errors.As(err, &answer) && answer.Message == client.NeedsTLS:
		return "the server requires TLS: set --endpoint (MINIKV_ENDPOINT) to https://HOST:PORT"
	case errors.As(err, &unknown):
		return "pass the server's certificate, or the CA that signed it, with --ca-cert FILE (MINIKV_CA_CERT)"
	case errors.As(err, &named):
		return "use a host name from the certificate in --endpoint (MINIKV_ENDPOINT), or issue a certificate for this name (minikv cert node --host)"
	case errors.As(err, &answer) && answer.Status == 401:
		return credentialsHint
	case errors.As(err, &answer) && answer.Code == "InvalidAccessKeyId":
		return "set MINIKV_ACCESS_KEY and MINIKV_SECRET_KEY to credentials of this server; if it has root-user set, credentials.json in the data directory is ignored"
	case errors.As(err, &answer) && answer.Foreign && answer.Status < 500:
		return "the response is not from minikv's REST API: check that --endpoint has the REST port (5000 by default), not the S3 port (9000)"
	case errors.Is(err, syscall.ECONNREFUSED) && errors.As(err, new(objectError)):
		return "nothing listens at that address: check that minikv serve is running, or set --endpoint (MINIKV_S3_ENDPOINT) to its S3 address"
	case errors.Is(err, syscall.ECONNREFUSED):
		return "nothing listens at that address: check that minikv serve is running and that --endpoint (MINIKV_ENDPOINT) is its REST address"
	}
	return ""
}
