package command

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"minikv/cmd/minikv/client"
	"minikv/internal/config"
	"minikv/internal/errs"
	"minikv/internal/node/datadir"
	"minikv/internal/textenc"
)

const (
	endpointDefault = "http://127.0.0.1:5000"
	dataDefault     = "./data"
	// serviceDataDir is the data directory of the systemd unit deploy/minikv.service. Only root and
	// the service's user can read it.
	serviceDataDir = "/var/lib/minikv"
)

// connection holds the flags with which a client command selects a server and its credentials.
type connection struct {
	endpoint, accessKey, secretKey, caCert, config, data string

	transfers transferLimits // of the commands for objects

	env        *env   // for warnings and hints
	configPath string // the configuration file that was read, if any
}

// add registers the flags that all client commands share on cmd, including --json.
func (c *connection) add(cmd *cobra.Command, e *env) {
	c.env = e
	f := cmd.Flags()
	f.StringVar(&c.endpoint, "endpoint", "", "URL of the REST API (MINIKV_ENDPOINT) (default "+endpointDefault+")")
	f.StringVar(&c.accessKey, "access-key", "", "access key (MINIKV_ACCESS_KEY)")
	f.StringVar(&c.secretKey, "secret-key", "", "secret key; prefer MINIKV_SECRET_KEY, because other local users can see flags")
	f.StringVar(&c.caCert, "ca-cert", "", "CA certificate (PEM) to trust in addition to the system's (MINIKV_CA_CERT)")
	f.StringVar(&c.config, "config", "", "client configuration file with endpoint, access_key, secret_key and ca_cert (default: "+
		"minikv/client.yaml in the user's configuration directory)")
	f.StringVar(&c.data, "data", dataDefault, "data directory of a local server, whose stored root credentials are used if no others are given")
	typeFlags(cmd, "url", "endpoint")
	typeFlags(cmd, "path", "ca-cert", "config", "data")
	groupFlags(cmd, ConnectionGroup, "endpoint", "access-key", "secret-key", "ca-cert", "config", "data")
	f.BoolVar(&e.json, "json", false, "print JSON")
}

// open creates the REST API client. Each setting comes from its flag, or else from the environment,
// or else from the configuration file. As a last resort, the root credentials from the environment
// or the data directory are used, but only for a loopback endpoint.
func (c *connection) open() (*client.Client, error) {
	file, err := c.readConfig()
	if err != nil {
		return nil, usageError{err}
	}
	endpoint, pinned := cmp.Or(c.endpoint, configuredREST(file)), ""
	if endpoint == "" {
		if endpoint, pinned = endpointDefault, minioCertificate(); pinned != "" {
			endpoint = strings.Replace(endpoint, "http:", "https:", 1)
		}
	}
	cfg, err := c.resolve(endpoint, file)
	if err != nil {
		return nil, err
	}
	cfg.ServerCert, cfg.Transport = pinned, c.env.transport
	cl, err := client.New(cfg)
	if err != nil {
		return nil, usageError{err}
	}
	return cl, nil
}

// configuredREST returns the URL of the REST API from the environment or from the values of
// readConfig, or "".
func configuredREST(file map[string]string) string {
	return cmp.Or(os.Getenv("MINIKV_ENDPOINT"), file["endpoint"])
}

// keyPair is an access key and its secret, with their source for messages.
type keyPair struct{ access, secret, source string }

// caFile returns the name of the CA file, if any. file holds the values from readConfig.
func (c *connection) caFile(file map[string]string) string {
	return cmp.Or(c.caCert, os.Getenv("MINIKV_CA_CERT"), file["ca_cert"])
}

// resolve returns the client configuration for endpoint: the CA certificate and the first
// credentials that are set. file holds the values from readConfig.
func (c *connection) resolve(endpoint string, file map[string]string) (client.Config, error) {
	cfg := client.Config{Endpoint: endpoint, CACert: c.caFile(file)}
	pairs := []keyPair{
		{c.accessKey, c.secretKey, "--access-key and --secret-key"},
		{os.Getenv("MINIKV_ACCESS_KEY"), os.Getenv("MINIKV_SECRET_KEY"), "MINIKV_ACCESS_KEY and MINIKV_SECRET_KEY"},
		{file["access_key"], file["secret_key"], "access_key and secret_key in " + c.configPath},
	}
	var damaged error
	if client.Loopback(cfg.Endpoint) {
		root := keyPair{os.Getenv("MINIKV_ROOT_USER"), os.Getenv("MINIKV_ROOT_PASSWORD"), "MINIKV_ROOT_USER and MINIKV_ROOT_PASSWORD"}
		pairs = append(pairs, root)
		stored, err := datadir.StoredCredentials(c.data)
		if errors.Is(err, os.ErrNotExist) && c.data == dataDefault {
			stored, err = datadir.StoredCredentials(serviceDataDir)
		}
		if err == nil {
			pairs = append(pairs, keyPair{stored.AccessKey, stored.SecretKey, "credentials.json in the data directory"})
		} else if errs.Is(err, errs.Corrupt) {
			damaged = err
		}
		if !slices.ContainsFunc(pairs, func(p keyPair) bool { return p.access != "" }) {
			pairs = append(pairs, minioKeys(cfg))
		}
	}
	if s := os.Getenv("MINIKV_SECRET_KEY"); s != "" && c.secretKey == "" {
		if r := config.Remark("MINIKV_SECRET_KEY", s, true); r != "" {
			fmt.Fprintln(c.env.err, "minikv: warning:", r)
		}
	}
	for i, p := range pairs {
		if (p.access == "") != (p.secret == "") {
			return cfg, usagef("only one of access key and secret key is set (%s); set both", p.source)
		}
		if p.access != "" {
			cfg.AccessKey, cfg.SecretKey = p.access, p.secret
			c.env.keysFrom = p.source
			// MINIKV_SESSION_TOKEN applies only to keys from the flags or from MINIKV_ACCESS_KEY.
			if i < 2 {
				cfg.SessionToken = os.Getenv("MINIKV_SESSION_TOKEN")
			}
			break
		}
	}
	if cfg.AccessKey == "" && damaged != nil {
		fmt.Fprintln(c.env.err, "minikv: warning:", damaged)
	}
	return cfg, nil
}

// readConfig reads the client's configuration file. It returns nil if --config is not set and the
// default file does not exist.
func (c *connection) readConfig() (map[string]string, error) {
	name := c.config
	if name == "" {
		dir, err := os.UserConfigDir()
		if err != nil {
			return nil, nil // without a home directory, there is no default file
		}
		name = filepath.Join(dir, "minikv", "client.yaml")
	}
	b, err := textenc.ReadFile(name)
	if errors.Is(err, os.ErrNotExist) && c.config == "" {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("config: %w", err)
	}
	c.configPath = name
	values, err := config.Texts(b)
	if err != nil {
		return nil, fmt.Errorf("config: %s is not YAML: %w", name, err)
	}
	out := map[string]string{}
	for key, v := range values {
		s, ok := v.(string)
		switch key {
		case "endpoint", "access_key", "secret_key", "ca_cert":
		default:
			return nil, fmt.Errorf("config: unknown key %q in %s; allowed: endpoint, access_key, secret_key, ca_cert", key, name)
		}
		if !ok {
			return nil, fmt.Errorf("config: %s in %s is not a string", key, name)
		}
		out[key] = s
	}
	return out, nil
}
