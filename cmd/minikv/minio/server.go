package minio

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/spf13/pflag"
	"go.uber.org/zap"

	"minikv/cmd/minikv/command"
	"minikv/cmd/minikv/minio/env"
	"minikv/internal/buildinfo"
	"minikv/internal/errs"
	"minikv/internal/telemetry"
	"minikv/internal/vfs"
)

// errHelp says that help was asked for and given.
var errHelp = errors.New("help")

func help(fs *pflag.FlagSet) error {
	fmt.Printf("minikv in the place of MinIO's server.\n\nUsage:\n  minio server [flags] FOLDER...\n\nFlags:\n%s\n"+
		"Variables of MinIO such as MINIO_ROOT_USER are read, and all settings of minikv (minikv serve --help).\n", fs.FlagUsages())
	return errHelp
}

// serve is `minio`: a store of one process that is started as MinIO's server would be.
func serve(args []string) int {
	if len(args) == 1 && (args[0] == "--version" || args[0] == "-v" || args[0] == "version") {
		fmt.Println("minio version", buildinfo.String())
		return command.ExitOK
	}
	p, err := newPlan(args, os.Environ())
	if err == nil {
		err = p.prepare()
	}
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
		if own := p.vars[name]; own != "" && env.Own(name) { // minikv's own win
			p.settings[name], value = own, own
		}
		if err := os.Setenv(name, value); err != nil {
			fmt.Fprintln(os.Stderr, "minio:", err)
			return command.ExitError
		}
	}
	return p.run()
}

// prepare makes the data folder ready, and decides what depends on it.
func (p *plan) prepare() error {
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
	p.scaleReserves()
	p.skipBusyConsolePort()
	if l, err := net.Listen("tcp", "127.0.0.1:5000"); err != nil { // MinIO has no such port
		p.setDefault("MINIKV_REST", "127.0.0.1:0")
	} else {
		_ = l.Close()
	}
	return nil
}

// Disks below these sizes have less set aside than the settings of minikv would: charts and CI give
// MinIO a gigabyte, and it works.
const (
	fullReserveFrom = 32 << 30
	fullBallastFrom = 64 << 30
	reserveMin      = 16 << 20
)

func (p *plan) scaleReserves() {
	path := p.data
	for !exists(path) && filepath.Dir(path) != path {
		path = filepath.Dir(path)
	}
	u, err := vfs.OS().GetDiskUsage(path)
	if err != nil || u.TotalBytes == 0 {
		return
	}
	if u.TotalBytes < fullReserveFrom {
		p.setDefault("MINIKV_VOLUME_RESERVE", strconv.FormatUint(max(reserveMin, u.TotalBytes/32), 10))
	}
	if u.TotalBytes < fullBallastFrom {
		p.setDefault("MINIKV_BALLAST_SIZE", strconv.FormatUint(u.TotalBytes/256, 10))
	}
}

// run serves until it is told to end.
func (p *plan) run() int {
	format := strings.ToLower(os.Getenv("MINIKV_LOG_FORMAT"))
	if format == "" {
		format = "console"
	}
	log, err := telemetry.NewLogger(os.Stderr, zap.InfoLevel, format)
	if err != nil {
		log = zap.NewNop() // minikv says what is wrong
	}
	for _, n := range p.notes {
		log.Warn(n)
	}
	_ = log.Sync()
	ctx, cancel := context.WithCancel(context.Background())
	var background sync.WaitGroup
	background.Go(func() { p.announce(ctx); p.watchBucketDirs(ctx) })
	defer func() { cancel(); background.Wait() }()
	args := []string{"serve", "--data", p.data}
	for i := 1; i < len(p.disks); i++ {
		args = append(args, "--data", p.disks[i])
	}
	return command.Main(args)
}
