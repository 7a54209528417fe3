package minio

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/pflag"
	"go.uber.org/zap"

	"minikv/cmd/minikv/command"
	"minikv/internal/buildinfo"
	"minikv/internal/errs"
	"minikv/internal/minio/minioenv"
	"minikv/internal/telemetry"
)

// errHelp signals that the help text was requested and has been printed.
var errHelp = errors.New("help")

func help(fs *pflag.FlagSet) error {
	fmt.Printf("minikv in the place of MinIO's server.\n\nUsage:\n  minio server [flags] FOLDER...\n\nFlags:\n%s\n"+
		"Variables of MinIO such as MINIO_ROOT_USER are read, and all settings of minikv (minikv serve --help-all).\n", fs.FlagUsages())
	return errHelp
}

// serve runs the minio command. It starts a single-process store from MinIO's flags and variables.
func serve(args []string) int {
	if len(args) == 1 && (args[0] == "--version" || args[0] == "-v" || args[0] == "version") {
		fmt.Println("minio version", buildinfo.String())
		fmt.Println("compatible with minio version", minioenv.MinIORelease)
		return command.ExitOK
	}
	p, err := preparedPlan(args)
	if errors.Is(err, errHelp) {
		return command.ExitOK
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "minio:", errs.Plain(err))
		if errors.As(err, new(usageError)) {
			return command.ExitUsage
		}
		return command.ExitError
	}
	for name, value := range p.settings {
		if p.fromFile[name] {
			continue
		}
		if own := p.vars[name]; own != "" && minioenv.Own(name) { // An explicit MINIKV_ variable takes precedence.
			p.settings[name], value = own, own
		}
		if err := os.Setenv(name, value); err != nil {
			fmt.Fprintln(os.Stderr, "minio:", err)
			return command.ExitError
		}
	}
	if p.settings[rootUser] == "" {
		// A note explains why root has generated credentials. minikv serve would contradict it, with
		// a warning that it never reads these variables.
		_ = os.Unsetenv("MINIO_ROOT_USER") // This cannot fail on Unix.
		_ = os.Unsetenv("MINIO_ACCESS_KEY")
	}
	return p.run()
}

// preparedPlan makes the plan for args and the environment, and prepares it to be run.
func preparedPlan(args []string) (*plan, error) {
	p, err := newPlan(args, os.Environ())
	if err != nil {
		return nil, err
	}
	return p, p.prepare()
}

// prepare sets up the data directory, and chooses the settings that depend on its content, on the
// size of its disk and on free ports.
func (p *plan) prepare() error {
	p.storeSettings.IsNew = p.isNewStore()
	folders, err := p.claim()
	if err != nil {
		return err
	}
	names, all, err := p.defaultBuckets()
	if err != nil {
		return err
	}
	for _, name := range folders {
		if !slices.Contains(names, name) {
			all = append(all, name)
		}
	}
	if all != nil {
		p.settings["MINIKV_DEFAULT_BUCKETS"] = strings.Join(all, ",")
	}
	p.reservePorts()
	return nil
}

// run logs the notes, runs the server until it is stopped, and returns the exit code.
func (p *plan) run() int {
	log, err := telemetry.NewLogger(os.Stderr, zap.InfoLevel, logFormat())
	if err != nil {
		log = zap.NewNop() // minikv serve reports the invalid format.
	}
	for _, n := range slices.Concat(p.notes, p.kms.notes, p.unenforced) {
		log.Warn(n)
	}
	_ = log.Sync()
	ctx, cancel := context.WithCancel(context.Background())
	var background sync.WaitGroup
	background.Go(func() { p.announce(ctx, log); p.watchBucketDirs(ctx, log) })
	defer func() { cancel(); background.Wait() }()
	args := []string{"serve", "--data", p.data}
	for i := 1; i < len(p.disks); i++ {
		args = append(args, "--data", p.disks[i])
	}
	server := command.MinIOServer{
		StatusNotes: p.kms.notes, OnDataDir: p.markDirectories,
		IgnoredRestrictions: p.unenforced, LocalSecret: p.localSecret,
		CreatesRingKey: !p.kms.only, LacksKMSKey: p.kms.missing,
		Settings: p.storeSettings, MoreCertificates: p.moreCerts, Listen: p.listen,
	}
	server.Secrets.KMSKey = p.kms.key
	if t := p.takeover; t != nil {
		server.Drives, server.Secrets = t.drives, t.secrets
		server.ShareElsewhere = t.shareElsewhere(p.dataDirs())
	}
	return server.Main(args)
}

// markDirectories runs once the store's directories exist.
func (p *plan) markDirectories() error {
	if p.takeover != nil {
		p.takeover.markDrives(p.dataDirs())
	}
	return p.recordRules()
}

func logFormat() string { return cmp.Or(strings.ToLower(os.Getenv("MINIKV_LOG_FORMAT")), "console") }
