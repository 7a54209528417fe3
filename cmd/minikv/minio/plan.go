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

// plan is what a start of MinIO's server means here.
type plan struct {
	vars     env.Vars
	data     string            // folder
	disks    []string          // all folders, if there are several disks
	certs    string            // folder of the certificate; empty: no TLS
	settings map[string]string // of minikv, as variables
	file     map[string]string // the same in minikv's configuration file
	fromFile map[string]bool   // settings that stay out of the environment, so that SIGHUP can change them
	notes    []string          // for the log

	caDir string // folder of certificates whose CAs notification targets trust; may be empty
}

// The paths that images of MinIO keep data in. The second one is there only if
// something is mounted.
const (
	dataDefault = "/data"
	dataBitnami = "/bitnami/minio/data"
)

// consoleDefault is where images show the console when they are started without a command.
const consoleDefault = ":9001"

// Flags of MinIO's server that change nothing here: those without a value, those with one, and
// those that somebody would miss.
var (
	quietFlags  = []string{"quiet", "anonymous", "compat", "no-compat", "debug"}
	unusedFlags = []string{
		"config", "listeners", "interface", "conn-read-deadline", "conn-write-deadline", "conn-client-read-deadline",
		"conn-client-write-deadline", "conn-user-timeout", "idle-timeout", "read-header-timeout", "shutdown-timeout",
		"dns-cache-ttl", "max-idle-conns-per-host", "memlimit", "crossdomain-xml", "send-buf-size", "recv-buf-size",
	}
	refusedFlags = []string{"ftp", "sftp"}
)

// usageError is what was wrong with how the server was called.
type usageError struct{ error }

func usagef(format string, args ...any) error { return usageError{fmt.Errorf(format, args...)} }

// newPlan reads the command line of `minio` and the environment.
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
		_ = fs.MarkHidden(name) // it is there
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
	case len(paths) == 0: // as service containers are started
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
	configs, _ := fs.GetStringArray("config") // it is defined above
	if err := p.setRootCredentials(append(configs, vars["MINIO_CONFIG"])); err != nil {
		return nil, err
	}
	if err := p.translateParity(); err != nil {
		return nil, err
	}
	p.translate()
	return p, nil
}

// setAddresses finds the ports. Images of Bitnami name them by their numbers.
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

// setTLS uses certificates if they are where MinIO would look for them.
func (p *plan) setTLS(certs, configDir string) (err error) {
	if certs == "" && configDir != "" {
		certs = filepath.Join(configDir, "certs")
	}
	if p.certs, err = p.vars.Certificates(certs); err != nil {
		return usageError{err}
	}
	home, _ := os.UserHomeDir() // there may be none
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

// setDefault sets a setting that the caller did not ask for, unless the configuration file has it.
func (p *plan) setDefault(name, value string) {
	if _, inFile := p.file[name]; !inFile {
		p.settings[name] = value
	}
}

func (p *plan) note(format string, args ...any) {
	p.notes = append(p.notes, fmt.Sprintf(format, args...))
}
