package minio

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"sync"

	"github.com/spf13/pflag"

	"minikv/gateway"
	"minikv/internal/certs"
	"minikv/internal/config"
	"minikv/internal/minio/minioenv"
)

// plan is the minikv configuration that corresponds to the command line and the environment of a
// MinIO server.
type plan struct {
	setup    *minioenv.Setup
	vars     minioenv.Vars     // those of setup
	data     string            // the first data directory
	disks    []string          // all data directories, if more than one is used
	certs    string            // directory of the TLS certificate; empty without TLS
	settings map[string]string // minikv's settings, by environment variable name
	file     map[string]string // the settings in minikv's configuration file, by variable name
	// fromFile marks the settings that came from the configuration file. They are not put into the
	// environment, so that SIGHUP can reload them.
	fromFile    map[string]bool
	notes       []string  // warnings to log at startup
	unenforced  []string  // see gateway.Options.IgnoredRestrictions
	localSecret string    // see gateway.Options
	takeover    *takeover // nil unless the directories are, or were, MinIO's drives
	kms         kmsPlan
	// knownDirs has the directories that request no bucket; see bucketdirs.go.
	knownDirs map[string]bool

	storeSettings gateway.MinIOSettings
	certsDir      string        // where the certificates are expected, even if there are none
	moreCerts     []certs.Files // the certificates in the subdirectories of certs

	reservedMu sync.Mutex
	reserved   map[string]net.Listener // by address; see reservePorts

	// caDir is the directory whose CAs subdirectory has the certificates to trust when connecting to
	// notification targets. It is empty if there is none.
	caDir string
}

// consoleDefault is the console's address if the image is started without a command.
const consoleDefault = ":9001"

// These flags of MinIO's server have no equivalent in minikv. quietFlags take no value and are
// ignored silently. unusedFlags take a value and are ignored with a warning. refusedFlags are
// errors, because users depend on their effect.
var (
	quietFlags  = []string{"quiet", "anonymous", "compat", "no-compat", "debug"}
	unusedFlags = []string{
		"listeners", "interface", "conn-read-deadline", "conn-write-deadline", "conn-client-read-deadline",
		"conn-client-write-deadline", "conn-user-timeout", "idle-timeout", "read-header-timeout", "shutdown-timeout",
		"dns-cache-ttl", "max-idle-conns-per-host", "memlimit", "crossdomain-xml", "send-buf-size", "recv-buf-size",
	}
	refusedFlags = []string{"ftp", "sftp"}
)

// usageError is an error in the command line or the environment of the server.
type usageError struct{ error }

func usagef(format string, args ...any) error { return usageError{fmt.Errorf(format, args...)} }

