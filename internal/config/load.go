package config

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/knadh/koanf/providers/env/v2"
	"github.com/knadh/koanf/providers/posflag"
	"github.com/knadh/koanf/v2"
	"github.com/spf13/pflag"

	"minikv/internal/lazyregexp"
)

const (
	envPrefix = "MINIKV_"
	configKey = "config"
	usersKey  = "users"
)

// clientEnv lists the environment variables of the client commands, which the server ignores.
var clientEnv = []string{
	"MINIKV_ENDPOINT", "MINIKV_S3_ENDPOINT", "MINIKV_ACCESS_KEY", "MINIKV_SECRET_KEY", "MINIKV_SESSION_TOKEN", "MINIKV_CA_CERT",
	"MINIKV_REMOTE_ACCESS_KEY", "MINIKV_REMOTE_SECRET_KEY",
}

// foreignEnv matches the MINIKV_* variables that are not settings. Tests set some of them, and
// Kubernetes and Docker links set the others for a service named minikv or minikv-something.
var foreignEnv = lazyregexp.New(`^MINIKV_(BIN|TEST_.*|([A-Z0-9_]+_)?(SERVICE_(HOST|PORT)(_[A-Z0-9_]+)?|PORT(_[0-9]+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?)?))$`)

// isForeignEnv reports whether Kubernetes, Docker or a test has set a variable. Their variables
// that end in _PORT hold URLs, except for _SERVICE_PORT and those that linkPart matches. Any other
// _PORT variable without a URL is a user's mistaken attempt at a setting.
func isForeignEnv(name, value string) bool {
	if !foreignEnv.MatchString(name) {
		return false
	}
	needsURL := strings.HasSuffix(name, "_PORT") && !strings.HasSuffix(name, "_SERVICE_PORT") && !linkPart.MatchString(name)
	return !needsURL || strings.Contains(value, "://")
}

var linkPart = lazyregexp.New(`_PORT_[0-9]+_(TCP|UDP|SCTP)_PORT$`)

// AddFlags adds --config and the flag of every setting but the secret ones.
func AddFlags(fs *pflag.FlagSet) {
	fs.String(configKey, "", "YAML configuration file (MINIKV_CONFIG)")
	for _, s := range Settings() {
		switch {
		case s.Secret:
		case s.Key == dataKey:
			fs.Var(&pathsFlag{def: s.Default}, s.Key, s.Help())
		case s.Type == "bool":
			fs.Bool(s.Key, s.Default == "true", s.Help())
		default:
			fs.String(s.Key, s.Default, s.Help())
		}
	}
}

// Load merges the defaults, the file that --config or MINIKV_CONFIG names, environ (entries of the
// form NAME=value) and the flags that were set, and validates the result. The error joins all
// problems that it finds.
func Load(fs *pflag.FlagSet, environ []string) (*Config, error) {
	c := &Config{File: fileName(fs, environ)}
	file, err := readFile(c.File)
	if err != nil {
		return nil, err
	}
	if err := notifyAsText(file); err != nil {
		return nil, err
	}
	if file.empty {
		c.warn("config: %s is empty and has no effect", c.File)
	}
	users, userErr := c.loadUsers(file)
	vars, envErr := c.envSource(environ)
	flags := koanf.New(".")
	if err := flags.Load(posflag.ProviderWithFlag(fs, ".", nil, changedFlag), nil); err != nil {
		return nil, err
	}
	err = errors.Join(checkKeys(file.Koanf, c.File), userErr, envErr, c.apply(
		source{"the file " + c.File, file.Koanf, file.typed}, source{"the environment", vars, nil}, source{"a flag", flags, nil}))
	c.Users, err = users, errors.Join(err, c.loadNotifyTargets(environ))
	if err != nil {
		for _, w := range c.Warnings { // a warning may explain the error
			err = errors.Join(err, errors.New(w))
		}
		return nil, err
	}
	c.warnIfWorldReadable(file.Koanf)
	c.warnOfMinIOCredentials(environ)
	c.keepFormerNodeName(file)
	c.resolveAutoRoles()
	return c, c.Validate()
}

// Default returns the configuration that has the default of every setting.
func Default() *Config {
	c := new(Config)
	if err := c.apply(); err != nil {
		panic(err) // a default in the settings table is invalid
	}
	return c
}

// defaultsName is the source of a setting that nothing else sets.
const defaultsName = "the defaults"

// source is the file, the environment or the flags, with a name for error messages.
type source struct {
	name   string
	values *koanf.Koanf
	typed  *koanf.Koanf // the values of file.typed; nil for other sources
}

