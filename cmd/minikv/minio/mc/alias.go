package mc

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"minikv/internal/textenc"
)

// alias holds the URL and the credentials of a named store, in the format of the configuration file
// of MinIO's mc.
type alias struct {
	URL          string `json:"url"`
	AccessKey    string `json:"accessKey"`
	SecretKey    string `json:"secretKey"`
	SessionToken string `json:"sessionToken,omitempty"`
	API          string `json:"api"`
	Path         string `json:"path"`

	// skipVerify disables TLS certificate verification. It is set for the built-in alias "local",
	// because the certificate is usually not valid for 127.0.0.1.
	skipVerify bool
}

type configuration struct {
	Version string           `json:"version"`
	Aliases map[string]alias `json:"aliases"`
	Hosts   map[string]alias `json:"hosts,omitempty"` // the name for Aliases in older versions of mc
}

var aliasName = regexp.MustCompile(`^[a-zA-Z][a-zA-Z0-9_-]*$`)

// configFile returns the path of the configuration file that stores the aliases.
func (s *session) configFile() string {
	dir := cmp.Or(s.configDir, os.Getenv("MC_CONFIG_DIR"))
	if dir == "" {
		home, err := os.UserHomeDir()
		if err != nil {
			home = os.TempDir()
		}
		dir = filepath.Join(home, ".mc")
	}
	return filepath.Join(dir, "config.json")
}

func (s *session) configuration() (*configuration, error) {
	c := &configuration{Version: "10", Aliases: map[string]alias{}}
	b, err := textenc.ReadFile(s.configFile())
	if errors.Is(err, os.ErrNotExist) {
		return c, nil
	}
	if err != nil {
		return nil, unable(err, "read the configuration `%s`", s.configFile())
	}
	if err := json.Unmarshal(b, c); err != nil {
		return nil, unable(err, "read the configuration `%s`", s.configFile())
	}
	if c.Aliases == nil {
		c.Aliases = map[string]alias{}
	}
	for name, a := range c.Hosts {
		if _, ok := c.Aliases[name]; !ok {
			c.Aliases[name] = a
		}
	}
	c.Version, c.Hosts = "10", nil
	return c, nil
}

func (s *session) saveConfiguration(c *configuration) error {
	b, err := json.MarshalIndent(c, "", "\t")
	if err != nil {
		return err
	}
	name := s.configFile()
	if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
		return unable(err, "write the configuration; MC_CONFIG_DIR names another folder")
	}
	tmp := fmt.Sprintf("%s.%d", name, os.Getpid()) // Other mc processes may write concurrently.
	if err := os.WriteFile(tmp, append(b, '\n'), 0o600); err != nil {
		return unable(err, "write the configuration; MC_CONFIG_DIR names another folder")
	}
	return os.Rename(tmp, name)
}

// alias looks up an alias, first in the variable MC_HOST_name and then in the configuration file.
// The name "local" defaults to the server on this machine.
func (s *session) alias(name string) (a alias, found bool, err error) {
	if v := os.Getenv("MC_HOST_" + name); v != "" {
		a, err = parseHostVariable(v)
		return a, true, unable(err, "read MC_HOST_%s", name)
	}
	c, err := s.configuration()
	if err != nil {
		return a, false, err
	}
	if a, found = c.Aliases[name]; found || name != "local" {
		return a, found, nil
	}
	a, err = s.localAlias()
	return a, true, err
}

// parseHostVariable parses the value of an MC_HOST_ variable, SCHEME://KEY:SECRET[:TOKEN]@HOST. The
// secret may contain any character except a colon.
func parseHostVariable(v string) (alias, error) {
	scheme, rest, ok := strings.Cut(v, "://")
	if !ok || (scheme != "http" && scheme != "https") {
		return alias{}, errors.New("it is not of the form http://KEY:SECRET@HOST:PORT")
	}
	a := alias{URL: v}
	if at := strings.LastIndex(rest, "@"); at >= 0 {
		a.URL = scheme + "://" + rest[at+1:]
		parts := append(strings.SplitN(rest[:at], ":", 3), "", "")
		a.AccessKey = parts[0]
		a.SecretKey = parts[1]
		a.SessionToken = parts[2]
	}
	return a, nil
}

// localAlias returns an alias for the server on this machine or in this container. It takes the
// port and root's credentials from the server's environment variables.
func (s *session) localAlias() (a alias, err error) {
	port := "9000"
	if p := s.vars["MINIO_API_PORT_NUMBER"]; p != "" {
		port = p
	} else if address := s.vars["MINIO_ADDRESS"]; address != "" {
		port = address[strings.LastIndex(address, ":")+1:]
	}
	scheme := "http"
	if certs, _ := s.vars.Certificates(""); certs != "" || s.vars["MINIO_SCHEME"] == "https" {
		scheme, a.skipVerify = "https", true
	}
	a.URL = scheme + "://127.0.0.1:" + port
	a.AccessKey, a.SecretKey, err = s.vars.Root()
	return a, err
}

func (s *session) aliasCommand() *cobra.Command {
	return group("alias", "Give stores names",
		s.setAlias("set", "s"), withAliases(s.removeAlias("remove"), "rm"), withAliases(s.listAliases("list"), "ls"))
}

