package env

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"minikv/internal/saved"
)

// DefaultUser and DefaultPassword are root's credentials if no others are configured.
const (
	DefaultUser     = "minioadmin"
	DefaultPassword = "minioadmin"
)

const fileSuffix = "_FILE"

// secretsDir is the directory in which Docker and Kubernetes mount secrets. Relative paths in _FILE
// variables are resolved against it.
var secretsDir = "/run/secrets"

// userNames and passwordNames are the variables for root's credentials, in order of precedence.
// Variables with the same index form a pair.
var (
	userNames     = []string{"MINIKV_ROOT_USER", "MINIO_ROOT_USER", "MINIO_ACCESS_KEY"}
	passwordNames = []string{"MINIKV_ROOT_PASSWORD", "MINIO_ROOT_PASSWORD", "MINIO_SECRET_KEY"}
)

// rootVariable matches the variables that show an attempt to set root's credentials, including
// misspellings such as MINIO_ROOT_USERNAME.
var rootVariable = regexp.MustCompile(`^MINI(O|KV)_ROOT_(USER|PASS|PW)|^MINIO_(ACCESS|SECRET)_KEY(_FILE)?$`)

// Credential is root's user name or password.
type Credential struct {
	Value  string // empty if not configured
	Source string // the variable or file that Value came from
}

// Credentials returns root's configured user name and password. Either or both may be empty.
func (v Vars) Credentials() (user, password Credential, err error) {
	user, errUser := v.credential("access_key", userNames)
	password, errPassword := v.credential("secret_key", passwordNames)
	return user, password, errors.Join(errUser, errPassword)
}

// Root returns the root credentials of a server that runs with these variables: the configured
// ones, or else the defaults.
func (v Vars) Root() (user, password string, err error) {
	u, p, err := v.Credentials()
	return cmp.Or(u.Value, DefaultUser), cmp.Or(p.Value, DefaultPassword), err
}

// Incomplete returns an error if the variables show an attempt to configure root's credentials
// that did not yield both parts. A server must then refuse to start rather than use the default
// credentials, which everybody knows.
func (v Vars) Incomplete(user, password Credential) error {
	const remedy = "root's user name and password must be set together"
	switch {
	case user.Value != "" && password.Value != "":
		return nil
	case user.Value != "":
		return fmt.Errorf("%s is set, but %s is missing or empty; %s", user.Source, partner(user.Source, userNames, passwordNames), remedy)
	case password.Value != "":
		return fmt.Errorf("%s is set, but %s is missing or empty; %s", password.Source, partner(password.Source, passwordNames, userNames), remedy)
	}
	const otherwise = "set MINIO_ROOT_USER and MINIO_ROOT_PASSWORD, or remove it to use the default credentials"
	for _, name := range slices.Sorted(maps.Keys(v)) {
		switch {
		case !rootVariable.MatchString(name):
		case v[name] == "":
			return fmt.Errorf("%s is set, but empty; %s", name, otherwise)
		default:
			return fmt.Errorf("%s is set, but does not give root's credentials; %s", name, otherwise)
		}
	}
	return nil
}

// partner returns the name of the variable that forms a pair with source, such as the password
// variable for a user name variable.
func partner(source string, own, others []string) string {
	name, inFile := strings.CutSuffix(source, fileSuffix)
	switch i := slices.Index(own, name); {
	case i < 0: // The source is a Docker secret file.
		return others[1]
	case inFile:
		return others[i] + fileSuffix + " (or " + others[i] + ")"
	default:
		return others[i]
	}
}

// credential returns the value of the first of the named variables that is set, either directly or
// through the file that NAME_FILE names. If none is set, it reads the Docker secret secretName, if
// that exists.
func (v Vars) credential(secretName string, names []string) (Credential, error) {
	for _, name := range names {
		if v[name] != "" {
			return Credential{v[name], name}, nil
		}
		if file := v[name+fileSuffix]; file != "" {
			if !filepath.IsAbs(file) {
				file = filepath.Join(secretsDir, file)
			}
			value, err := readSecret(file)
			if err != nil {
				return Credential{}, fmt.Errorf("%s%s: %w", name, fileSuffix, err)
			}
			return Credential{value, name + fileSuffix}, nil
		}
	}
	file := filepath.Join(secretsDir, secretName)
	value, err := readSecret(file)
	if errors.Is(err, os.ErrNotExist) {
		return Credential{}, nil
	}
	return Credential{value, file}, err
}

func readSecret(file string) (string, error) {
	b, err := os.ReadFile(file)
	value := strings.TrimSpace(string(saved.Text(b)))
	if err == nil && value == "" {
		err = fmt.Errorf("the file %s is empty", file)
	}
	return value, err
}
