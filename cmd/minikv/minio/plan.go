package minio

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"

	"github.com/spf13/pflag"

	"minikv/cmd/minikv/minio/env"
	"minikv/internal/config"
)

// plan is the minikv configuration that corresponds to the command line and the environment of a
// MinIO server.
type plan struct {
	vars     env.Vars
	data     string            // the first data directory
	disks    []string          // all data directories, if more than one is used
	certs    string            // directory of the TLS certificate; empty without TLS
	settings map[string]string // minikv's settings, by environment variable name
	file     map[string]string // the settings in minikv's configuration file, by variable name
	// fromFile marks the settings that came from the configuration file. They are not put into the
	// environment, so that SIGHUP can reload them.
	fromFile map[string]bool
	notes    []string  // warnings to log at startup
	takeover *takeover // nil unless the directories are, or were, MinIO's drives

	// caDir is the directory whose CAs subdirectory has the certificates to trust when connecting to
	// notification targets. It is empty if there is none.
	caDir string
}

// These are the data directories of MinIO's and Bitnami's images. In minikv's image, dataBitnami
// exists only if a volume is mounted there.
const (
	dataDefault = "/data"
	dataBitnami = "/bitnami/minio/data"
)

// consoleDefault is the console's address if the image is started without a command.
const consoleDefault = ":9001"

// These flags of MinIO's server have no equivalent in minikv. quietFlags take no value and are
// ignored silently. unusedFlags take a value and are ignored with a warning. refusedFlags are
// errors, because users depend on their effect.
var (
	quietFlags  = []string{"quiet", "anonymous", "compat", "no-compat", "debug"}
	unusedFlags = []string{
		"config", "listeners", "interface", "conn-read-deadline", "conn-write-deadline", "conn-client-read-deadline",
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
	vars, err := env.Read(environ)
	if err != nil {
		return nil, usageError{err}
	}
	p := &plan{vars: vars, settings: map[string]string{}, fromFile: map[string]bool{}}
	if p.file, err = config.FileValues(vars["MINIKV_CONFIG"]); err != nil {
		return nil, usageError{err}
	}
	fs := pflag.NewFlagSet("minio", pflag.ContinueOnError)
	fs.SortFlags = false
	address := fs.String("address", vars.First("MINIO_ADDRESS"), "address of the S3 API, by default :9000")
	console := fs.String("console-address", vars.First("MINIO_CONSOLE_ADDRESS"), "address of the web console")
	certs := fs.StringP("certs-dir", "S", "", "directory with public.crt and private.key")
	configDir := fs.StringP("config-dir", "C", "", "directory that contains the certs directory")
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
	paths := fs.Args()
	switch {
	case len(paths) == 0: // CI service containers are started without arguments.
		if *console == "" {
			*console = consoleDefault
		}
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
	if p.data, err = p.resolveDataDirs(paths); err != nil {
		return nil, err
	}
	if err := p.setAddresses(*address, *console); err != nil {
		return nil, err
	}
	if err := p.setTLS(*certs, *configDir); err != nil {
		return nil, err
	}
	configs, _ := fs.GetStringArray("config") // The flag exists, so this cannot fail.
	if err := p.setRootCredentials(append(configs, vars["MINIO_CONFIG"])); err != nil {
		return nil, err
	}
	if err := p.translateParity(); err != nil {
		return nil, err
	}
	p.translate()
	return p, nil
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

// setTLS enables TLS if there is a certificate in one of the places where MinIO looks for it.
func (p *plan) setTLS(certs, configDir string) (err error) {
	if certs == "" && configDir != "" {
		certs = filepath.Join(configDir, "certs")
	}
	if p.certs, err = p.vars.Certificates(certs); err != nil {
		return usageError{err}
	}
	home, _ := os.UserHomeDir() // There may be no home directory.
	p.caDir = cmp.Or(certs, p.vars["MINIO_CERTS_DIR"], p.certs, filepath.Join(home, ".minio", "certs"))
	if !exists(filepath.Join(p.caDir, "CAs")) {
		p.caDir = ""
	}
	if p.certs != "" {
		p.settings["MINIKV_TLS_CERT"], p.settings["MINIKV_TLS_KEY"] = filepath.Join(p.certs, env.CertFile), filepath.Join(p.certs, env.KeyFile)
	}
	return nil
}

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