// configCommand returns "mc config host", the old name of "mc alias" that older scripts use.
func (s *session) configCommand() *cobra.Command {
	remove := withAliases(s.removeAlias("remove"), "rm")
	list := withAliases(s.listAliases("list"), "ls")
	return group("config", "The same, as older scripts have it",
		group("host", "Give stores names", s.setAlias("add"), remove, list))
}

func (s *session) setAlias(name string, aliases ...string) *cobra.Command {
	var api, path, lookup string
	c := withAliases(command(name+" ALIAS URL ACCESSKEY SECRETKEY", "Name a store", 2, 4, func(ctx context.Context, args []string) error {
		if !aliasName.MatchString(args[0]) {
			return fmt.Errorf("Invalid alias `%s`: it has letters, digits, - and _, and begins with a letter", args[0]) //nolint:staticcheck // MinIO's mc has the same message
		}
		for i, name := range []string{"Access Key", "Secret Key"} {
			if len(args) < 3+i {
				v, err := s.prompt(name)
				if err != nil {
					return err
				}
				args = append(args, v)
			}
		}
		path = strings.ToLower(cmp.Or(path, map[string]string{"dns": "off", "path": "on"}[lookup], lookup))
		if !slices.Contains([]string{"", "auto", "on", "off"}, path) {
			return fmt.Errorf("--path %s is unknown; use auto, on or off", path)
		}
		if !slices.Contains([]string{"", "s3v4", "s3v2"}, strings.ToLower(api)) {
			return fmt.Errorf("--api %s is unknown; use S3v4", api)
		}
		if strings.EqualFold(api, "s3v2") {
			s.warn("--api %s is saved, but this mc signs all requests with version 4", api)
		}
		a := alias{
			URL:       strings.TrimRight(args[1], "/"),
			AccessKey: args[2],
			SecretKey: args[3],
			API:       cmp.Or(api, "s3v4"),
			Path:      cmp.Or(path, "auto"),
		}
		if !strings.HasPrefix(a.URL, "http://") && !strings.HasPrefix(a.URL, "https://") {
			return fmt.Errorf("Invalid URL `%s`: it begins with http:// or https://", args[1]) //nolint:staticcheck // MinIO's mc has the same message
		}
		if err := s.checkCredentials(ctx, a); err != nil {
			return unable(err, "initialize new alias from the provided credentials")
		}
		all, err := s.configuration()
		if err != nil {
			return err
		}
		all.Aliases[args[0]] = a
		if err := s.saveConfiguration(all); err != nil {
			return err
		}
		result := fields{"alias": args[0], "URL": a.URL, "accessKey": a.AccessKey, "api": a.API, "path": a.Path}
		s.printResult(result, "Added `%s` successfully.", args[0])
		return nil
	}), aliases...)
	c.Flags().StringVar(&api, "api", "", "S3v4")
	c.Flags().StringVar(&path, "path", "", "whether buckets are in the path (on) or in the host's name (off)")
	c.Flags().StringVar(&lookup, "lookup", "", "")
	_ = c.Flags().MarkHidden("lookup") // --lookup is the old name of --path.
	return c
}

// prompt reads a line from standard input, for a value that was not given as an argument.
func (s *session) prompt(what string) (string, error) {
	if !s.json {
		fmt.Fprintf(s.err, "Enter %s: ", what)
	}
	if s.answers == nil {
		s.answers = textenc.NewLines("standard input", s.in)
	}
	line, err := s.answers.Next()
	if errors.Is(err, io.EOF) {
		return "", fmt.Errorf("the %s is missing", strings.ToLower(what))
	}
	return strings.TrimSpace(line), err
}

func (s *session) removeAlias(name string) *cobra.Command {
	return command(name+" ALIAS", "Forget a store", 1, 1, func(_ context.Context, args []string) error {
		all, err := s.configuration()
		if err != nil {
			return err
		}
		if _, ok := all.Aliases[args[0]]; !ok {
			return fmt.Errorf("No such alias `%s` found", args[0]) //nolint:staticcheck // MinIO's mc has the same message
		}
		delete(all.Aliases, args[0])
		if err := s.saveConfiguration(all); err != nil {
			return err
		}
		s.printResult(fields{"alias": args[0]}, "Removed `%s` successfully.", args[0])
		return nil
	})
}

func (s *session) listAliases(name string) *cobra.Command {
	return command(name+" [ALIAS]", "List the stores", 0, 1, func(_ context.Context, args []string) error {
		all, err := s.configuration()
		if err != nil {
			return err
		}
		if _, ok := all.Aliases["local"]; !ok {
			if all.Aliases["local"], err = s.localAlias(); err != nil {
				return err
			}
		}
		if len(args) > 0 {
			a, found, err := s.alias(args[0])
			if err != nil || !found {
				return cmp.Or(err, fmt.Errorf("No such alias `%s` found", args[0]))
			}
			all.Aliases = map[string]alias{args[0]: a}
		}
		for _, name := range slices.Sorted(maps.Keys(all.Aliases)) {
			a := all.Aliases[name]
			s.printResult(fields{"alias": name, "URL": a.URL, "accessKey": a.AccessKey, "api": a.API, "path": a.Path},
				"%s\n  URL       : %s\n  AccessKey : %s\n  API       : %s\n  Path      : %s\n", name, a.URL, a.AccessKey, a.API, a.Path)
		}
		return nil
	})
}
