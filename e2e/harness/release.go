package harness

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// The commits of earlier releases, for tests that need a node without a later feature.
// e2e/release/COMMIT names the last release.
const (
	FirstRelease  = "1df4e69" // format level 3
	SecondRelease = "2790657" // format level 9
)

// releases are the binaries that were built, by commit.
var releases = struct {
	sync.Mutex
	paths map[string]string
}{paths: map[string]string{}}

// ReleaseBinary builds the last release once, from the commit that e2e/release/COMMIT names.
func ReleaseBinary(t testing.TB) string {
	t.Helper()
	return releaseBinary(t, "")
}

// releaseBinary builds a commit once; "" is the last release.
func releaseBinary(t testing.TB, commit string) string {
	t.Helper()
	releases.Lock()
	defer releases.Unlock()
	if releases.paths[commit] == "" {
		path, err := buildRelease(commit)
		if err != nil {
			t.Fatalf("build a release: %v", err)
		}
		releases.paths[commit] = path
	}
	return releases.paths[commit]
}

func buildRelease(commit string) (string, error) {
	root, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "minikv").Output()
	if err != nil {
		return "", fmt.Errorf("go list: %w", err)
	}
	repo := strings.TrimSpace(string(root))
	named, err := os.ReadFile(filepath.Join(repo, "e2e", "release", "COMMIT"))
	if err != nil {
		return "", err
	}
	commit = cmp.Or(commit, strings.TrimSpace(string(named)))
	dir, err := os.MkdirTemp("", "minikv-release")
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "minikv")
	source := filepath.Join(dir, "source.tar")
	if out, err := exec.Command("git", "-C", repo, "archive", "-o", source, commit).CombinedOutput(); err != nil {
		return path, fmt.Errorf("this clone lacks commit %s; `git fetch --unshallow` brings it: %w\n%s", commit, err, out)
	}
	if out, err := exec.Command("tar", "-xf", source, "-C", dir, "--one-top-level=source").CombinedOutput(); err != nil {
		return path, fmt.Errorf("tar: %w\n%s", err, out)
	}
	build := exec.Command("go", "build", "-trimpath", "-o", path, "./cmd/minikv")
	build.Dir = filepath.Join(dir, "source")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		return path, fmt.Errorf("go build: %w\n%s", err, out)
	}
	return path, nil
}

// SetRelease says whether the next start of the node runs the last release, or the binary under
// test.
func (n *Node) SetRelease(release bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.opts.Release = release
}

// SetEnv sets a variable of the node's environment from its next start on.
func (n *Node) SetEnv(name, value string) {
	env := maps.Clone(n.opts.Env)
	env[name] = value
	n.opts.Env = env
}

func (n *Node) release() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.opts.Release
}
