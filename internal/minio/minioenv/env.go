// Package minioenv reads the environment variables that configure MinIO's server and its container
// images. Read collects them in a Vars, and Vars.Resolve combines them with MinIO's files to find
// the drives and root's credentials.
package minioenv

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"minikv/internal/units"
)

const (
	prefix    = "MINIO_"
	ownPrefix = "MINIKV_"

	// CertFile and KeyFile are the names of the files in the certificate directory.
	CertFile = "public.crt"
	KeyFile  = "private.key"
)

// Vars holds the MINIO_ and MINIKV_ variables by name. An empty variable counts as unset. It is
// stored only if it concerns root's credentials, so that Incomplete can report it.
type Vars map[string]string

// Read collects the variables from environ, a list of NAME=value, and from the file that
// MINIO_CONFIG_ENV_FILE names. For MinIO's variables the file takes precedence, as it does in
// MinIO. For minikv's variables the environment does.
func Read(environ []string) (Vars, error) {
	v := make(Vars)
	for _, line := range environ {
		name, value, _ := strings.Cut(line, "=")
		v.set(name, value)
	}
	v.dropImageDefaults()
	if v[fileVariable] == "" {
		return v, nil
	}
	return v, v.addFile(v[fileVariable])
}

// imageDefaults are the variables that MinIO's image sets for files that need not exist.
var imageDefaults = map[string]string{
	"MINIO_ROOT_USER_FILE": "access_key", "MINIO_ROOT_PASSWORD_FILE": "secret_key",
	"MINIO_ACCESS_KEY_FILE": "access_key", "MINIO_SECRET_KEY_FILE": "secret_key",
	KMSKey + fileSuffix: "kms_master_key", fileVariable: "config.env",
}

// dropImageDefaults removes the variables for absent files from a container that has kept the
// environment of MinIO's image. If only some of them are set, the user may have named the file, so
// its absence is an error unless root has a password without it.
func (v Vars) dropImageDefaults() {
	inherited := v["MINIO_ACCESS_KEY_FILE"] == "access_key" && v[KMSKey+fileSuffix] != ""
	_, password, _ := v.Credentials() // Resolve reports the error.
	hasPassword := password.Value != "" && password.Value != DefaultPassword
	if !inherited && !hasPassword {
		return
	}
	for name, file := range imageDefaults {
		if v[name] == file && !exists(secretPath(file)) {
			delete(v, name)
		}
	}
}

func (v Vars) addFile(path string) error {
	file, err := readFile(path)
	if err != nil {
		return err
	}
	for name, value := range file {
		if !Own(name) || v[name] == "" {
			v.set(name, value)
		}
	}
	return nil
}

// Own reports whether a variable is one of minikv rather than of MinIO.
func Own(name string) bool { return strings.HasPrefix(name, ownPrefix) }

func (v Vars) set(name, value string) {
	if !strings.HasPrefix(name, prefix) && !Own(name) {
		return
	}
	// An empty value replaces nothing, but Incomplete must see that one of root's variables is set.
	if value != "" || (v[name] == "" && rootVariable.MatchString(name)) {
		v[name] = value
	}
}

// First returns the value of the first of the named variables that is set, or "".
func (v Vars) First(names ...string) string {
	for _, name := range names {
		if v[name] != "" {
			return v[name]
		}
	}
	return ""
}

// On reports whether a variable has a value that means true, such as "on" or "1".
func (v Vars) On(name string) bool {
	return units.Choice(v[name]) == "on"
}

// Certificates returns the directory that holds the server's certificate and key, or "" if there is
// none. It checks the named directory or, if named is empty, the places where MinIO and its images
// look. It returns an error if a directory has only one of the two files.
func (v Vars) Certificates(named string) (string, error) {
	folders := []string{named}
	if named == "" {
		home, _ := os.UserHomeDir() // There may be no home directory.
		folders = []string{filepath.Join(home, ".minio", "certs"), "/certs"}
		if v["MINIO_CERTS_DIR"] != "" {
			folders = []string{v["MINIO_CERTS_DIR"]}
		}
	}
	for _, dir := range folders {
		_, noCert := os.Stat(filepath.Join(dir, CertFile))
		_, noKey := os.Stat(filepath.Join(dir, KeyFile))
		switch {
		case noCert == nil && noKey == nil:
			return dir, nil
		case (noCert == nil) != (noKey == nil):
			return "", fmt.Errorf("certificates: %s has only one of %s and %s; both are needed", dir, CertFile, KeyFile)
		}
	}
	return "", nil
}

// These are the releases of MinIO's server and client with which the tests compare minikv. Test
// suites look for such a name in the output of --version.
const (
	MinIORelease = "RELEASE.2025-01-20T14-49-07Z"
	MCRelease    = "RELEASE.2025-08-13T08-35-41Z"
)