// newPlan builds a plan from the arguments of the minio command and from the environment.
func newPlan(args, environ []string) (*plan, error) {
	vars, err := minioenv.Read(environ)
	if err != nil {
		return nil, usageError{err}
	}
	p := &plan{vars: vars, settings: map[string]string{}, fromFile: map[string]bool{}}
	if p.file, err = config.FileValues(vars["MINIKV_CONFIG"]); err != nil {
		return nil, usageError{err}
	}
	fs := pflag.NewFlagSet("minio", pflag.ContinueOnError)
	fs.SortFlags = false
	address := fs.String("address", "", "address of the S3 API, by default :9000")
	console := fs.String("console-address", "", "address of the web console")
	certsDir := fs.StringP("certs-dir", "S", "", "directory with public.crt and private.key")
	configDir := fs.StringP("config-dir", "C", "", "directory with config.json and the certs directory")
	configFile := fs.String("config", "", "MinIO's YAML file with the drives, addresses and root's credentials")
	asJSON := fs.Bool("json", false, "write the log as JSON")
	for _, name := range quietFlags {
		fs.Bool(name, false, "")
		_ = fs.MarkHidden(name) // The flag exists, so this cannot fail.
	}
	for _, name := range append(unusedFlags, refusedFlags...) {
		fs.StringArray(name, nil, "")
		_ = fs.MarkHidden(name)
	}
	if err := fs.Parse(args); errors.Is(err, pflag.ErrHelp) {
		return nil, help(fs)
	} else if err != nil {
		return nil, usageError{err}
	}
	for _, name := range refusedFlags {
		if fs.Changed(name) {
			return nil, usagef("--%s: minikv has no FTP server; run rclone serve %s in front of the S3 API instead", name, name)
		}
	}
	for _, name := range unusedFlags {
		if fs.Changed(name) {
			p.note("--%s has no effect here; minikv's own settings are in docs/reference/settings.md", name)
		}
	}
	paths, consoleOtherwise := fs.Args(), ""
	switch {
	case len(paths) == 0: // CI service containers are started without arguments.
		consoleOtherwise = consoleDefault
	case paths[0] == "server":
		paths = paths[1:]
	case paths[0] == "gateway":
		return nil, usagef("minio gateway: minikv stores objects itself and cannot act as a gateway to another store; use `minikv import` to copy from one")
	default:
		return nil, usagef("minio: unknown command %q; allowed: server", paths[0])
	}
	if *asJSON {
		p.settings["MINIKV_LOG_FORMAT"] = "json"
	}
	launch := minioenv.Launch{Paths: paths, ConfigFile: *configFile, ConfigDir: *configDir, Stores: p.namedStores(nil)}
	if err := p.readSources(launch); err != nil {
		return nil, usageError{err}
	}
	*address = cmp.Or(p.setup.File.Address, *address, p.vars["MINIO_ADDRESS"])
	*console = cmp.Or(p.setup.File.ConsoleAddress, *console, p.vars["MINIO_CONSOLE_ADDRESS"], consoleOtherwise)
	if err := p.setAddresses(*address, *console); err != nil {
		return nil, err
	}
	if p.data, err = p.resolveDataDirs(p.setup.Drives); err != nil {
		return nil, err
	}
	if err := p.checkDefaultDrive(); err != nil {
		return nil, err
	}
	if err := p.setTLS(cmp.Or(p.setup.File.CertsDir, *certsDir), *configDir); err != nil {
		return nil, err
	}
	if err := p.checkRestrictions(fs.Changed("interface")); err != nil {
		return nil, err
	}
	if err := p.setRootCredentials(); err != nil {
		return nil, err
	}
	if err := p.translateParity(); err != nil {
		return nil, err
	}
	if err := p.planKMS(); err != nil {
		return nil, err
	}
	p.planStoreSettings()
	p.translate()
	return p, nil
}

// readSources adds MinIO's files to the variables.
func (p *plan) readSources(l minioenv.Launch) (err error) {
	if p.setup, err = p.vars.Resolve(l); err != nil {
		return err
	}
	p.vars = p.setup.Vars
	if len(l.Paths) > 0 && !slices.Equal(l.Paths, p.setup.Drives) {
		p.note("as in MinIO, the drives %v of the variables or of --config override %v on the command line", p.setup.Drives, l.Paths)
	}
	for _, key := range slices.Sorted(maps.Keys(p.setup.File.Unused)) {
		p.note("ignoring %s in MinIO's configuration file", key)
	}
	p.file, err = config.FileValues(p.vars["MINIKV_CONFIG"]) // config.env may have named it.
	return err
}

// setAddresses sets the listen addresses of the S3 API and the console. If an address is empty, it
// uses the port number variable of Bitnami's images.
func (p *plan) setAddresses(s3, console string) error {
	number := func(address, variable, otherwise string) string {
		if port := p.vars[variable]; address == "" && port != "" {
			return ":" + port
		} else if address == "" {
			return otherwise
		}
		return address
	}
	s3 = number(s3, "MINIO_API_PORT_NUMBER", ":9000")
	console = number(console, "MINIO_CONSOLE_PORT_NUMBER", "")
	for _, a := range []struct{ flag, address string }{{"address", s3}, {"console-address", console}} {
		if _, _, err := net.SplitHostPort(a.address); a.address != "" && err != nil {
			return usagef("--%s: %q is not allowed; allowed: HOST:PORT or :PORT", a.flag, a.address)
		}
	}
	p.settings["MINIKV_S3"] = s3
	p.setConsoleAddress(console)
	return nil
}

// dataDirs returns all data directories. The first may appear twice.
func (p *plan) dataDirs() []string { return append([]string{p.data}, p.disks...) }

func exists(name string) bool {
	_, err := os.Stat(name)
	return err == nil
}

// setDefault sets a setting that the user did not request, unless minikv's configuration file has a
// value for it.
func (p *plan) setDefault(name, value string) {
	if _, inFile := p.file[name]; !inFile {
		p.settings[name] = value
	}
}

func (p *plan) note(format string, args ...any) {
	p.notes = append(p.notes, fmt.Sprintf(format, args...))
}
