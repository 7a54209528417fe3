package setup

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"minikv/gateway/identity"
	"minikv/internal/config"
	"minikv/internal/units"
)

// Read parses the setup setting, which is either a file name or inline YAML. An empty setting gives
// an empty plan.
func Read(setting string) (*Plan, error) {
	text, name := []byte(setting), "setup"
	if !strings.Contains(setting, "\n") && !strings.Contains(setting, ": ") {
		if setting == "" {
			return new(Plan), nil
		}
		b, err := config.ReadAll(setting)
		if err != nil {
			return nil, fmt.Errorf("setup: %w", err)
		}
		text, name = b, setting
	}
	root, err := config.ParseYAML(text)
	if err != nil {
		return nil, fmt.Errorf("%s is not YAML: %w", name, err)
	}
	p, f := new(Plan), &file{name: name}
	if root != nil {
		f.mapping(root, "the file", fields{
			"policies": func(at *yaml.Node) { f.list(at, "policies", p.readPolicy(f)) },
			"groups":   func(at *yaml.Node) { f.list(at, "groups", p.readGroup(f)) },
			"users":    func(at *yaml.Node) { f.list(at, "users", p.readUser(f)) },
			"buckets":  func(at *yaml.Node) { f.list(at, "buckets", p.readBucket(f)) },
		})
	}
	return p, errors.Join(f.errs...)
}

func (p *Plan) readPolicy(f *file) func(*yaml.Node) {
	return func(at *yaml.Node) {
		var x Policy
		f.mapping(at, "policy", fields{
			"name":     f.text(&x.Name, "name"),
			"document": func(at *yaml.Node) { x.Document = f.json(at) },
		})
		if err := identity.CheckPolicy(x.Name, x.Document); err != nil {
			f.fail(at, "policy %q: %s", x.Name, messageOf(err))
		}
		for _, o := range p.Policies {
			f.refuseDuplicate(at, "policy", o.Name, x.Name)
		}
		p.Policies = append(p.Policies, x)
	}
}

func (p *Plan) readGroup(f *file) func(*yaml.Node) {
	return func(at *yaml.Node) {
		var x Group
		f.mapping(at, "group", fields{"name": f.text(&x.Name, "name"), "policies": f.texts(&x.Policies, "policies")})
		if err := identity.CheckGroup(x.Name); err != nil {
			f.fail(at, "group %q: %s", x.Name, messageOf(err))
		}
		for _, o := range p.Groups {
			f.refuseDuplicate(at, "group", o.Name, x.Name)
		}
		p.Groups = append(p.Groups, x)
	}
}

func (p *Plan) readUser(f *file) func(*yaml.Node) {
	return func(at *yaml.Node) {
		var (
			x               User
			secretFile, env string
			before          = len(f.errs)
		)
		f.mapping(at, "user", fields{
			"name":            f.text(&x.Name, "name"),
			"access_key":      f.text(&x.AccessKey, "access_key"),
			"secret_key":      f.text(&x.SecretKey, "secret_key"),
			"secret_key_file": f.text(&secretFile, "secret_key_file"),
			"secret_key_env":  f.text(&env, "secret_key_env"),
			"policies":        f.texts(&x.Policies, "policies"),
			"groups":          f.texts(&x.Groups, "groups"),
		})
		if len(f.errs) > before {
			return
		}
		if x.AccessKey == "" {
			x.AccessKey = x.Name
		}
		if err := x.loadSecretAndCheck(secretFile, env); err != nil {
			f.fail(at, "user %q: %s", x.Name, messageOf(err))
		}
		for _, o := range p.Users {
			f.refuseDuplicate(at, "user", o.Name, x.Name)
			f.refuseDuplicate(at, "access key", o.AccessKey, x.AccessKey)
		}
		p.Users = append(p.Users, x)
	}
}

func (u *User) loadSecretAndCheck(secretFile, env string) error {
	if err := u.loadSecret(secretFile, env); err != nil {
		return err
	}
	return identity.CheckUser(u.Name, u.AccessKey, u.SecretKey)
}

// loadSecret sets the user's secret key from the file secretFile or the environment variable env,
// unless it is given inline. Exactly one of the three must be set.
func (u *User) loadSecret(secretFile, env string) error {
	given := 0
	for _, s := range []string{u.SecretKey, secretFile, env} {
		if s != "" {
			given++
		}
	}
	switch {
	case given != 1:
		return errors.New("it needs one of secret_key, secret_key_file and secret_key_env")
	case secretFile != "":
		b, err := config.ReadAll(secretFile)
		if err != nil {
			return fmt.Errorf("secret_key_file: %w", err)
		}
		u.SecretKey = strings.TrimRight(string(b), "\r\n")
		if strings.ContainsAny(u.SecretKey, "\r\n") {
			return fmt.Errorf("secret_key_file: %s has several lines; leave only the secret key in it", secretFile)
		}
	case env != "":
		if u.SecretKey = os.Getenv(env); u.SecretKey == "" {
			return fmt.Errorf("secret_key_env: the variable %s is not set", env)
		}
	}
	return nil
}

// refuseDuplicate records an error if the names a and b are equal, ignoring case.
func (f *file) refuseDuplicate(at *yaml.Node, what, a, b string) {
	if strings.EqualFold(a, b) {
		f.fail(at, "%s %q appears twice", what, b)
	}
}

func messageOf(err error) string {
	var e *identity.Error
	if errors.As(err, &e) {
		return e.Message
	}
	return err.Error()
}

func (f *file) size(into *uint64) func(*yaml.Node) {
	return func(at *yaml.Node) {
		n, err := units.ParseSize(f.resolve(at).Value)
		if err != nil {
			f.fail(at, "quota: %v", err)
		} else if n == 0 {
			f.fail(at, "quota: %q is not allowed; allowed: a size above 0, such as 100GiB", f.resolve(at).Value)
		}
		*into = uint64(n)
	}
}

func (f *file) count(into *uint64, what string) func(*yaml.Node) {
	return func(at *yaml.Node) {
		n, err := strconv.ParseUint(f.resolve(at).Value, 10, 64)
		if err != nil || n == 0 {
			f.fail(at, "%s: %q is not a number above 0", what, f.resolve(at).Value)
		}
		*into = n
	}
}
