//go:build e2e

// Package backups tests the backups of a whole store in a repository, and their restores, with the
// real binary.
//
// The package has only tests. Begin reading at main_test.go, which has their helpers.
package backups

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }

// repository is the location and the passphrase of a repository.
type repository struct {
	t                 *testing.T
	url, passwordFile string
	env               map[string]string // the credentials of an S3 server
}

// inDirectory returns a repository in a temporary directory, which is not initialized yet.
func inDirectory(t *testing.T) repository {
	r := repository{t: t, url: t.TempDir(), passwordFile: filepath.Join(t.TempDir(), "passphrase")}
	require.NoError(t, os.WriteFile(r.passwordFile, []byte("correct horse battery\n"), 0o600))
	return r
}

// serveFlags returns the flags of a server that backs up to r only on request.
func (r repository) serveFlags(more ...string) []string {
	return append([]string{"--backup.to", r.url, "--backup.password-file", r.passwordFile, "--backup.every", "off"}, more...)
}

// offline runs a command that reads the repository without a server, and requires an exit code.
func (r repository) offline(code int, args ...string) harness.Ran {
	r.t.Helper()
	ran := harness.Command(r.t, r.env, append(args, "--repo", r.url, "--password-file", r.passwordFile)...)
	require.Equal(r.t, code, ran.Code, "minikv %q\n%s%s", args, ran.Out, ran.Err)
	return ran
}

// run runs a command against a node, and requires an exit code.
func run(t *testing.T, n *harness.Node, code int, args ...string) harness.Ran {
	t.Helper()
	ran := n.CLI(t, args...)
	require.Equal(t, code, ran.Code, "minikv %q\n%s%s", args, ran.Out, ran.Err)
	return ran
}
