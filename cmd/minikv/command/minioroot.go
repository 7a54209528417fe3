package command

import (
	"context"
	"os"
	"path/filepath"
	"time"

	"minikv/cmd/minikv/client"
	minioenv "minikv/internal/minio/minioenv"
)

// installedAsMinIO reports whether the file named minio in this executable's directory is the
// executable itself, as in the container image that replaces MinIO's.
func installedAsMinIO() bool {
	self, err := os.Executable()
	if err != nil {
		return false
	}
	own, err := os.Stat(self)
	link, linkErr := os.Stat(filepath.Join(filepath.Dir(self), "minio"))
	return err == nil && linkErr == nil && os.SameFile(own, link)
}

// minioKeys returns the root credentials of a local server that was started as minio. They are
// empty if the environment does not point to such a server.
func minioKeys(cfg client.Config) keyPair {
	vars, err := minioenv.Read(os.Environ())
	if err != nil {
		return keyPair{} // the server reports this error when it starts
	}
	setup, err := vars.Local()
	if err != nil {
		return keyPair{}
	}
	root, err := setup.Keys()
	installed := installedAsMinIO()
	keys := keyPair{access: root.User.Value, secret: root.Password.Value, source: root.User.Source + " and " + root.Password.Source}
	switch {
	case err != nil, keys.access == "", keys.secret == "", setup.Root.IsEmpty() && !installed:
		return keyPair{}
	case root.IsDefault():
		keys.source = "MinIO's defaults"
	}
	// If the local server runs with --dev and needs no credentials, do not use MinIO's variables,
	// which may be meant for another server.
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if cl, err := client.New(cfg); err == nil && !installed && cl.Open(ctx) {
		return keyPair{}
	}
	return keys
}

// minioCertificate returns the path of the TLS certificate of a local server that was started as
// minio, or "" if there is none.
func minioCertificate() string {
	vars, err := minioenv.Read(os.Environ())
	if err != nil || !installedAsMinIO() {
		return ""
	}
	// An error is ignored here, because the server reports it when it starts.
	if dir, _ := vars.Certificates(""); dir != "" {
		return filepath.Join(dir, minioenv.CertFile)
	}
	return ""
}
