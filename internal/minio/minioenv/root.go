package minioenv

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"minikv/internal/lazyregexp"
	"minikv/internal/textenc"
)

// DefaultUser and DefaultPassword are root's credentials if no others are configured.
const (
	DefaultUser     = "minioadmin"
	DefaultPassword = "minioadmin"
)

// These are the defaults of Bitnami's image.
const (
	bitnamiUser     = "minio"
	bitnamiPassword = "miniosecret"
)

const defaultSource = "the default credentials"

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
var rootVariable = lazyregexp.New(`^MINI(O|KV)_ROOT_(USER|PASS|PW)|^MINIO_(ACCESS|SECRET)_KEY(_FILE)?$`)

// Credential is root's user name or password.
type Credential struct {
	Value  string // empty if not configured
	Source string // the variable or file that Value came from
}

// Pair is root's user name and password.
type Pair struct{ User, Password Credential }

func newPair(user, password, source string) Pair {
	return Pair{Credential{user, source}, Credential{password, source}}
}

// IsEmpty reports whether both parts are missing.
func (p Pair) IsEmpty() bool { return p.User.Value == "" && p.Password.Value == "" }

// IsDefault reports whether the pair applies only because none is configured.
func (p Pair) IsDefault() bool { return p.Password.Source == defaultSource }

// IsWellKnown reports whether the password is the default of an image, configured or not.
func (p Pair) IsWellKnown() bool {
	return p.Password.Value == DefaultPassword || p.Password.Value == bitnamiPassword
}

// CheckPaired returns an error if the pair has only one of MINIO_ACCESS_KEY and MINIO_SECRET_KEY.
// MinIO combines its other sources freely, but uses these two only together.
func (p Pair) CheckPaired() error {
	const format = "%s is set, but %s is missing or empty; MinIO does not take %s in its place"
	oldUser, oldPassword := p.User.Source == "MINIO_ACCESS_KEY", p.Password.Source == "MINIO_SECRET_KEY"
	switch {
	case oldUser == oldPassword, Own(p.User.Source), Own(p.Password.Source):
		return nil
	case oldUser:
		return fmt.Errorf(format, p.Password.Source, "MINIO_ROOT_USER", p.User.Source)
	}
	return fmt.Errorf(format, p.User.Source, "MINIO_ROOT_PASSWORD", p.Password.Source)
}

// Credentials returns the user name and password of root that the variables configure. Either or
// both may be empty.
func (v Vars) Credentials() (user, password Credential, err error) {
	find := func(secretName string, names []string) (Credential, error) {
		if v.First(names[0], names[0]+fileSuffix) != "" { // minikv's own variable
			return v.credential(secretName, names)
		}
		return v.minioCredential(secretName, names[1:])
	}
	user, errUser := find("access_key", userNames)
	password, errPassword := find("secret_key", passwordNames)
	return user, password, errors.Join(errUser, errPassword)
}

// minioCredentials is like Credentials without minikv's variables.
func (v Vars) minioCredentials() (Pair, error) {
	user, errUser := v.minioCredential("access_key", userNames[1:])
	password, errPassword := v.minioCredential("secret_key", passwordNames[1:])
	return Pair{user, password}, errors.Join(errUser, errPassword)
}

// minioCredential follows MinIO's order, in which every file overrides every variable. In MinIO's
// image, each NAME_FILE defaults to secretName. A missing or empty file is an error only if no
// other source has a value.
func (v Vars) minioCredential(secretName string, names []string) (Credential, error) {
	var skipped error
	for _, name := range names {
		source := name + fileSuffix
		file := secretPath(v[source])
		if v[source] == "" {
			if file = imageSecret(secretName); file == "" {
				continue
			}
			source = file
		}
		value, err := readSecret(file)
		if err == nil {
			return Credential{value, source}, nil
		}
		skipped = fmt.Errorf("%s: %w", source, err)
		if !errors.Is(err, os.ErrNotExist) && !errors.Is(err, errEmpty) {
			return Credential{}, skipped
		}
	}
	for _, name := range names {
		if v[name] != "" {
			return Credential{v[name], name}, nil
		}
	}
	return Credential{}, skipped
}

// imageSecret returns the path at which MinIO's image would find a secret by default, or "".
func imageSecret(name string) string {
	for _, path := range []string{filepath.Join(secretsDir, name), imageFile(name)} {
		if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
			return path
		}
	}
	return ""
}

// secretPath resolves the value of a _FILE variable. A relative path is in secretsDir, or else in
// the working directory.
func secretPath(file string) string {
	if filepath.IsAbs(file) {
		return file
	}
	if mounted := filepath.Join(secretsDir, file); exists(mounted) || !exists(file) {
		return mounted
	}
	return file
}

// Root returns the root credentials of a server that runs with these variables: the configured
// ones, or else the defaults.
func (v Vars) Root() (user, password string, err error) {
	s, err := v.Local()
	if err != nil {
		return "", "", err
	}
	keys, err := s.Keys()
	return keys.User.Value, keys.Password.Value, err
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
		missing := partner(user.Source, userNames, passwordNames)
		return fmt.Errorf("%s is set, but %s is missing or empty; %s", user.Source, missing, remedy)
	case password.Value != "":
		missing := partner(password.Source, passwordNames, userNames)
		return fmt.Errorf("%s is set, but %s is missing or empty; %s", password.Source, missing, remedy)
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
	case i < 0: // The source is a file.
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
			value, err := readSecret(secretPath(file))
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

var errEmpty = errors.New("is empty")

func readSecret(file string) (string, error) {
	b, err := textenc.ReadFile(file)
	value := strings.TrimSpace(string(b))
	if err == nil && value == "" {
		err = fmt.Errorf("the file %s %w", file, errEmpty)
	}
	return value, err
}