// apply sets every setting from the last source that has it, or else from its default. It also
// records in AnyRegion that no source has set the region.
func (c *Config) apply(sources ...source) error {
	var all []error
	var data []string
	c.AnyRegion = !slices.ContainsFunc(sources, func(s source) bool { return s.values.Exists("region") })
	c.texts, c.sources = make(map[string]string, len(settings)), make(map[string]string, len(settings))
	for _, s := range settings {
		value, from := any(s.def), defaultsName
		var typed any
		for _, src := range sources {
			if src.values.Exists(s.key) {
				value, from = src.values.Get(s.key), src.name
				typed = nil
				if src.typed != nil {
					typed = src.typed.Get(s.key)
				}
			}
		}
		if s.key == dataKey {
			if data = dataList(value); data != nil {
				value, typed = data[0], nil
			}
		}
		t, ok := valueText(value)
		if _, list := value.([]any); list && s.key == dataKey { // the list has an entry that is not a path
			ok, typed = false, nil
		}
		if typed != nil {
			t, ok = c.resolveFileValue(s, t, ok, typed)
		}
		err := errValue
		if ok {
			err = s.set.put(c, t)
		}
		if err == nil {
			c.texts[s.key], c.sources[s.key] = t, from
			continue
		}
		shown := fmt.Sprintf("%q", fmt.Sprint(value))
		if value == nil {
			shown = "an empty value"
		} else if s.secret || mayHoldCredentials(shown) {
			shown = "the value (not shown)"
		}
		all = append(all, fmt.Errorf("%s: %s from %s is not allowed%s; allowed: %s", s.key, shown, from, reasonSuffix(err), s.allowed))
	}
	c.resolveDataPaths(data, sources)
	return errors.Join(all...)
}

// mayHoldCredentials reports whether a value looks like a URL with a password. It does not parse
// the URL, because the password may be what makes it invalid.
func mayHoldCredentials(value string) bool {
	_, rest, _ := strings.Cut(value, "://")
	return strings.Contains(rest, "@")
}

// Check returns an error if the setting with the given key does not accept value. The error does
// not show the value of a secret setting.
func Check(key, value string) error {
	s := findSetting(key)
	if err := s.set.put(new(Config), value); err != nil {
		shown := displayValue(strconv.Quote(value), s.secret)
		return fmt.Errorf("the value %s is not allowed%s; allowed: %s", shown, reasonSuffix(err), s.allowed)
	}
	return nil
}

func changedFlag(f *pflag.Flag) (string, any) {
	if !f.Changed || findSetting(f.Name) == nil {
		return "", nil
	}
	return f.Name, flagValue(f)
}

func findSetting(key string) *setting {
	for _, s := range settings {
		if s.key == key {
			return s
		}
	}
	return nil
}

func fileName(fs *pflag.FlagSet, environ []string) string {
	if f := fs.Lookup(configKey); f != nil && f.Changed {
		return f.Value.String()
	}
	for _, line := range environ {
		if v, ok := strings.CutPrefix(line, envPrefix+"CONFIG="); ok {
			return v
		}
	}
	return ""
}

// checkKeys refuses unknown keys in the configuration file.
func checkKeys(file *koanf.Koanf, name string) error {
	var all []error
	for _, key := range file.Keys() {
		if key != usersKey && !strings.HasPrefix(key, usersKey+".") && findSetting(key) == nil {
			shown := ""
			if t, ok := valueText(file.Get(key)); ok && !mayHoldSecret(key) {
				shown = fmt.Sprintf(" (value %q)", t)
			}
			all = append(all, fmt.Errorf("%s: unknown key in %s%s; %s", key, name, shown, DidYouMean(key, allowedKeys())))
		}
	}
	return errors.Join(all...)
}

// envSource collects the settings from the MINIKV_* variables, and refuses unknown variables. An
// empty variable counts as unset, because compose files leave variables empty.
func (c *Config) envSource(environ []string) (*koanf.Koanf, error) {
	byEnv := make(map[string]*setting, len(settings))
	for _, s := range settings {
		byEnv[s.Env()] = s
	}
	var all []error
	known := func(name, value string) (string, any) {
		s, ok := byEnv[name]
		// The YAML text of notify.targets may end in white space and contain comments, so it gets no
		// warnings about them.
		if ok && (s.key != notifyKey || value == "") {
			c.warnOfValue(name, value, s.secret)
		}
		switch {
		case ok && value != "":
			return s.key, value
		case ok, name == envPrefix+"CONFIG", slices.Contains(clientEnv, name), isForeignEnv(name, value):
		case value != "": // an empty unknown variable also counts as unset
			shown := ""
			if !mayHoldSecret(name) {
				shown = fmt.Sprintf(" (value %q)", value)
			}
			all = append(all, fmt.Errorf("%s: unknown environment variable%s; %s", name, shown, DidYouMean(name, allowedEnv())))
		}
		return "", nil
	}
	k := koanf.New(".")
	err := k.Load(env.Provider(".", env.Opt{
		Prefix: envPrefix, TransformFunc: known, EnvironFunc: func() []string { return environ },
	}), nil)
	return k, errors.Join(append(all, err)...)
}

// mayHoldSecret reports whether an unknown key or variable may be a misspelled secret, whose value
// must not appear in an error.
func mayHoldSecret(name string) bool {
	n := strings.ToLower(name)
	hints := []string{"pass", "secret", "key", "token", "audit", "notif", "root"}
	return slices.ContainsFunc(hints, func(hint string) bool { return strings.Contains(n, hint) })
}

func allowedKeys() []string {
	keys := make([]string, 0, len(settings)+1)
	for _, s := range settings {
		keys = append(keys, s.key)
	}
	return append(keys, usersKey)
}

func allowedEnv() []string {
	names := []string{envPrefix + "CONFIG"}
	for _, s := range settings {
		names = append(names, s.Env())
	}
	return append(names, clientEnv...)
}
