// Package env reads the environment variables that configure MinIO's server and its images.
package env

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

const (
	prefix    = "MINIO_"
	ownPrefix = "MINIKV_"

	// CertFile and KeyFile are the names in the folder of certificates.
	CertFile = "public.crt"
	KeyFile  = "private.key"
)

// Vars are the variables of MinIO and of minikv by their names. An empty one counts as unset, and
// is only kept if it is for root's credentials: see Incomplete.
type Vars map[string]string

// Read takes them from an environment (lines NAME=value), and from the file that it names. For
// MinIO's variables the file wins, as it does in MinIO; for minikv's, the environment.
func Read(environ []string) (Vars, error) {
	v := make(Vars)
	for _, line := range environ {
		name, value, _ := strings.Cut(line, "=")
		v.set(name, value)
	}
	if v[fileVariable] == "" {
		return v, nil
	}
	file, err := readFile(v[fileVariable])
	if err != nil {
		return nil, err
	}
	for name, value := range file {
		if !Own(name) || v[name] == "" {
			v.set(name, value)
		}
	}
	return v, nil
}

// Own reports whether a variable is one of minikv rather than of MinIO.
func Own(name string) bool { return strings.HasPrefix(name, ownPrefix) }

func (v Vars) set(name, value string) {
	if (strings.HasPrefix(name, prefix) || Own(name)) && (value != "" || v[name] == "" && rootVariable.MatchString(name)) {
		v[name] = value
	}
}

// First is the value of the first of these variables that is set.
func (v Vars) First(names ...string) string {
	for _, name := range names {
		if v[name] != "" {
			return v[name]
		}
	}
	return ""
}

// On says whether a variable switches something on.
func (v Vars) On(name string) bool {
	switch strings.ToLower(v[name]) {
	case "on", "true", "yes", "1", "enable", "enabled":
		return true
	}
	return false
}

// Certificates gives the folder with the server's certificate and key, "" if there is none: the one
// that is named, or those where MinIO and its images look.
func (v Vars) Certificates(named string) (string, error) {
	folders := []string{named}
	if named == "" {
		home, _ := os.UserHomeDir() // there may be none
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
